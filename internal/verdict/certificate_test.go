package verdict

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

func down(t testing.TB, r *roster.Roster, c Certificate) error {
	t.Helper()
	err := c.Verify(r, wire.Delivery, "mail", 1, vote.Down)
	if err != nil && !errors.Is(err, ErrCertificate) {
		t.Errorf("%v is no ErrCertificate", err)
	}
	return err
}

func TestCertificateProves(t *testing.T) {
	for _, o := range []vote.Opinion{vote.Down, vote.Up} {
		c := settled(five(), o, 4)
		cert, ok := tally(c, 4).Certificate(o)
		if !ok || len(cert.Reports) != 3 {
			t.Fatalf("%v: %d reports, %v", o, len(cert.Reports), ok)
		}
		if err := cert.Verify(c.Roster, wire.Delivery, "mail", 4, o); err != nil {
			t.Errorf("%v: %v", o, err)
		}
		for _, other := range []vote.Opinion{vote.Up, vote.Down, vote.Abstain, vote.Unsettled} {
			if _, ok := tally(c, 4).Certificate(other); ok != (other == o) {
				t.Errorf("a certificate that all say %v, of all who say %v", other, o)
			}
		}
	}
}

// TestCertificateRefused checks the error for each forgery.
func TestCertificateRefused(t *testing.T) {
	r := five()
	r.Services = append(r.Services, roster.Service{Name: "other", Provider: "provider"})
	c := settled(r, vote.Down, 1)
	cert, ok := tally(c, 1).Certificate(vote.Down)
	if !ok {
		t.Fatal("no certificate")
	}
	with := func(change func([][]byte) [][]byte) Certificate {
		return Certificate{change(slices.Clone(cert.Reports))}
	}
	say := func(node string, change func(*wire.Report)) []byte {
		rep := wire.Report{Roster: r.Hash(), Boot: 1, Seq: 2, Votes: says(vote.Down, 1)}
		for i := range r.Nodes {
			rep.Echo = append(rep.Echo, wire.Echo{Node: uint16(i), Boot: 1, Seq: 2})
		}
		change(&rep)
		return rep.Seal(r.Cluster, node, wiretest.Key(node))
	}
	third := func(raw []byte) func([][]byte) [][]byte {
		return func(all [][]byte) [][]byte { return append(all[:2], raw) }
	}
	if err := down(t, r, with(third(say("agent-e", func(*wire.Report) {})))); err != nil {
		t.Fatalf("the test's own reports are not good: %v", err)
	}
	stranger := *r
	stranger.Nodes = slices.Clone(r.Nodes)
	stranger.Nodes[r.NodeIndex("agent-a")].Key = wiretest.Key("somebody").Public()

	for _, x := range []struct {
		name string
		cert Certificate
		want string
	}{
		{"nothing", Certificate{}, "empty"},
		{"too few", with(func(all [][]byte) [][]byte { return all[:2] }), "2 of 5 regions, need 3"},
		{"one twice", with(func(all [][]byte) [][]byte { return append(all[:2], all[0]) }), "agent-a votes twice"},
		{"more than there are", with(func(all [][]byte) [][]byte { return slices.Repeat(all, 3) }), "9 reports of 8 nodes"},
		{"garbage", with(third([]byte("garbage"))), "malformed"},
		{"too much", with(third(bytes.Repeat([]byte{0}, wire.MaxCertificate))), "more than"},
		{"an up vote", with(third(say("agent-e", func(p *wire.Report) { p.Votes[0].Opinion = vote.Up }))), "agent-e does not vote down on delivery/mail, epoch 1"},
		{"another epoch", with(third(say("agent-e", func(p *wire.Report) { p.Votes[0].Epoch = 2 }))), "agent-e does not vote"},
		{"another question", with(third(say("agent-e", func(p *wire.Report) { p.Votes[0].Question = wire.Account }))), "agent-e does not vote"},
		{"another service", with(third(say("agent-e", func(p *wire.Report) { p.Votes[0].Service = 1 }))), "agent-e does not vote"},
		{"another roster", with(third(say("agent-e", func(p *wire.Report) { p.Roster[0]++ }))), "agent-e: report of another roster"},
		{"no agent", with(third(say("coordinator-c", func(*wire.Report) {}))), "coordinator-c has no vote on mail"},
		{"a day later", with(third(say("agent-e", func(p *wire.Report) {
			p.Seq = 17280
			for i := range p.Echo {
				p.Echo[i].Seq = 17280
			}
		}))), "not heard together"},
		{"another start", with(third(say("agent-e", func(p *wire.Report) { p.Boot = 2 }))), "an echo of another start"},
		{"without echoes", with(third(say("agent-e", func(p *wire.Report) { p.Echo = nil }))), "no echo"},
		{"another's key", with(third((func() []byte {
			rep := wire.Report{Roster: r.Hash(), Boot: 1, Seq: 2, Votes: says(vote.Down, 1)}
			for i := range r.Nodes {
				rep.Echo = append(rep.Echo, wire.Echo{Node: uint16(i), Boot: 1, Seq: 2})
			}
			return rep.Seal(r.Cluster, "agent-e", wiretest.Key("agent-d"))
		})())), "agent-e: bad signature"},
	} {
		err := down(t, r, x.cert)
		if err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v, want %q", x.name, err, x.want)
		}
	}
	if err := down(t, &stranger, cert); err == nil {
		t.Error("it holds under another roster")
	}
	if cert.Verify(r, wire.Delivery, "none", 1, vote.Down) == nil || cert.Verify(r, wire.Delivery, "mail", 1, vote.Up) == nil ||
		cert.Verify(r, wire.Delivery, "mail", 2, vote.Down) == nil || cert.Verify(r, wire.Account, "mail", 1, vote.Down) == nil ||
		cert.Verify(r, wire.Delivery, "other", 1, vote.Down) == nil {
		t.Error("it proves something else too")
	}
	// Any changed byte of any report.
	rapid.Check(t, func(t *rapid.T) {
		bad := with(func(all [][]byte) [][]byte {
			i := rapid.IntRange(0, len(all)-1).Draw(t, "report")
			raw := bytes.Clone(all[i])
			raw[rapid.IntRange(0, len(raw)-1).Draw(t, "byte")] ^= byte(rapid.IntRange(1, 255).Draw(t, "bits"))
			all[i] = raw
			return all
		})
		if bad.Verify(r, wire.Delivery, "mail", 1, vote.Down) == nil {
			t.Fatal("a changed byte changes nothing")
		}
	})
}

