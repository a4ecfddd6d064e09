package cmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/config"
	"mailquorum/setup"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
)

const addShop = "domain add shop.test --user spare@shop.test --password env:PASSWORD --smtp mail.tenant.test"

func TestDomainAddKeepsTheFileAndUsesItsOutsideAccounts(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		h.want(exitOK, h.initInside()+relayFlags+secondOutside)
		h.edit("accounts:\n", "accounts:   # ask Ann before you change these\n")
		h.must(os.Rename(h.file, "eu/real.yaml"))
		h.must(os.Symlink("real.yaml", h.file))
		h.must(os.Chmod(h.file, 0o644))
		before := h.read(h.file)

		h.want(exitOK, addShop, "shop.test-internal: delivered", "shop.test-from-relay: delivered", "shop.test-to-outside-2: delivered", "mailquorum apply")
		rest := h.read("eu/real.yaml")
		for _, added := range []string{
			"  shop.test: {username: spare@shop.test, smtp: mail.tenant.test, imap: mail.tenant.test}\n",
			"  shop.test:\n    account: shop.test\n    outside: [relay, outside-2]\n    gateway: gateway.test\n",
		} {
			h.wantPresent(rest, added)
			rest = strings.Replace(rest, added, "", 1)
		}
		if info, err := os.Stat(h.file); rest != before || err != nil || info.Mode().Perm() != 0o644 {
			h.Errorf("more has changed (%v, %v):\n%s", info.Mode(), err, rest)
		}
		h.want(exitOK, "check shop.test-from-outside-2")

		all := h.snapshot()
		h.want(exitOK, addShop, "nothing was changed")
		h.want(exitOK, "domain add --user spare@shop.test", "nothing was changed")
		h.want(exitFailure, addShop+" --user other@shop.test", "with the mailbox spare@shop.test")
		if h.snapshot() != all {
			h.Error("the second run has changed a file")
		}
	})
}

func TestDomainAddAdvisesASecondOutsideAccount(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		const advice = "is the only outside account of 2 domains at 2 providers"
		h.want(exitOK, h.initInside()+relayFlags+" --outside-imap mail.outside-1.test")
		h.edit("gateway: gateway.test", "gateway: acme")
		h.want(exitOK, addShop, advice)
		h.want(exitOK, "config check", advice)
	})
}

func TestDomainAddWritesNothingAfterAFailure(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		h.want(exitFailure, addShop, "mailquorum init")
		h.want(exitOK, h.initInside()+relayFlags+" --no-check")
		before := h.snapshot()

		h.Setenv("TYPO", "a typo")
		h.want(exitFailure, addShop+" --password env:TYPO", "nothing was written")
		h.want(exitUsage, addShop+" --user spare@elsewhere.test", "expected an address at shop.test")
		h.want(exitUsage, addShop+" --outside typo", "It has inside, relay")
		h.want(exitUsage, "domain add a/b", "is not a domain")
		h.want(exitOK, addShop+" --dry-run", "    account: shop.test\n")
		n.Gateway.Set(mailsim.Hold, mailsim.In)
		h.want(exitFailure, addShop+" --deadline 20s", "shop.test-from-relay failed", "nothing was written")
		if h.snapshot() != before {
			h.Error("a file has changed")
		}

		h.write("eu/secrets/shop.test", "something else")
		h.want(exitFailure, addShop+" --no-check", "exists with other content")
		h.must(os.Remove("eu/secrets/shop.test"))
		h.want(exitOK, addShop+" --outside none", "Inbound mail to shop.test")
	})
}

func TestAnEditInTheMeantimeIsNotLost(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	s, err := setup.EditFile(setup.NewHost(h.file))
	h.must(err)
	s.SetDomain("shop.test", config.Domain{Account: "inside"})
	s.AddFile("shop-ca.pem", nil)

	h.addToFile("# a note\n")
	before := h.snapshot()
	if err := s.Write(); err == nil || h.snapshot() != before {
		t.Errorf("got %v, and these files:\n%s", err, h.snapshot())
	}
}

