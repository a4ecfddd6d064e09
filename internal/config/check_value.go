package config

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"mailquorum/internal/roster"
	"mailquorum/internal/typed"
	"mailquorum/probes"
)

// require records an error unless a required field is set, and returns isSet.
func (d *document) require(path string, isSet bool) bool {
	if !isSet {
		field := path[strings.LastIndex(path, ".")+1:]
		d.errorf(path, "%s is missing: add %s", field, cmp.Or(requiredValues[field], "it"))
	}
	return isSet
}

// requiredValues describe the required fields whose name does not say enough.
var requiredValues = map[string]string{
	"accounts":  "a line such as `accounts: {inside: {username: canary@example.com, provider: google}}`",
	"account":   "this field, with the name of the domain's account",
	"oauth":     "this field, because Microsoft Graph takes no password",
	"method":    "this field, with key, secret or browser",
	"endpoint":  "the URL that issues tokens, or the account's provider if that is microsoft or google",
	"client_id": "the ID of the registered application",
}

// present returns those of the fields below path that the file contains.
func (d *document) present(path string, fields ...string) []string {
	return slices.DeleteFunc(slices.Clone(fields), func(f string) bool { return !d.has(join(path, f)) })
}

// forbid records an error for each of the fields below path that the file contains.
func (d *document) forbid(path, reason string, fields ...string) {
	for _, f := range d.present(path, fields...) {
		d.errorf(join(path, f), "%s %s", f, reason)
	}
}

func (d *document) checkLength(path string, n, limit int) bool {
	if n > limit {
		d.errorf(path, "%d entries: expected at most %d", n, limit)
	}
	return n <= limit
}

// checkName checks a name that people have chosen.
func (d *document) checkName(path, name string) {
	if len(name) > maxName || !roster.ValidName(name) {
		d.errorf(path, "invalid name %s: expected 1 to %d characters of a-z, 0-9, '.' and '-', first and last alphanumeric",
			quote(name), maxName)
	}
}

// maxName limits the names that people choose. Those of services and routes are built from them.
const maxName = 32

var notInName = regexp.MustCompile(`[^a-z0-9.]+`)

// NameFrom turns any text into a valid name, or into "".
func NameFrom(s string) string {
	s = notInName.ReplaceAllString(strings.ToLower(s), "-")
	return strings.Trim(s[:min(len(s), maxName)], ".-")
}

// findNamed returns the section that a required field names. It returns nil after an error.
func findNamed[T any](d *document, path, kind, name string, sections map[string]*T) *T {
	if !d.require(path, name != "") {
		return nil
	}
	if section := sections[name]; section != nil {
		return section
	}

	known := sortedNames(sections)
	if near := closestMatch(name, known); near != "" {
		d.errorf(path, "there is no %s %s: did you mean %s?", kind, quote(name), near)
	} else if len(known) > 0 {
		d.errorf(path, "there is no %s %s: expected one of %s", kind, quote(name), listNames(known))
	} else if !d.hasFailed(kind + "s") {
		d.errorf(path, "there is no %s %s: add it under %[1]ss", kind, quote(name))
	}
	return nil
}

func sortedNames[T any](sections map[string]T) []string { return slices.Sorted(maps.Keys(sections)) }

// checkNoRepeats checks that a list names nothing twice.
func (d *document) checkNoRepeats(path string, names []string) {
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			d.errorf(index(path, i), "%s is listed twice: remove one", quote(name))
		}
	}
}

// checkChoice checks that *v is one of the choices, in any letter case. An empty or invalid value becomes def.
func checkChoice[T ~string](d *document, path string, v *T, def T, choices ...T) {
	if choice, ok := typed.Keyword(string(*v), choices...); ok {
		*v = choice
		return
	}

	if *v != "" {
		d.errorf(path, "%s: expected %s", quote(string(*v)), listChoices(choices))
	}
	*v = def
}

// checkAddress checks a required host:port.
func (d *document) checkAddress(path, address string) {
	host, port := splitAddress(address)
	isValid := validHost(host) && port >= 1
	if d.require(path, address != "") && !isValid {
		d.errorf(path, "%s: expected a host name or IP address, or host:port with a port from 1 to 65535", quote(address))
	}
}

