package message

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"mailquorum/probes"
)

// AuthResults merges the Authentication-Results fields whose authserv-id is server, and
// reports whether there are any. An empty server means the id of the topmost field. Fields
// with other ids may be forged (RFC 8601 section 5). The topmost result of a method wins.
func (h Header) AuthResults(server string) (a probes.AuthResults, ok bool) {
	server = authservID(server)
	for i, value := range h.values("authentication-results") {
		id, results := cutServer(value)
		if i == 0 && server == "" {
			server = id
		}
		if strings.EqualFold(id, server) {
			found := parseResults(results)
			a = probes.AuthResults{
				Server: server,
				SPF:    cmp.Or(a.SPF, found.SPF),
				DKIM:   cmp.Or(a.DKIM, found.DKIM),
				DMARC:  cmp.Or(a.DMARC, found.DMARC),
			}
			ok = true
		}
	}
	return a, ok
}

// authservID removes the job id that OpenDKIM and OpenDMARC add: "mx.example.com/4X1a2b3c4d".
func authservID(s string) string {
	s, _, _ = strings.Cut(strings.TrimSpace(s), "/")
	return strings.TrimSuffix(s, ".")
}

// cutServer splits one unfolded field into the server's name and the results.
func cutServer(value string) (server string, results []string) {
	parts := splitClauses(value)
	first := strings.Fields(stripComments(parts[0]))

	// Microsoft writes no authserv-id: the first part is a result already.
	isResult := len(first) > 0 && strings.Contains(first[0], "=")
	isSpacedResult := len(first) > 1 && strings.HasPrefix(first[1], "=")
	if len(first) == 0 || isResult || isSpacedResult {
		return "", parts
	}
	return authservID(probes.Clean(unquote(first[0]))), parts[1:]
}

// resultPattern matches method and result in "dkim/1 = pass header.d=example.com".
var resultPattern = regexp.MustCompile(`^\s*(spf|dkim|dmarc)(?:/[^=]*|\s*)=\s*(\S+)`)

// parseResults parses the results of one field and skips unknown methods.
func parseResults(parts []string) probes.AuthResults {
	results := map[string]string{}
	for _, part := range parts {
		m := resultPattern.FindStringSubmatch(strings.ToLower(stripComments(part)))
		if m == nil {
			continue
		}

		method := m[1]
		result := m[2]
		if !slices.Contains(probes.AuthWords[:], result) {
			result = "other" // a result is a metric label
		}
		isValidSignature := method == "dkim" && result == "pass"
		if results[method] == "" || isValidSignature {
			results[method] = result
		}
	}
	return probes.AuthResults{SPF: results["spf"], DKIM: results["dkim"], DMARC: results["dmarc"]}
}
