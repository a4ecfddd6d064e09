package cmd

import (
	"context"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/daemon"
	"mailquorum/internal/demo"
	"mailquorum/internal/demo/mailsim"
)

// noMX finds no MX records, so that no test asks a real resolver for them.
type noMX struct{ *net.Resolver }

func (noMX) LookupMX(_ context.Context, domain string) ([]*net.MX, error) {
	return nil, &net.DNSError{Err: "no such host", Name: domain, IsNotFound: true}
}

func init() { network.Resolver = noMX{net.DefaultResolver} }

// The flags for the accounts of demo.Internet.
const (
	insideFlags  = " --user canary@example.test --password env:PASSWORD --smtp mail.tenant.test:465 --imap mail.tenant.test:993"
	firstOutside = " --outside-user canary@outside-1.test --outside-password env:PASSWORD" +
		" --outside-smtp mail.outside-1.test:465 --outside-imap mail.outside-1.test:993"
	secondOutside = " --outside2-user canary@outside-2.test --outside2-password env:PASSWORD" +
		" --outside2-smtp mail.outside-2.test:465 --outside2-imap mail.outside-2.test:993"
	pastGateway = " --bypass canary@tenant.test"
)

// machine is where the commands run, on demo.Internet.
const machine = "eu.monitor.test"

// onMachine replaces loopback, or all interfaces, by machine.
func onMachine(address string) string {
	host, port, err := net.SplitHostPort(address)
	if err == nil && (host == "" || net.ParseIP(host).IsLoopback()) {
		return net.JoinHostPort(machine, port)
	}
	return address
}

// newHostOnInternet returns an empty host whose commands reach the mail systems of four companies.
func newHostOnInternet(t *testing.T) (*host, *demo.Internet) {
	internet, err := demo.StartInternet(0)
	if err != nil {
		t.Fatal(err)
	}
	before := network
	t.Cleanup(func() {
		network = before
		internet.Close()
	})

	dial := internet.Network.Dial(machine)
	network = daemon.Network{
		Listen: func(address string) (net.Listener, error) { return internet.Network.Listen(onMachine(address)) },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return dial(ctx, network, onMachine(address))
		},
		RootCAs:  internet.CA.CertPool(),
		Resolver: internet.DNS,
	}

	t.Chdir(t.TempDir())
	t.Setenv("PASSWORD", demo.Password)
	t.Setenv("MAILQUORUM_PASSWORD", "")
	t.Setenv("STATE_DIRECTORY", "")
	return (&world{T: t}).newHost("eu"), internet
}

func (h *host) initInside() string {
	return "init --no-controls --region eu --listen " + h.listen + insideFlags
}

// onInternet runs a test on such a host, in virtual time.
func onInternet(t *testing.T, test func(*host, *demo.Internet)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // the last timers run out
		test(newHostOnInternet(t))
	})
}

func (h *host) wantAbsent(text string, parts ...string) {
	h.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			h.Errorf("%q is in:\n%s", part, text)
		}
	}
}

const wholePath = `
  example.test:
    account: inside
    outside: [outside-1, outside-2]
    gateway: gateway.test
    bypass: canary@tenant.test
`

func TestInitWatchesThePathOfRealMail(t *testing.T) {
	onInternet(t, func(h *host, n *demo.Internet) {
		output := h.want(exitOK, h.initInside()+firstOutside+secondOutside+pastGateway, "named gateway.test after its domain",
			"mail.outside-2.test  (outside-2.test)", ".gateway.test  (gateway.test)", "mail.tenant.test  (tenant.test)", "example.test-bypass")
		h.wantAbsent(output, "warning", "Not watched", "second one", "names both", demo.Password)
		if !strings.Contains(h.read(h.file), wholePath) {
			h.Errorf("the file is:\n%s", h.read(h.file))
		}

		h.wantAbsent(h.want(exitOK, "check", "example.test-to-outside-2", "spf=pass"), "warning")

		n.Tenant.Set(mailsim.Junk)
		h.want(exitFailure, "check example.test-from-outside-1", "junked", "spf=fail")
	})
}

func TestInitSaysWhatItCannotSee(t *testing.T) {
	onInternet(t, func(h *host, _ *demo.Internet) {
		h.want(exitOK, h.initInside()+firstOutside+" --dry-run", "the only outside account can page you", "names both gateway.test and")
		h.want(exitOK, h.initInside()+" --outside-user none", "Not watched: mail from outside to example.test (its DNS, its MX, gateway.test)", "`outside: [NAME]`")
	})
}

func TestInitNamesTheGatewayByTheMX(t *testing.T) {
	onInternet(t, func(h *host, n *demo.Internet) {
		line := h.initInside() + " --dry-run"
		n.DNS.SetMX(demo.Domain, "eu-smtp-inbound-1.Mimecast.com")
		h.want(exitOK, line, "the gateway is Mimecast", "gateway: mimecast\n")
		h.want(exitOK, line+" --gateway mimecast-uk", "gateway: mimecast-uk\n")
		h.wantAbsent(h.want(exitOK, line+" --gateway none"), "    gateway:")

		n.DNS.SetMX(demo.Domain, "mx7.tenant.test")
		h.wantAbsent(h.want(exitOK, line, "there is no gateway"), "    gateway:")

		n.DNS.Expire(demo.Domain)
		h.wantAbsent(h.want(exitOK, h.initInside(), "The MX of example.test is not known", "Wrote")+h.read(h.file), "    gateway:")
	})
}

func TestInitWritesNoPathThatFails(t *testing.T) {
	onInternet(t, func(h *host, n *demo.Internet) {
		h.want(exitUsage, h.initInside()+firstOutside+" --outside-user spare@example.test", "--outside-user: want an account at another provider")
		h.want(exitUsage, h.initInside()+firstOutside+" --bypass spare@example.test", "--bypass: want an address")
		h.want(exitUsage, h.initInside()+" --outside-password env:PASSWORD", "--outside-user: an answer is needed")

		h.Setenv("MAILQUORUM_PASSWORD", demo.Password) // it belongs to the first account alone
		h.want(exitUsage, h.initInside()+firstOutside+" --outside-password=", "--outside-password: a secret is needed")

		n.Gateway.Set(mailsim.Hold, mailsim.In)
		h.want(exitFailure, h.initInside()+firstOutside, "example.test-from-outside-1 failed", "nothing was written")
		if _, err := os.Stat(h.file); err == nil {
			h.Error("the file was written")
		}
	})
}

func TestCheckWarnsOfMailThatTakesAnotherPath(t *testing.T) {
	onInternet(t, func(h *host, n *demo.Internet) {
		h.want(exitOK, h.initInside()+firstOutside+pastGateway+" --no-check")

		n.DNS.SetMX(demo.Domain, "mail.tenant.test")
		output := h.want(exitOK, "check", "example.test-from-outside-1: warning: no Received field names a server of gateway.test")
		h.wantAbsent(output, "bypass: warning", "to-outside-1: warning", "internal: warning")

		n.DNS.Reset()
		n.DNS.SetMX(demo.TenantDomain, "mx1.gateway.test")
		h.want(exitOK, "check", "example.test-bypass: warning: this mail should go past gateway.test")

		h.write(h.file, strings.Replace(h.read(h.file), "gateway: gateway.test", "gateway: mimecast", 1))
		h.want(exitOK, "check --output json", "If outbound mail does not cross it", `"mail.tenant.test": "tenant.test"`)
	})
}
