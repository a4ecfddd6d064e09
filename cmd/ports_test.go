package cmd

import (
	"context"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/foxcpp/go-mockdns"

	"mailquorum/daemon"
	"mailquorum/internal/providers"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

// ownServer is another name of Fastmail's server, which is not well known.
const ownServer = "mail.example.net"

// cloud is a host behind a firewall, in virtual time. Beyond it are Fastmail, SendGrid and Microsoft.
type cloud struct {
	*host
	dropped, refused []string // ports, or host:port
	tenant           *graphtest.Tenant
	internet         *memnet.Network
	mockdns.Resolver
}

// LookupHost leaves the name to Dial.
func (c *cloud) LookupHost(_ context.Context, host string) ([]string, error) {
	return []string{host}, nil
}

func inCloud(t *testing.T, test func(c *cloud)) {
	t.Chdir(t.TempDir())
	t.Setenv("PASSWORD", testPassword)
	t.Setenv("SECRET", graphtest.ClientSecret)
	t.Setenv("MAILQUORUM_PASSWORD", "")
	t.Setenv("STATE_DIRECTORY", "")
	before := network
	defer func() { network = before }()

	synctest.Test(t, func(t *testing.T) {
		c := &cloud{host: &host{world: &world{T: t}, name: "eu", file: "mailquorum.yaml"}, tenant: graphtest.NewTenant()}
		internet := memnet.NewNetwork()
		c.internet = internet
		const mail = "smtp.fastmail.com"
		names := []string{mail, "imap.fastmail.com", "smtp.sendgrid.net", ownServer}

		p, err := mailsim.StartProvider(mailsim.ProviderConfig{
			Listen: internet.Listen, CA: c.tenant.CA, Host: mail, Names: names, Domain: "fastmail.com",
			SMTPS: mail + ":465", Submission: mail + ":587", IMAPS: mail + ":993", MX: mail + ":25",
			Users: []mailsim.User{{Name: "canary", Password: testPassword}},
		})
		c.must(err)
		defer p.Close()
		c.provider = p
		for _, relay := range providers.Relays() {
			internet.Alias(relay.SampleHost(), mail)
		}
		for _, name := range []string{ownServer, "imap.fastmail.com", "smtp.office365.com", "outlook.office365.com", "eu-smtp-inbound-1.mimecast.com"} {
			internet.Alias(name, mail)
		}

		l, err := internet.Listen("graph.microsoft.com:443")
		c.must(err)
		internet.Alias("login.microsoftonline.com", "graph.microsoft.com")
		defer c.tenant.Serve(l, "graph.microsoft.com", "login.microsoftonline.com")()

		network = daemon.Network{Dial: c.filter(internet.Dial(machine)), RootCAs: c.tenant.CA.CertPool(), Resolver: c}
		defer time.Sleep(time.Minute) // net/http goes on dialling after a request has ended
		test(c)
	})
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// filter fails as net.Dialer does behind a firewall.
func (c *cloud) filter(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address)
		isListed := func(entry string) bool { return entry == port || entry == address }

		switch {
		case slices.ContainsFunc(c.dropped, isListed):
			select {
			case <-ctx.Done():
			case <-time.After(time.Minute):
			}
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
		case slices.ContainsFunc(c.refused, isListed):
			return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
		}
		return dial(ctx, network, address)
	}
}

var goTimeout = regexp.MustCompile(`deadline exceeded|i/o timeout|Client\.Timeout`)

// want is that of host, and also fails for Go's words for a time-out.
func (c *cloud) want(code int, line string, parts ...string) string {
	c.Helper()
	output := c.host.want(code, line, parts...)
	if goTimeout.MatchString(output) {
		c.Fatal("the output has Go's words for a time-out")
	}
	return output
}

const (
	fastmailFlags  = " --user canary@fastmail.com --password env:PASSWORD"
	microsoftFlags = " --provider microsoft --user " + graphtest.User + " --client-id " + graphtest.ClientID + " --client-secret env:SECRET"
)

