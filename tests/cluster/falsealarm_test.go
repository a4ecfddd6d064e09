//go:build !race

package cluster

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// TestAPersonMarksAFalseAlarm plays the reference file, with a rule at the gateway that holds only the test messages.
func TestAPersonMarksAFalseAlarm(t *testing.T) {
	const id, reason = "delivery/acme/1", "rule 17 held only our own mail"
	inBubble(t, relayFile+contracts, func(b *bubble) {
		wantText := func(path string, isWanted bool, words string) {
			b.Helper()
			if page := b.askAsAnn("ap-south", path, nil); strings.Contains(page, words) != isWanted {
				b.Errorf("%s should have %q: %v\n%s", path, words, isWanted, page)
			}
		}
		wantPublic := func(isWanted bool) {
			b.Helper()
			for _, view := range []string{"/public/", "/public/domains/" + Domain + "/"} {
				wantText(view+"feed.atom", isWanted, "<entry")
				wantText(view, isWanted, "was stuck")
				wantText(view, false, reason)
			}
		}

		time.Sleep(10 * time.Minute)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(15 * time.Minute)

		_, err := b.coordinator("us-east").AddRemark(api.Remark{Kind: api.FalseAlarm, Incident: id, Author: "ann", Text: reason})
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "mailquorum silence "+Domain+" --for 1h") {
			b.Errorf("an open incident was marked, or no silence is offered: %v", err)
		}
		wantText("/act/"+id, true, `href="#silence"`)

		b.Gateway.Release()
		b.awaitResolve()
		b.awaitSameHistory()
		wantPublic(true)
		accounts, _ := b.chargedMinutes()
		measured := accounts[Inbound]

		// One coordinator learns of the mark only when it is back.
		b.kill("ap-south")
		b.askAsAnn("us-east", "/act/"+id, url.Values{"kind": {api.FalseAlarm}, "text": {reason}})
		time.Sleep(time.Minute)
		b.revive("ap-south")
		time.Sleep(time.Minute)
		b.awaitSameHistory()

		wantPublic(false)
		wantText("/incidents/"+id, true, "ann marked this incident as a false alarm. The reason given: "+reason)
		wantText("/reports/"+id+"?domain="+Domain, true, "An administrator has marked this incident as a false alarm.")
		wantText("/reports/"+id+"?domain="+Domain, false, reason)
		wantText("/reports/"+id, false, "too few regions could tell whether")
		wantText("/reports/"+id, true, Domain+": false alarm about inbound mail")
		if in, _ := b.coordinator("ap-south").Incident(id); in.Longest().Downtime > 0 {
			b.Errorf("a false alarm has %v of downtime", in.Longest().Downtime)
		}
		_, err = b.coordinator("us-east").AddRemark(api.Remark{Kind: api.Responsible, Incident: id, Author: "ann", Provider: "acme"})
		if !errors.Is(err, api.ErrInvalid) {
			b.Errorf("a provider was made responsible for a false alarm: %v", err)
		}
		if days := b.coordinator("ap-south").Days([]string{Inbound})[Inbound]; days[len(days)-1].Down > 0 || days[len(days)-1].Incident != "" {
			b.Errorf("the day's bar still shows it: %+v", days[len(days)-1])
		}

		accounts, text := b.chargedMinutes()
		marked := accounts[Inbound]
		if marked.Down > 0 || marked.Unknown < measured.Unknown+measured.Down || accounts[Inbound+" at acme"].Shared > 0 || len(marked.FalseAlarms) != 1 {
			b.Fatalf("measured %+v\nmarked %+v", measured, marked)
		}
		row := fmt.Sprintf("| %s | Inbound mail | %d min | %s |", Domain, marked.FalseAlarms[0].Minutes, id)
		if marked.FalseAlarms[0].Minutes < measured.Down || !strings.Contains(text, row) {
			b.Errorf("the SLA report does not list the %d minutes", measured.Down)
		}

		b.askAsAnn("eu-west", "/act/"+id, url.Values{"kind": {api.FalseAlarm}, "withdraws": {"yes"}})
		b.awaitSameHistory()
		wantPublic(true)
		if accounts, _ = b.chargedMinutes(); accounts[Inbound].Down != measured.Down || accounts[Inbound].FalseAlarms != nil {
			b.Errorf("measured %+v\nafter the withdrawal %+v", measured, accounts[Inbound])
		}
	})
}
