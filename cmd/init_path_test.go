package cmd

import (
	"context"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/daemon"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

// noMX finds no MX records, so that no test asks a real resolver for them.
type noMX struct{ *net.Resolver }

func (noMX) LookupMX(_ context.Context, domain string) ([]*net.MX, error) {
	return nil, &net.DNSError{Err: "no such host", Name: domain, IsNotFound: true}
}

func init() { network.Resolver = noMX{net.DefaultResolver} }

// spfResolver gives each domain an SPF record that includes a name.
type spfResolver struct {
	*cluster.DNS
	include string
}

func (r spfResolver) LookupTXT(context.Context, string) ([]string, error) {
	return []string{"v=spf1 include:" + r.include + " -all"}, nil
}

func (spfResolver) LookupCNAME(context.Context, string) (string, error) { return "", io.EOF }

func (spfResolver) LookupSRV(context.Context, string, string, string) (string, []*net.SRV, error) {
	return "", nil, io.EOF
}

// The flags for the accounts of cluster.Internet.
const (
	insideFlags  = " --user canary@example.test --password env:PASSWORD --smtp mail.tenant.test:465 --imap mail.tenant.test:993"
	firstOutside = " --outside-user canary@outside-1.test --outside-password env:PASSWORD" +
		" --outside-smtp mail.outside-1.test:465 --outside-imap mail.outside-1.test:993"
	secondOutside = " --outside2-user canary@outside-2.test --outside2-password env:PASSWORD" +
		" --outside2-smtp mail.outside-2.test:465 --outside2-imap mail.outside-2.test:993"
	relayFlags  = " --outside-user canary@outside-1.test --outside-password env:PASSWORD --outside-smtp mail.outside-1.test"
	pastGateway = " --bypass canary@tenant.test"
)

// machine is where the commands run, on cluster.Internet.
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
func newHostOnInternet(t *testing.T) (*host, *cluster.Internet) {
	internet, err := cluster.StartInternet(0)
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
	t.Setenv("PASSWORD", cluster.Password)
	t.Setenv("MAILQUORUM_PASSWORD", "")
	t.Setenv("STATE_DIRECTORY", "")
	return (&world{T: t}).newHost("eu"), internet
}

func (h *host) initInside() string {
	return "init --no-controls --region eu --listen " + h.listen + insideFlags
}

// onInternet runs a test on such a host, in virtual time.
func onInternet(t *testing.T, test func(*host, *cluster.Internet)) {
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

func (h *host) wantPresent(text string, parts ...string) {
	h.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			h.Errorf("%q is not in:\n%s", part, text)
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
	onInternet(t, func(h *host, n *cluster.Internet) {
		output := h.want(exitOK, h.initInside()+firstOutside+secondOutside+pastGateway, "counts as a gateway, named gateway.test",
			"example.test-bypass: delivered", "example.test-to-outside-2: delivered")
		h.wantAbsent(output, "arning", "is not monitored", cluster.Password)
		if !strings.Contains(h.read(h.file), wholePath) {
			h.Errorf("the file is:\n%s", h.read(h.file))
		}

		output = h.want(exitOK, "check", "example.test-to-outside-2", "spf=pass",
			"mail.outside-2.test  (outside-2.test)", ".gateway.test  (gateway.test)", "mail.tenant.test  (tenant.test)")
		h.wantAbsent(output, "warning")

		n.Tenant.Set(mailsim.Junk)
		h.want(exitFailure, "check example.test-from-outside-1", "junked", "spf=fail")
	})
}

func TestInitSaysWhatItCannotSee(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		h.want(exitOK, h.initInside()+firstOutside+" --dry-run", "# With one sender", "# bypass: ")
		h.want(exitOK, h.initInside()+" --outside-user none", "Inbound mail to example.test", "Outbound mail from example.test")
		h.wantPresent(h.read(h.file), "# To monitor inbound mail", "# To monitor outbound mail", "# To get alerts", "# For tickets", "# dead_man: {}")
	})
}

func TestInitWarnsOfUnwiseOutsideAccounts(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		line := h.initInside() + " --dry-run --outside-password env:PASSWORD"
		h.want(exitOK, line+" --outside-user canary@icloud.com", "Warning: iCloud is for personal use")
		h.want(exitOK, line+" --outside-user canary@shop.test --outside-smtp mail.tenant.test", "Warning: relay is at tenant.test, like the domain itself")

		line += " --outside-provider sendgrid --outside-address "
		h.wantAbsent(h.want(exitOK, line+"a@example.net", "relay: {username: apikey, address: a@example.net, provider: sendgrid}"), "Warning")
		h.want(exitOK, line+"a@relay.example.test", "Warning: this address is inside example.test")
		h.want(exitUsage, line+"a@example.test", "--outside-address: expected an address in another domain")
		h.want(exitUsage, line+"a@example.net --outside-provider ses", "give ses:REGION")
		h.want(exitFailure, line+"a@example.net --outside-provider postmark --outside-user "+cluster.Password, "the file must hold no secret")
	})
}

// A record in the DNS may be left over from a former provider.
func TestAPasswordGoesToNoProviderThatIsGuessed(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		network.Resolver = spfResolver{n.DNS, "_spf.google.com"}
		line := "init --dry-run --no-controls --user canary@example.test --password env:PASSWORD --listen " + h.listen
		h.want(exitUsage, line, "--provider or --smtp: an answer is needed")

		n.DNS.SetMX(cluster.Domain, "aspmx.l.google.com")
		h.want(exitOK, line, "provider: google")
	})
}