// TestCertificateOfRandomVerdicts: whenever regions that hear each other agree, there is
// a certificate and it verifies; no fewer reports prove it.
func TestCertificateOfRandomVerdicts(t *testing.T) {
	proven := map[vote.Opinion]int{}
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 7).Draw(t, "regions")
		r := &roster.Roster{Cluster: "test", Services: []roster.Service{{Name: "mail", Provider: "p"}}}
		votes := map[string][]wire.Vote{}
		most := rapid.SampledFrom([]vote.Opinion{vote.Down, vote.Up}).Draw(t, "most say")
		for i := range n {
			g := fmt.Sprintf("r%d", i)
			r.Regions = append(r.Regions, roster.Region{Name: g, Domain: rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "domain")})
			b := drawBallot(t, i)
			wiretest.AddNode(r, "agent-"+g, roster.Agent, g)
			wiretest.SetCredentials(r, g, rapid.SampledFrom([]string{"one", "two"}).Draw(t, "account"))
			if !b.Fresh {
				continue
			}
			v := wire.Vote{Opinion: b.Vote.Opinion, Epoch: b.Epoch, Stage: b.Vote.Stage, Reason: vote.Refused}
			if rapid.IntRange(0, 2).Draw(t, "as most") > 0 {
				v.Opinion = most
			}
			if v.Opinion != vote.Down {
				v.Stage = probes.StageNone
			}
			votes["agent-"+g] = []wire.Vote{v}
		}
		wiretest.AddNode(r, self, roster.Coordinator, "r0")
		c := wiretest.New(r)
		c.NodeBoard(self)
		for range 2 {
			c.Round(time.Second, func(n roster.Node) []wire.Vote { return votes[n.Name] })
		}
		v := tally(c, 1)
		for o, want := range map[vote.Opinion]bool{vote.Down: v.CanOpenIncident(), vote.Up: v.Up >= v.Q} {
			cert, ok := v.Certificate(o)
			if ok != want {
				t.Fatalf("certificate of %v: %v\n%s", o, ok, v.FormatTable())
			}
			if !ok {
				continue
			}
			proven[o]++
			if err := cert.Verify(r, wire.Delivery, "mail", 1, o); err != nil {
				t.Fatalf("%v: %v\n%s", o, err, v.FormatTable())
			}
			p := cert.RebuildVerdict(r, wire.Delivery, "mail", 1)
			if p.N != v.N || len(p.Ballots) != v.Q || o == vote.Down && (p.Down != v.Q || !p.CanOpenIncident()) || o == vote.Up && p.Up != v.Q {
				t.Fatalf("it shows\n%s", p.FormatTable())
			}
			for i := range cert.Reports {
				less := Certificate{slices.Delete(slices.Clone(cert.Reports), i, i+1)}
				if less.Verify(r, wire.Delivery, "mail", 1, o) == nil {
					t.Fatalf("%v: it holds without report %d of %d", o, i, len(cert.Reports))
				}
			}
		}
	})
	if len(proven) < 2 && !testing.Short() { // its few draws may lack an opinion
		t.Errorf("proven: %v", proven)
	}
}