// ValidServer reports whether the file accepts a text as a mail server: a host name or IP address, with or without a
// port.
func ValidServer(address string) bool {
	host, port := splitAddress(WithPort(address, "1"))
	return validHost(host) && port >= 1
}

// WithPort completes a bare host or IP address with a port. It returns anything else as it is.
func WithPort(address, port string) string {
	if host := strings.Trim(address, "[]"); validHost(host) {
		return net.JoinHostPort(host, port)
	}
	return address
}

// checkListenAddress checks an optional host:port. The host may be empty, and the port 0.
func (d *document) checkListenAddress(path, address string) {
	if address == "" {
		return
	}

	host, port := splitAddress(address)
	isValidHost := host == "" || validHost(host)
	if !isValidHost || port < 0 {
		d.errorf(path, "%s: expected host:port, or :port for all interfaces", quote(address))
	}
}

// splitAddress returns the lower-case host and the port, which is -1 if it is invalid.
func splitAddress(address string) (string, int) {
	host, digits, _ := net.SplitHostPort(strings.ToLower(address))
	port, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return host, -1
	}
	return host, int(port)
}

func hostOf(address string) string {
	if server, ok := probes.GraphServer(address); ok {
		address = server
	}
	host, _ := splitAddress(address)
	return host
}

var hostName = regexp.MustCompile(`^(\w([\w-]{0,61}\w)?(\.|$))+$`)

// validHost accepts IP addresses and host names (RFC 1035 section 2.3.4, plus underscores).
func validHost(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return len(host) <= 253 && hostName.MatchString(host)
}

// isLoopbackHost reports whether host means this machine. It does not resolve names.
func isLoopbackHost(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// IsLoopbackAddress reports whether a host:port is on this machine, where a login needs no TLS.
func IsLoopbackAddress(address string) bool { return isLoopbackHost(hostOf(address)) }

// isUnspecifiedHost reports whether a listener's host means all interfaces.
func isUnspecifiedHost(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// checkMailAddress checks a required mail address.
func (d *document) checkMailAddress(path, address string) {
	if d.require(path, address != "") && !probes.ValidAddress(address) {
		d.errorf(path, "%s is not a mail address: expected name@domain", quote(address))
	}
}

// checkTaggedAddress is checkMailAddress for an address that may contain {tag}.
func (d *document) checkTaggedAddress(path, address string) {
	full := probes.WithTag(address, probes.NewKey(nil).RecipientTag(probes.ID{}))
	if full == address {
		d.checkMailAddress(path, address)
		return
	}

	local, _, _ := strings.Cut(address, "@")
	if !strings.Contains(local, probes.TagMark) || !probes.ValidAddress(full) {
		d.errorf(path, "%s: expected name+{tag}@domain, with at most 20 characters besides {tag} before the @",
			quote(address))
	}
}

// checkURL checks an absolute URL without credentials. It returns an empty URL after an error.
func (d *document) checkURL(path, s string, schemes ...string) *url.URL {
	switch u, err := url.Parse(s); {
	case err != nil || !slices.Contains(schemes, u.Scheme) || !validHost(u.Hostname()):
		d.errorf(path, "expected a URL that begins with %s://", strings.Join(schemes, ":// or "))
	case u.User != nil || u.Fragment != "":
		d.errorf(path, "expected a URL without user, password or #fragment")
	default:
		return u
	}
	return &url.URL{}
}

// listNames joins names for a message.
func listNames[T ~string](items []T) string {
	var names []string
	for _, item := range items {
		names = append(names, string(item))
	}
	return clip(strings.Join(names, ", "), 200)
}

// listChoices joins choices for a message: "a, b or c".
func listChoices[T ~string](choices []T) string {
	last := len(choices) - 1
	return listNames(choices[:last]) + " or " + string(choices[last])
}

// domainOf returns the domain of a mail address, in lower case.
func domainOf(address string) string {
	return strings.ToLower(address[strings.LastIndex(address, "@")+1:])
}

// untaggedAddress returns an address in lower case, without its "+tag".
func untaggedAddress(address string) string {
	local, domain, _ := strings.Cut(strings.ToLower(address), "@")
	local, _, _ = strings.Cut(local, "+")
	return local + "@" + domain
}

// digest returns a short fingerprint of some values.
func digest(values ...any) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%#v", values)))
}
