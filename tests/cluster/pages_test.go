//go:build !race

package cluster

import (
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/statusfeed"
	"mailquorum/internal/api"
	"mailquorum/probes/outbound"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// portsFile is the reference file with all HTTP ports. Those that are on loopback there have the host's name here.
const portsFile = ReferenceFile + `http:
  login_listen: ":9311"
  url: https://monitor.test
  public_listen: ":9312"
  metrics_listen: ":9313"
  public_help: Call the service desk on 4711.
`

// fetch asks a port of the host of measured, through the network.
func (b *bubble) fetch(port, path string) (code int, header http.Header, body string) {
	b.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: b.Network.Dial("reader.test"), DisableKeepAlives: true}}
	answer, err := client.Get("http://" + b.Hosts[measured].Name + ":" + port + path)
	b.must(err)
	defer answer.Body.Close()

	text, err := io.ReadAll(answer.Body)
	b.must(err)
	return answer.StatusCode, answer.Header, string(text)
}

// TestOnlyThePublicPortIsOpenToOtherSites reads all ports of the daemon, and the public one during an outage too.
func TestOnlyThePublicPortIsOpenToOtherSites(t *testing.T) {
	const (
		logo = ".site::before { content: url(data:image/png;base64,AAAA) }"
		hash = "$2a$04$4RnZJKb9NTkqgWLGHQZQv.jYIRyzGTqGNJ0TYtHzTkSdjbqKPBc5K" // nobody logs in
	)
	skipIfShort(t)
	inWorld(t, portsFile, func(b *bubble) {
		b.must(b.StartHosts(b.Context(), b.Laptop))
		for _, h := range b.Hosts {
			b.must(os.WriteFile(h.ConfigPath(setup.LoginFile), []byte("basic_auth_users: {ann: "+hash+"}"), 0o600))
		}
		b.apply()
		b.awaitAllUp()
		b.must(os.WriteFile(b.Hosts[measured].ConfigPath(setup.StyleFile), []byte(logo), 0o644))

		for port, paths := range map[string][]string{
			"9310": {"/", "/metrics", "/api/v1/status", "/public/", "/public/api/v2/summary.json", "/public/domains/none.test/"},
			"9311": {"/", "/public/"},
			"9312": {"/", "/feed.atom", "/api/v2/summary.json", "/domains/example.test/api/v2/status.json"},
			"9313": {"/metrics"},
		} {
			for _, path := range paths {
				_, header, _ := b.fetch(port, path)
				policy := header.Get("Content-Security-Policy")
				isPublic := port == "9312"

				mayFrame := !strings.Contains(policy, "frame-ancestors 'none'")
				mayEmbed := header.Get("Cross-Origin-Resource-Policy") != "same-origin"
				mayRead := header.Get("Access-Control-Allow-Origin") != ""
				mayCache := strings.Contains(header.Get("Cache-Control"), "public")
				if mayFrame != isPublic || mayEmbed != isPublic || mayRead != isPublic || mayCache != isPublic {
					b.Errorf("%s%s is open to other sites: want %v, got the headers %v", port, path, isPublic, header)
				}
				if want := isPublic || port == "9310" && strings.HasPrefix(path, "/public/"); strings.Contains(policy, "data:") != want {
					b.Errorf("%s%s allows images in data: URLs: want %v, got %s", port, path, want, policy)
				}
			}
		}

		if _, _, css := b.fetch("9312", "/public.css"); css != logo {
			b.Errorf("the stylesheet is %q, want %q", css, logo)
		}
		b.wantText("/public/", "Call the service desk on 4711.")
		b.checkOwnReader()
	})
}

// checkOwnReader has the reader of providers' status pages follow an outage in the public view.
func (b *bubble) checkOwnReader() {
	address := &url.URL{Scheme: "http", Host: b.Hosts[measured].Name + ":9312", Path: "/domains/" + Domain + "/"}
	read := statusfeed.NewPageReader(address, nil, []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
		outbound.Dialer{Dial: b.Network.Dial("reader.test")})
	if notices, err := read(b.Context()); err != nil || len(notices) > 0 {
		b.Errorf("before the outage, our reader finds %+v (%v), want no notice", notices, err)
	}

	b.Gateway.Set(mailsim.Hold, mailsim.In)
	b.awaitAlert(b.Pager, 1)
	time.Sleep(time.Minute)

	notices, err := read(b.Context())
	if err != nil || len(notices) != 1 || notices[0].Kind != api.NoticeIncident || notices[0].Title != "Incoming email is stuck" {
		b.Errorf("in the outage, our reader finds %+v (%v), want the incident", notices, err)
	}
}

var (
	messageLink = regexp.MustCompile(`messages/[^"]+`)
	longWord    = regexp.MustCompile(`[0-9a-v]{26,}`) // a test message's ID, or the secret part of an address or a tag
)

// TestEachMessageOfThePagesHasItsOwn follows every link to a test message, with the reference file. Outbound mail goes
// to an address of the regions, whose local part is secret.
func TestEachMessageOfThePagesHasItsOwn(t *testing.T) {
	inBubble(t, ReferenceFile, func(b *bubble) {
		time.Sleep(10 * time.Minute)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.Gateway.Set(mailsim.Bounce, mailsim.Out)
		b.awaitAlert(b.Pager, 1)
		time.Sleep(3 * time.Minute)
		b.Gateway.Release()
		time.Sleep(3 * time.Minute)

		var all string
		for _, link := range messageLink.FindAllString(b.askAsAnn(measured, "/", nil), -1) {
			page := b.readText("/" + link)
			all += page + "\n"
			for _, word := range longWord.FindAllString(page, -1) {
				if !strings.HasSuffix(word, link[strings.LastIndex(link, "/")+1:]) {
					b.Errorf("%s shows %s, which is not its ID:\n%s", link, word, page)
				}
			}
		}

		for _, want := range []string{"arrived on time", "was late", "came back as a bounce", "A part of an address is secret"} {
			if !strings.Contains(all, want) {
				b.Errorf("no test message's page says %q:\n%s", want, all)
			}
		}
	})
}

func TestTheLanesOutlastARebootAndShowIt(t *testing.T) {
	inBubble(t, ReferenceFile, func(b *bubble) {
		time.Sleep(10 * time.Minute)
		before := messageLink.FindAllString(b.askAsAnn(measured, "/", nil), -1)

		b.must(b.Hosts[measured].Stop())
		time.Sleep(15 * time.Minute)
		b.Hosts[measured].Start()
		time.Sleep(5 * time.Minute)

		page := b.askAsAnn(measured, "/", nil)
		if len(before) == 0 || slices.ContainsFunc(before, func(link string) bool { return !strings.Contains(page, link) }) {
			b.Errorf("want a bar for each of %v after the reboot:\n%s", before, page)
		}
		if n := strings.Count(page, `class="band-own" x=`); n != 3 {
			b.Errorf("%d times are hatched, want one in the lane of %s in each direction:\n%s", n, measured, b.readText("/"))
		}
		b.wantText("/", "In "+measured+", the monitor was not running.", "so no alert was sent")
	})
}
