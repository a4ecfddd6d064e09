//go:build !race

package cluster

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// fetchBugReport returns a coordinator's archive about the last two hours.
func (b *bubble) fetchBugReport(region string) []byte {
	b.Helper()
	w := httptest.NewRecorder()
	b.Hosts[region].Parts().Handler.ServeHTTP(w, httptest.NewRequest("GET", "http://localhost/api/v1/bug-report?since=2h", nil))
	if w.Code != 200 {
		b.Fatalf("%d: %s", w.Code, w.Body)
	}
	return w.Body.Bytes()
}

// wantInBugReport fails the test unless the files of a report match each pattern. It returns their text.
func (b *bubble) wantInBugReport(region string, patterns ...string) (text string) {
	b.Helper()
	raw := b.fetchBugReport(region)
	archive, err := zip.NewReader(bytes.NewReader(raw), int64(len(raw)))
	b.must(err)
	for _, f := range archive.File {
		content, err := fs.ReadFile(archive, f.Name)
		b.must(err)
		text += f.Name + "\n" + string(content)
	}

	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(text) {
			b.Errorf("the report lacks %s", pattern)
		}
	}
	return text
}

// plantedFile is the reference file, in which each name that a person can choose is a unique word that begins with zq.
const plantedFile = `name: zqmonitor # zqcomment
accounts:
  zqinside: {username: canary@example.test, smtp: mail.tenant.test, imap: mail.tenant.test, provider: zqprovider, hello: zqhello.zqcompany.test}
  zqrelay:  {username: spare@relay.test, smtp: mail.relay.test}
domains:
  example.test: {account: zqinside, outside: [zqrelay, regions], gateway: zqgateway, title: Zqtitle Ltd, users: zqusers, content: {link: "https://zqlink.test/zqpath"}}
providers:
  zqgateway:
    support: Ask Zqsupport, account zqcontract
    maintenance: [{from: "Wed 22:00", until: "23:00", text: zqwindow}]
destinations:
  zqpager:   {type: pagerduty}
  zqtickets: {type: mail, to: spare@outside-1.test}
alerts: {page: [zqpager], ticket: [zqtickets]}
links: {runbook: "https://zqwiki.test/zqrunbook"}
regions:
  zqeast:  {address: zqeast.monitor.test, network: zqnetwork}
  zqwest:  {address: zqwest.monitor.test}
  zqsouth: {address: zqsouth.monitor.test}
`

func TestABugReportHasNoPlantedWord(t *testing.T) {
	const id = "delivery/zqgateway/1"
	skipIfShort(t)
	inWorld(t, plantedFile, func(b *bubble) {
		for name, value := range map[string]string{"zqinside": Password, "zqrelay": Password, "zqnewrelay": Password, "zqpager": secrets["on-call"]} {
			b.writeSecret(name, value)
		}
		b.startCluster()
		time.Sleep(10 * time.Minute)

		b.Gateway.Set(mailsim.RcptReply("550 5.7.1 <zquser@zqdomain.test> blocked by ZQGATEWAY for Zqtitle Ltd (zqcompany), canary of example "+
			"at zqhost.mimecast.com [192.0.2.7] zq4711id https://zqurl.test/zqpage"), mailsim.Out)
		b.within(15*time.Minute, "the alert", b.isAlerted)
		b.Relay.Set(mailsim.RcptReply("554 5.7.1 Sending paused for spare (zqrelay) of zqmonitor at zqhello, zqeast and zqprovider: ask Zqsurname"))
		for _, r := range []api.Remark{
			{Kind: api.Note, Incident: id}, {Kind: api.Update, Incident: id},
			{Kind: api.ProviderConfirmed, Incident: id}, {Kind: api.Responsible, Incident: id, Provider: "zqgateway"},
			{Kind: api.Announcement},
			{Kind: api.Silence, Services: []string{Internal}, Until: time.Now().Add(5 * time.Minute)},
		} {
			r.Author, r.Text = "Zqforename Zqsurname", "zq"+r.Kind
			_, err := b.coordinator("zqeast").AddRemark(r)
			b.must(err)
		}
		time.Sleep(15 * time.Minute)

		// The names of the world's servers and users are fixed, and its IDs are random.
		private := []string{`zq`, `example`, `\.test`, `canary`, `spare`, `tests/cluster`, `://`, `\d+\.\d+\.\d+\.\d+`}
		b.must(b.Hosts["zqwest"].Parts().Journal.All(time.Now().Add(-time.Hour), time.Now(), func(c probes.Canary) {
			private = append(private, c.ID.String())
			if c.QueueID != "" {
				private = append(private, regexp.QuoteMeta(c.QueueID))
			}
		}))
		leak := regexp.MustCompile(`(?i)` + strings.Join(private, "|"))
		check := func() {
			text := b.wantInBugReport("zqeast", `550 5.7.1 .*<address-\d+@domain-\d+> blocked by provider-\d`, `host-\d+\.mimecast\.com \[ip-\d+\]`,
				`Sending paused for user-\d`, `trigger of delivery/provider-\d/1, critical`, `destination-\d has accepted it`, `A silence held back`, `\d note\n`)
			for line := range strings.Lines(text) {
				if word := leak.FindString(line); word != "" {
					b.Fatalf("the report has %q in: %s", word, line)
				}
			}
		}
		check()

		// The past still has the names that the file has lost.
		b.must(b.Heal())
		b.rewrite(strings.NewReplacer("zqgateway", "zqnewgateway", "zqrelay", "zqnewrelay", "zqtickets", "zqnewtickets", "Zqsupport", "Zqother").Replace)
		b.apply()
		time.Sleep(2 * time.Minute)
		check()
	})
}

func TestABugReportSaysWhyThereWasNoAlert(t *testing.T) {
	inBubble(t, ReferenceFile, func(b *bubble) {
		time.Sleep(30 * time.Minute)
		text := b.wantInBugReport("eu-west", `of mailquorum test`, `gateway: mimecast`, `for: 2m`, `There was no incident`,
			`domain-1-inbound with a PDF, region-\d: delivered`, `hop at .* by host-\d`, `reply: 250`)
		if strings.Contains(text, "MISSING") {
			b.Error("the report of a healthy monitor says that data is missing")
		}

		b.Relay.Set(mailsim.RcptReply("554 5.7.1 Sending paused for this account"))
		time.Sleep(7 * time.Minute)
		b.kill("us-east")
		time.Sleep(time.Minute)
		b.wantInBugReport("eu-west", `domain-1-inbound, region-\d: .*SET ASIDE because the monitor's`, `Sending paused for this account`,
			`region-\d: DATA IS MISSING`, `region-\d: up to date`)
		b.wantNoAlert()
	})
}