func TestTheSuggestedRegionsKeepThePublicName(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		h.want(exitOK, h.initInside()+relayFlags+" --no-check --receiver mon1.example.net")
		alone := h.read(h.file)

		_, commented, _ := strings.Cut(alone, "\n# regions:")
		_, printed, _ := strings.Cut(h.want(exitFailure, "region add"), "\nregions:")
		for _, regions := range []string{strings.ReplaceAll(commented, "\n# ", "\n"), printed} {
			h.write(h.file, alone+"regions:"+regions)
			h.want(exitOK, "region add --dry-run")
			h.want(exitOK, "config check --without-secrets", "example.test-outbound")
		}
	})
}

func TestInitNamesTheGatewayByTheMX(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		line := h.initInside() + " --dry-run"
		n.DNS.SetMX(cluster.Domain, "eu-smtp-inbound-1.Mimecast.com")
		h.want(exitOK, line, "the gateway is Mimecast", "gateway: mimecast\n")
		h.want(exitOK, line+" --gateway mimecast-uk", "gateway: mimecast-uk\n")
		h.wantAbsent(h.want(exitOK, line+" --gateway none"), "    gateway:")

		n.DNS.SetMX(cluster.Domain, "mx7.tenant.test")
		h.wantAbsent(h.want(exitOK, line, "there is no gateway"), "    gateway:")

		n.DNS.Expire(cluster.Domain)
		h.wantAbsent(h.want(exitOK, h.initInside(), "The MX of example.test is not known", "Wrote")+h.read(h.file), "    gateway:")
	})
}

func TestInitWritesNoPathThatFails(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		h.want(exitUsage, h.initInside()+firstOutside+" --outside-user spare@example.test", "--outside-user: expected an account at another provider")
		h.want(exitUsage, h.initInside()+firstOutside+" --bypass spare@example.test", "--bypass: expected an address")
		h.want(exitUsage, h.initInside()+" --outside-password env:PASSWORD", "--outside-user: an answer is needed")

		h.Setenv("MAILQUORUM_PASSWORD", cluster.Password) // it belongs to the first account alone
		h.want(exitUsage, h.initInside()+firstOutside+" --outside-password=", "--outside-password: a secret is needed")

		n.Gateway.Set(mailsim.Hold, mailsim.In)
		h.want(exitFailure, h.initInside()+firstOutside, "example.test-from-outside-1 failed", "nothing was written")
		if _, err := os.Stat(h.file); err == nil {
			h.Error("the file was written")
		}
	})
}

func TestCheckWarnsOfMailThatTakesAnotherPath(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		h.want(exitOK, h.initInside()+firstOutside+pastGateway+" --no-check")

		n.DNS.SetMX(cluster.Domain, "mail.tenant.test")
		output := h.want(exitOK, "check", "example.test-from-outside-1: warning: no Received header names a server of gateway.test")
		h.wantAbsent(output, "bypass: warning", "to-outside-1: warning", "internal: warning")

		n.DNS.Reset()
		n.DNS.SetMX(cluster.TenantDomain, "mx1.gateway.test")
		h.want(exitOK, "check", "example.test-bypass: warning: this mail should bypass gateway.test")

		h.write(h.file, strings.Replace(h.read(h.file), "gateway: gateway.test", "gateway: mimecast", 1))
		h.want(exitOK, "check --output json", "If outbound mail does not pass through it", `"mail.tenant.test": "tenant.test"`)
	})
}

func TestCheckDoesNotCallHeldMailLost(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		h.want(exitOK, h.initInside()+relayFlags+" --no-check")
		n.Gateway.Set(mailsim.Hold, mailsim.In)

		const line = "check example.test-from-relay --deadline 5s"
		h.wantAbsent(h.want(exitFailure, line, "example.test-from-relay  not arrived"), "lost")
		h.wantAbsent(h.want(2, line+" --output nagios", "not arrived"), "lost")
		h.wantAbsent(h.want(exitFailure, line+" --output json", `"outcome": "overdue"`), "lost")
	})
}

func TestInitKeepsARelayThatLooksGreylisted(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		const cause = "is greylisting"
		const check = "check example.test-from-relay --deadline 15m"

		n.Outside1.Set(mailsim.Reject)
		h.wantAbsent(h.want(exitFailure, h.initInside()+relayFlags, "nothing was written"), cause)
		n.Outside1.Release()

		n.Gateway.Set(mailsim.LateDelivery(75*time.Second), mailsim.In)
		h.want(exitOK, h.initInside()+relayFlags, cause, "The gateway may not know it yet", "has not arrived yet", check)
		h.want(exitOK, check, cause)
		h.want(exitFailure, "check example.test-from-relay", cause)
		h.wantAbsent(h.want(exitFailure, "check example.test-from-relay --deadline 20s"), cause)

		n.Gateway.Release()
		h.wantAbsent(h.want(exitOK, check), cause)
	})
}

func TestEachCommentedSettingWorksWhereItStands(t *testing.T) {
	setting := regexp.MustCompile(`(?m)^ *# [a-z_]+:.*\n(#   .*\n)*`)
	mark := regexp.MustCompile(`(?m)^( *)# `)

	for _, flags := range []string{"", relayFlags, " --receiver mon1.example.net", relayFlags + " --receiver mon1.example.net"} {
		onInternet(t, func(h *host, _ *cluster.Internet) {
			h.want(exitOK, h.initInside()+flags+" --no-check")
			file := h.read(h.file)
			settings := setting.FindAllString(file, -1)
			if len(settings) < 3 {
				h.Fatalf("the commented settings are %q", settings)
			}

			all := file
			for _, commented := range settings {
				active := mark.ReplaceAllString(commented, "$1")
				all = strings.Replace(all, commented, active, 1)
				h.write(h.file, strings.Replace(file, commented, active, 1))
				h.want(exitOK, "config check --without-secrets")
			}
			h.write(h.file, all)
			h.want(exitOK, "config check --without-secrets")
		})
	}
}