// TestCertificateWantsDomains: Verify applies Tally's rules for opening votes to the encoded reports.
// Up votes need no domains.
func TestCertificateWantsDomains(t *testing.T) {
	for _, c := range []struct {
		domains, accounts string
		stage             probes.Stage
		want              string
	}{
		{"xxxyy", "11111", probes.StageAuth, "AUTH fails in one credential domain only"},
		{"xxxyy", "11111", probes.StageConnect, "all of one failure domain"},
		{"xxyyy", "11111", probes.StageConnect, ""},
		{"xxyyy", "11111", probes.StageAuth, "AUTH fails in one credential domain only"},
		{"xxyyy", "11211", probes.StageAuth, ""},
		{"xxxyy", "12111", probes.StageAuth, "all of one failure domain"},
		{"xxxxx", "11111", probes.StageConnect, ""},
	} {
		r := five()
		for i := range r.Regions {
			r.Regions[i].Domain = c.domains[i : i+1]
			wiretest.SetCredentials(r, r.Regions[i].Name, c.accounts[i:i+1])
		}
		cl := wiretest.New(r)
		cl.NodeBoard(self)
		for range 2 {
			cl.Round(time.Second, func(n roster.Node) []wire.Vote {
				if n.Region > "c" {
					return says(vote.Up, 1)
				}
				return []wire.Vote{{Opinion: vote.Down, Epoch: 1, Stage: c.stage}}
			})
		}
		v := tally(cl, 1)
		var forged Certificate
		for _, b := range v.Ballots[:3] {
			forged.Reports = append(forged.Reports, b.signed.raw)
		}
		err := forged.Verify(r, wire.Delivery, "mail", 1, vote.Down)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %v", c, err)
		}
		if _, ok := v.Certificate(vote.Down); ok != (c.want == "") || ok != v.CanOpenIncident() {
			t.Errorf("%+v: certificate %v\n%s", c, ok, v.FormatTable())
		}
	}
}