func TestOneCertificateServesManyTenants(t *testing.T) {
	d := newDesk(t)
	key := graphtest.NewKey(time.Now().AddDate(1, 0, 0))
	d.writeFile("microsoft.pem", key.PEM())
	d.Authority.Register(key.Certificate)
	d.run(true, quietInit+d.account()+"--key file:microsoft.pem --user canary@first.test --no-check", "smtp:canary@first.test")

	tenant := fmt.Sprintf(" --provider microsoft --graph %s --tenant %[1]s/second.test --ca-file ca.pem ", d.url)
	d.run(true, "domain add provider.test --powershell"+tenant, "$tenant = 'second.test'", "link:\n"+d.url+"/second.test/adminconsent?", "$appId = '"+graphtest.ClientID+"'", "smtp:canary@provider.test")
	d.run(true, "domain add provider.test"+tenant, "Test-ServicePrincipalAuthorization", "provider.test-internal: delivered")
	d.run(true, "domain add third.test --no-check --key file:microsoft.pem"+tenant, "Added third.test")
	if secrets, _ := filepath.Glob("secrets/*"); len(secrets) != 1 {
		t.Errorf("the secrets are %q", secrets)
	}

	renewed := graphtest.NewKey(time.Now().AddDate(2, 0, 0))
	d.Authority.RevokeKeys()
	d.Authority.Register(renewed.Certificate)
	d.run(false, "check provider.test-internal", "AADSTS700027")
	d.writeFile("secrets/inside", renewed.PEM())
	d.run(true, "check provider.test-internal", "delivered")

	// A customer may insist on an application of its own.
	const own = "00001111-aaaa-2222-bbbb-3333cccc4444"
	d.run(true, "domain add fourth.test --no-check --key file:microsoft.pem --client-id "+own+tenant, "$appId = '"+own+"'")
	d.run(false, "domain add fifth.test --no-check"+tenant, "--client-id: an answer is needed")
	if secrets, _ := filepath.Glob("secrets/*"); len(secrets) != 2 {
		t.Errorf("the secrets are %q", secrets)
	}
}

func TestDomainAddCoversSharedMailboxes(t *testing.T) {
	d := newDesk(t)
	key := graphtest.NewKey(time.Now().AddDate(1, 0, 0))
	d.writeFile("microsoft.pem", key.PEM())
	d.Authority.Register(key.Certificate)
	d.AddMailbox("canary@first.test")
	d.AddMailbox("two@provider.test")
	d.run(true, quietInit+d.account()+"--key file:microsoft.pem --user canary@first.test --no-check", "smtp:canary@first.test")

	add := fmt.Sprintf("domain add provider.test --provider microsoft --graph %s --tenant %[1]s/second.test --ca-file ca.pem", d.url)
	add += " --outside inside --gateway none --mailboxes two@provider.test,three@provider.test"
	d.run(false, add+",four@first.test", `"four@first.test" is not an address at provider.test`)
	d.run(true, add+" --powershell", "smtp:canary@provider.test", "smtp:two@provider.test", "smtp:three@provider.test")
	d.run(false, add+" --deadline 5s", "to-three-provider.test failed", "nothing was written")

	d.AddMailbox("three@provider.test")
	d.run(true, add, "to-two-provider.test: delivered", "to-three-provider.test: delivered")
	d.run(true, "check provider.test-from-inside-to-three-provider.test", "delivered")
	d.run(true, add, "nothing was changed")
	d.run(false, add+",four@provider.test", "list them under its `mailboxes`")
	if secrets, _ := filepath.Glob("secrets/*"); len(secrets) != 1 {
		t.Errorf("the secrets are %q", secrets)
	}
}

func TestAGreylistedDomainCanBeAddedAndApplied(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		h.want(exitOK, h.initInside()+relayFlags)
		h.start()
		h.await("status", "eu")

		n.Gateway.Set(mailsim.LateDelivery(5*time.Minute), mailsim.In)
		h.want(exitOK, addShop, "your answers are kept", "Exempt it from greylisting")
		h.want(exitOK, "apply", "probably being greylisted")

		// A change to mail that is monitored already could raise a false alert.
		h.edit("smtp: mail.outside-1.test}", "smtp: mail.outside-1.test, address: other@outside-1.test}")
		h.want(exitFailure, "apply", "the gateway is greylisting", "nothing was changed")
	})
}
