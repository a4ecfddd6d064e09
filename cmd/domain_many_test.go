package cmd

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"mailquorum/internal/api"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

func TestASecondRunAddsTheDomainsThatFailed(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		h.want(exitOK, h.initInside()+relayFlags)
		h.write("customers.csv", "\ufeffDomain;Title\r\nShop.Test;\"=Smith; Jones: \"\"the\"\" shop\"\r\n;\r\nc001.test;Müller\r\nc002.test\r\n")
		h.write("shop.test.pw", cluster.Password)
		h.write("c001.test.pw", "a typo")
		const add = "domain add --from customers.csv --password file:{domain}.pw --smtp mail.tenant.test --gateway acme"

		before := h.snapshot()
		h.want(exitUsage, add+" --user spare@shop.test", "would be the same for all domains")
		h.want(exitUsage, "domain add customers.csv", "give it with --from")
		h.want(exitFailure, add+" --user spare@{domain} --dry-run", "Would add 2 of 3")
		if h.snapshot() != before {
			h.Error("a file has changed")
		}

		h.want(exitFailure, add+" --user spare@{domain}", "[3/3]", "✓ shop.test", "Added 1 of 3", "Not added:",
			"c001.test: a test message failed", "c002.test: --password")
		h.write("c001.test.pw", cluster.Password)
		h.write("c002.test.pw", cluster.Password)
		h.want(exitOK, add+" --user spare@{domain}", "Added 2 of 2", "It had 1 more already", "mailquorum apply")
		h.want(exitOK, "config check eu/mailquorum.yaml")

		var listed []listedDomain
		h.must(json.Unmarshal([]byte(h.want(exitOK, "domain list -o json")), &listed))
		if got := fmt.Sprint(listed[0].Title, "|", listed[1].Mailbox, "|", listed[len(listed)-1].Title); len(listed) != 4 ||
			got != `Müller|spare@c002.test|=Smith; Jones: "the" shop` {
			h.Errorf("the list is %+v", listed)
		}
		h.want(exitOK, "domain list", "DOMAIN", "c001.test", "Müller")

		again, faults, err := parseDomainList([]byte(h.want(exitOK, "domain list -o csv", `"'=Smith`)))
		if err != nil || faults != nil || len(again) != 4 || again[3].Title != listed[3].Title {
			h.Errorf("the CSV reads as %+v, %q, %v", again, faults, err)
		}
	})
}

func TestListsOfDomainsAsPeopleSaveThem(t *testing.T) {
	const both = "[{a.test Müller, Ltd} {b.test }] []"
	for text, want := range map[string]string{
		"a.test,\"Müller, Ltd\"\nb.test":                                         both,
		"a.test;Müller, Ltd\r\nb.test;\r\n;\r\n":                                 both,
		"b.test\na.test\tMüller, Ltd\n":                                          "[{b.test } {a.test Müller, Ltd}] []",
		"a.test;M\xfcller, Ltd\rb.test\r":                                        both,
		"sep=;\nA.Test. ; Müller,\u00a0Ltd \n\n# left\nb.test\na.test\n":         both,
		"Our customers, 2027\n\nNo;Name;Domain\n1;Müller, Ltd;a.test\n2;;b.test": both,
		"müller.test":                            "[{xn--mller-kva.test }] []",
		"a.test,Müller, Ltd\nb.test":             "[{b.test }] [line 1: a.test has more than a title",
		"a.test\nann@b.test\n":                   `[{a.test }] [line 2: "ann@b.test" is not a domain]`,
		"a.test,One\na.test,Two":                 "[{a.test One}] [line 2: a.test is listed twice",
		"a.test,\"One\nb.test,Two":               "extraneous or missing",
		"Müller,a.test\n\"Smith, Jones\",b.test": "put the domains first",
		"a.test,One,x\nb.test,\"Two, Ltd\",y":    "[] [line 1: a.test has more than a title",
		"a.test;One\nb.test;\"Two\nc.test;Three": "extraneous or missing",
		"a\x00.\x00t\x00":                        "UTF-16 without",
		"PK\x03\x04\x00":                         "save the sheet as CSV",
		"":                                       "no row begins with a domain",
		strings.Repeat("x\n", 2000):              "more than 1000 rows",
	} {
		all, faults, err := parseDomainList([]byte(text))
		got := fmt.Sprint(all, " ", faults)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%.80q reads as %s, want %s", text, got, want)
		}
	}
}

func TestAListOfDomainsInEachEncoding(t *testing.T) {
	const text = "Domain\tTitle\r\nmüller.test\tMüller – Söhne\r\n"
	for name, e := range map[string]encoding.Encoding{
		"UTF-8": unicode.UTF8, "UTF-8 with a mark": unicode.UTF8BOM, "Windows-1252": charmap.Windows1252,
		"UTF-16LE": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), "UTF-16BE": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		content, err := e.NewEncoder().String(text)
		path := filepath.Join(t.TempDir(), "domains.csv")
		if err := cmp.Or(err, os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}

		var warnings strings.Builder
		all, faults, err := readDomainFile(path, &warnings)
		if got := fmt.Sprint(all, faults, err); got != "[{xn--mller-kva.test Müller – Söhne}] [] <nil>" {
			t.Errorf("%s reads as %s", name, got)
		}
		if strings.Contains(warnings.String(), "Windows-1252") != (name == "Windows-1252") {
			t.Errorf("%s gives the warning %q", name, &warnings)
		}
	}
}

func TestIncidentsAreFoundByDomainAndDate(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		h.want(exitOK, h.initInside()+relayFlags)
		h.want(exitOK, addShop+" --outside none")
		h.start()
		h.await("status", "Mail is working")
		h.want(exitFailure, "incidents acknowledge", "no alert is open, so")

		n.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(15 * time.Minute)
		today, tomorrow := time.Now().UTC().Format(time.DateOnly), time.Now().UTC().AddDate(0, 0, 1).Format(time.DateOnly)
		for flags, want := range map[string]int{
			"--domain " + cluster.Domain: 1, "--domain shop.test": 0, "--from " + today: 1, "--until " + today: 1,
			"--from " + tomorrow: 0, "--until 1999-12": 0, "--from " + today[:7]: 1,
		} {
			var found []api.Incident
			if h.must(json.Unmarshal([]byte(h.want(exitOK, "incidents -o json "+flags)), &found)); len(found) != want {
				h.Errorf("%s finds %d incidents, want %d", flags, len(found), want)
			}
		}
		h.want(exitUsage, "incidents --domain typo.test", "is not monitored")
		h.want(exitUsage, "incidents --from soon", "--from: ")
		h.want(exitFailure, "incidents acknowledge shop.test", "no alert is open for shop.test")

		rows, err := csv.NewReader(strings.NewReader(h.want(exitOK, "report sla "+cluster.Domain+" -f csv --month "+today[:7]))).ReadAll()
		h.must(err)
		if row := rows[1]; row[0] != today[:7] || row[1] != cluster.Domain || row[2] != "inbound" || row[5] == "0" {
			h.Errorf("want the downtime of inbound mail in the first row: %q", rows)
		}
	})
}