// TestCertificateOfBadHearing: agents lose each other's reports. There may be no certificate then, but
// any that is returned verifies.
func TestCertificateOfBadHearing(t *testing.T) {
	given := 0
	rapid.Check(t, func(t *rapid.T) {
		r := five()
		c := wiretest.New(r)
		c.NodeBoard(self)
		deaf := map[string]bool{}
		for _, to := range r.Nodes {
			for _, from := range r.Nodes {
				if to.Role == roster.Agent && from.Role == roster.Agent && rapid.IntRange(0, 3).Draw(t, "deaf") == 0 {
					deaf[to.Name+from.Name] = true
				}
			}
		}
		c.Hears = func(to, from string) bool { return !deaf[to+from] }
		for range 2 {
			c.Round(time.Second, func(roster.Node) []wire.Vote { return says(vote.Down, 1) })
		}
		if cert, ok := tally(c, 1).Certificate(vote.Down); ok {
			given++
			if err := cert.Verify(r, wire.Delivery, "mail", 1, vote.Down); err != nil {
				t.Fatal(err)
			}
		}
	})
	if given == 0 {
		t.Error("none was given")
	}
}

// TestLiarCannotSpoilACertificate: one region's report with false echoes does not keep the others from
// proving their votes, even if it looks best.
func TestLiarCannotSpoilACertificate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := settled(five(), vote.Down, 1)
		liar := "agent-" + rapid.SampledFrom([]string{"a", "b", "c", "d", "e"}).Draw(t, "liar")
		rep := wire.Report{Roster: c.Roster.Hash(), Boot: 1, Seq: 3, Votes: says(vote.Down, 1)}
		for i, n := range c.Roster.Nodes {
			if n.Name == self || rapid.Bool().Draw(t, "echoed") {
				rep.Echo = append(rep.Echo, wire.Echo{Node: uint16(i), Boot: 1, Seq: rapid.SampledFrom([]uint64{2, 1 << 40}).Draw(t, "seq")})
			}
			if n.Name == self {
				rep.Echo[len(rep.Echo)-1].Seq = 2
			}
		}
		c.DeliverReport(rep.Seal(c.Roster.Cluster, liar, wiretest.Key(liar)))
		v := tally(c, 1)
		if v.Down != 5 {
			t.Fatalf("%s", v.FormatTable())
		}
		cert, ok := v.Certificate(vote.Down)
		if !ok {
			t.Fatal("no certificate")
		}
		if err := cert.Verify(c.Roster, wire.Delivery, "mail", 1, vote.Down); err != nil {
			t.Fatal(err)
		}
	})
}

// TestErrorsOfDifferentDaysProveNothing: an attacker cannot combine single regions' honest errors from
// different days.
func TestErrorsOfDifferentDaysProveNothing(t *testing.T) {
	c := settled(five(), vote.Up, 1)
	var kept [][]byte
	for _, wrong := range []string{"agent-a", "agent-b", "agent-c"} {
		said := func(n roster.Node) []wire.Vote {
			if n.Name == wrong {
				return says(vote.Down, 1)
			}
			return says(vote.Up, 1)
		}
		c.Round(time.Second, said)
		kept = append(kept, c.NodeBoard(self).Entry(wrong).Raw)
		for range maxReportGap(c.Roster) {
			c.Round(time.Second, func(roster.Node) []wire.Vote { return says(vote.Up, 1) })
		}
	}
	if err := down(t, c.Roster, Certificate{kept}); err == nil || !strings.Contains(err.Error(), "not heard together") {
		t.Errorf("%v", err)
	}
}