// writeAccount writes a file with one account, which mails itself.
func (c *cloud) writeAccount(fields string) {
	c.write(c.file, "accounts: {inside: {username: canary@fastmail.com"+fields+"}}\nroutes: {loop: {from: inside, to: inside}}\n")
	c.write("secrets/inside", testPassword)
}

// Hetzner drops packets to ports 25 and 465 (github.com/postalsys/emailengine/issues/508).
func TestAKnownProviderIsTriedOnEachOfItsPorts(t *testing.T) {
	inCloud(t, func(c *cloud) {
		c.dropped = []string{"25", "465"}
		c.want(exitOK, "check"+fastmailFlags, "mail goes to smtp.fastmail.com:587", "delivered")

		c.want(exitOK, quietInit+fastmailFlags, "delivered")
		if file := c.read(c.file); !strings.Contains(file, "smtp.fastmail.com:587") {
			c.Errorf("the file lacks the port that works:\n%s", file)
		}
		c.want(exitOK, "check", "delivered")
	})
}

// A relay's usual port is 587, so the file must name 465.
func TestARelayIsTriedOnEachOfItsPorts(t *testing.T) {
	inCloud(t, func(c *cloud) {
		c.dropped = []string{"587", "2525"}
		c.want(exitOK, "check --smtp smtp.sendgrid.net --imap imap.fastmail.com"+fastmailFlags, "smtp.sendgrid.net:465", "delivered")

		c.dropped = []string{"25", "465", "587", "2525"}
		c.want(exitUsage, "check --smtp smtp.sendgrid.net"+fastmailFlags, "none of the ports 587, 2525, 465, 25", "DigitalOcean")
	})
}

func TestABlockedPortGetsAdvice(t *testing.T) {
	for _, how := range []string{"dropped", "refused"} {
		t.Run(how, func(t *testing.T) {
			inCloud(t, func(c *cloud) {
				block := func(ports ...string) {
					*map[string]*[]string{"dropped": &c.dropped, "refused": &c.refused}[how] = ports
				}

				c.writeAccount("")
				block("25", "465")
				const fix = "write `smtp: smtp.fastmail.com:587` and `imap: imap.fastmail.com:993`"
				c.want(exitFailure, "check", fix, "Hetzner")
				c.want(exitFailure, "apply --dry-run", fix, "Hetzner")
				c.writeAccount(", smtp: smtp.fastmail.com:587, imap: imap.fastmail.com:993")
				c.want(exitOK, "check")

				block("25", "465", "587")
				c.want(exitFailure, "check", "DigitalOcean", "other ports (465) do not answer either")
				c.want(exitFailure, "check"+fastmailFlags, "none of the ports 465, 587", "DigitalOcean")

				block("993")
				c.want(exitFailure, "check", "Allow outgoing port 993")
				c.want(exitFailure, "check --deadline 5s", "Allow outgoing port 993")

				for _, server := range []string{"graph.microsoft.com:443", "login.microsoftonline.com:443"} {
					block(server)
					c.want(exitFailure, "check"+microsoftFlags, "Allow outgoing port 443", "HTTPS_PROXY")
				}
			})
		})
	}
}

func TestPort25IsOnlyUsedIfItOffersALogin(t *testing.T) {
	inCloud(t, func(c *cloud) {
		const flags = " --smtp " + ownServer + " --imap " + ownServer + fastmailFlags
		c.dropped = []string{"465", "587"}
		c.want(exitUsage, quietInit+flags, "none of the ports 465, 587 (", "seem blocked", "port 25 answers, but offers no login")

		c.writeAccount(", smtp: " + ownServer + ", imap: " + ownServer)
		c.wantAbsent(c.want(exitFailure, "check", "seems blocked", "offers no login"), "Or use")

		dial := network.Dial
		network.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == ownServer+":25" {
				address = "smtp.fastmail.com:587"
			}
			return dial(ctx, network, address)
		}
		c.dropped = []string{ownServer + ":465", ownServer + ":587"}
		c.want(exitFailure, "check", "Or use "+ownServer+":25")
		c.want(exitOK, "check"+flags, ownServer+":25", "delivered")
	})
}
