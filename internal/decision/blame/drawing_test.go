package blame

// The pages in testdata give each rule as a drawing. The command "name" takes a line for each route of a domain, and
// answers with the suspects of those that fail. The regions have already agreed on each line.
//
//	ODGT |h-
//	T    |-.
//	----
//	ODGT: O G T
//
// A route is the providers that its mail crosses: O and S are outside accounts, D is the domain's DNS, G its gateway,
// T its mailbox provider, and M the monitor's own port 25. After the bar, each character is a minute. A line has at
// most one mark other than -, which shows when its trouble began, or when its newest good message was sent:
//
//	.  Mail arrives.          h  It is absent.                x  A later hop refuses it.
//	s  The submission fails.  u  The mailbox cannot be read.  p  The mailbox refuses our login.
//	b  The provider blocks the whole tenant.                a  The domain's authentication fails.
//
// These words may follow:
//
//	by=GT      One of these providers runs the server that refused.
//	cites-dns  The refusal is about SPF, DKIM, DMARC or the sender's domain.
//	relay      The sender's bounces may go unread.
//	port-open  Control canaries have arrived at our port.
//
// A lookup has found the MX records unchanged, unless the command has mx=doubtful or mx=broken.

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

var allProviders = setup{providers: "OSMDGT"}

func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) { datadriven.RunTest(t, path, runName) })
}

func runName(t *testing.T, d *datadriven.TestData) (answer string) {
	command := strings.TrimSpace(d.FullCmd())
	mx, isKnown := map[string]MX{"name": Sound, "name mx=doubtful": Doubtful, "name mx=broken": Broken}[command]
	if !isKnown {
		d.Fatalf(t, "unknown command %q", command)
	}

	var routes []string
	var flows []Flow
	for line := range strings.Lines(d.Input) {
		fields := strings.Fields(strings.Replace(line, "|", " ", 1))
		routes = append(routes, fields[0])
		flows = append(flows, readFlow(t, fields[0], fields[1], fields[2:]))
	}

	for i, suspects := range Name(allProviders.path(), flows, mx) {
		if suspects != 0 {
			answer += routes[i] + ": " + strings.Join(strings.Split(allProviders.names(suspects), ""), " ") + "\n"
		}
	}
	return cmp.Or(answer, "nobody")
}

var symptoms = map[string]Symptom{
	"": Unknown, ".": Works, "h": Absent, "x": Refused,
	"s": Unsubmitted, "u": Unreadable, "p": LoginRefused, "b": TenantBlocked, "a": Unauthenticated,
}

func readFlow(t *testing.T, route, marks string, words []string) Flow {
	mark := strings.Trim(marks, "-")
	symptom, isKnown := symptoms[mark]
	if !isKnown {
		t.Fatalf("cannot read the marks %q", marks)
	}

	at := onset.Add(time.Duration(strings.LastIndex(marks, mark)) * time.Minute)
	f := Flow{Crosses: readProviders(t, route), Symptom: symptom, At: at}
	for _, word := range words {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "by":
			f.Refusers = setOf(readProviders(t, value))
		case "cites-dns":
			f.CitesDNS = true
		case "relay":
			f.MayBounceUnseen = true
		case "port-open":
			f.IsPortOpen = true
		default:
			t.Fatalf("unknown word %q", word)
		}
	}
	return f
}

func readProviders(t *testing.T, letters string) (indexes []int) {
	for _, letter := range letters {
		i := strings.IndexRune(allProviders.providers, letter)
		if i < 0 {
			t.Fatalf("unknown provider %q", letter)
		}
		indexes = append(indexes, i)
	}
	return indexes
}