// TestCloseComesAfterItsOpen: up votes from before the outage, bound to the same
// epoch, cannot be kept to end it with.
func TestCloseComesAfterItsOpen(t *testing.T) {
	c := settled(five(), vote.Up, 1)
	kept, ok := tally(c, 1).Certificate(vote.Up)
	if !ok {
		t.Fatal("no certificate of the time before")
	}
	c.Round(time.Second, func(roster.Node) []wire.Vote { return says(vote.Down, 1) })
	opening, ok := tally(c, 1).Certificate(vote.Down)
	if !ok {
		t.Fatal("no opening")
	}
	if err := kept.After(c.Roster, opening); !errors.Is(err, ErrCertificate) {
		t.Errorf("kept up votes: %v", err)
	}
	// One liar adds its own new vote to two that were kept.
	c.Round(time.Second, func(roster.Node) []wire.Vote { return says(vote.Up, 1) })
	v := tally(c, 1)
	mixed := Certificate{[][]byte{v.Ballots[0].signed.raw, kept.Reports[1], kept.Reports[2]}}
	if err := mixed.After(c.Roster, opening); !errors.Is(err, ErrCertificate) {
		t.Errorf("a liar with two kept votes: %v", err)
	}
	closing, ok := v.CertificateAfter(c.Roster, vote.Up, opening)
	if !ok {
		t.Fatal("no close")
	}
	if err := closing.After(c.Roster, opening); err != nil {
		t.Error(err)
	}
	if err := closing.Verify(c.Roster, wire.Delivery, "mail", 1, vote.Up); err != nil {
		t.Error(err)
	}
	if _, ok := v.CertificateAfter(c.Roster, vote.Up, Certificate{}); ok {
		t.Error("after nothing")
	}
}

// TestCloseWithoutTheDead: a region that opened and is gone since does not
// keep the others from closing.
func TestCloseWithoutTheDead(t *testing.T) {
	c := settled(five(), vote.Down, 1)
	opening, _ := tally(c, 1).Certificate(vote.Down)
	// agent-d and agent-e restart after agent-a is gone, and never hear of it.
	c.Hears = func(to, from string) bool { return from != "agent-a" }
	c.Restart("agent-d")
	c.Restart("agent-e")
	for range 3 {
		c.Round(time.Second, func(n roster.Node) []wire.Vote {
			if n.Name == "agent-a" {
				return nil
			}
			return says(vote.Up, 1)
		})
	}
	if _, ok := tally(c, 1).CertificateAfter(c.Roster, vote.Up, opening); !ok {
		t.Error("no close")
	}
}

// TestCertificateOfTheLargestRoster fits beside another into one message, and is about one service.
func TestCertificateOfTheLargestRoster(t *testing.T) {
	var services, regions []string
	for i := range roster.ServiceLimit(roster.MaxRegions) {
		services = append(services, fmt.Sprint("s", i))
	}
	for i := range roster.MaxRegions {
		regions = append(regions, fmt.Sprint("r", i))
	}
	r := wiretest.NewRoster(services, regions...)
	c := wiretest.New(r)
	b := c.NodeBoard("coordinator-r0")
	for range 2 {
		c.Round(time.Second, func(roster.Node) (out []wire.Vote) {
			for i := range services[1:] { // none on the last one
				out = append(out, wire.Vote{Service: uint16(i), Opinion: vote.Down, Epoch: 1, Reason: vote.Refused, Since: 1 << 31, Weight: 999})
			}
			return out
		})
	}
	cert, ok := CountBallots(wire.Delivery, "s7", 1, Collect(b, r, wire.Delivery, "s7", c.Now), c.Now).Certificate(vote.Down)
	if !ok || len(cert.Reports) != roster.QuorumSize(roster.MaxRegions) {
		t.Fatalf("%d reports, %v", len(cert.Reports), ok)
	}
	if err := cert.Verify(r, wire.Delivery, "s7", 1, vote.Down); err != nil {
		t.Error(err)
	}
	if err := cert.Verify(r, wire.Delivery, "s49", 1, vote.Down); err == nil {
		t.Error("it proves something about a service without votes")
	}
	if n := len(wire.Marshal(&cert)); 2*n > wire.MaxMessage-1024 {
		t.Errorf("%d bytes", n)
	}
	if at := cert.ReportTime(); !at.Equal(wiretest.Start.Add(time.Second)) {
		t.Errorf("spoken at %v", at)
	}
}
