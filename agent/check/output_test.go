package check

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"mailquorum/agent"
	"mailquorum/probes"
	"mailquorum/probes/message"
)

func TestAuthenticationIsShown(t *testing.T) {
	res := []Result{{Route: "a", OK: true, Outcome: probes.Delivered, Auth: "spf=pass dkim=fail"}, {Route: "b", OK: true, Outcome: probes.Delivered}}
	var table, doc bytes.Buffer
	if code := Table(&table, res, nil); code != 0 {
		t.Errorf("code %d", code)
	}
	if s := table.String(); !strings.Contains(s, "AUTHENTICATION") || !strings.Contains(s, "spf=pass dkim=fail") {
		t.Errorf("the table:\n%s", s)
	}
	if _, err := WriteJSON(&doc, res, nil); err != nil || strings.Count(doc.String(), `"authentication": "spf=pass dkim=fail"`) != 1 || strings.Count(doc.String(), "authentication") != 1 {
		t.Errorf("%v\n%s", err, doc.String())
	}
}

// The output shows a failed control's error. It adds an explanation once most controls fail.
func TestControlsAreShown(t *testing.T) {
	delivered := []Result{{Route: "a", OK: true, Outcome: probes.Delivered}}
	web, mail := agent.ControlView{Name: "web", Error: "connection refused"}, agent.ControlView{Name: "mail", Error: "no answer within 10s"}
	resolver := agent.ControlView{Name: "resolver", Passed: true, Answer: "a.root-servers.net."}
	for _, c := range []struct {
		controls             []agent.ControlView
		code, nagios, failed int
	}{
		{nil, 0, NagiosOK, 0},
		{[]agent.ControlView{web, resolver, resolver}, 0, NagiosOK, 1},
		{[]agent.ControlView{web, resolver}, 0, NagiosOK, 1}, // half is not a majority
		{[]agent.ControlView{web, mail, resolver}, 1, NagiosWarning, 2},
		{[]agent.ControlView{web}, 1, NagiosWarning, 1},
	} {
		var table, doc, line bytes.Buffer
		code := Table(&table, delivered, c.controls)
		same, err := WriteJSON(&doc, delivered, c.controls)
		nagios := WriteNagios(&line, delivered, c.controls)
		if err != nil || code != c.code || same != c.code || nagios != c.nagios {
			t.Errorf("codes %d, %d and %d, %v; want %d, %d and %d of\n%s%s", code, same, nagios, err, c.code, c.code, c.nagios, table.String(), line.String())
		}
		if n := strings.Count(table.String(), "✗"); n != c.failed || c.failed > 0 && !strings.Contains(table.String(), "web              ✗ connection refused\n") {
			t.Errorf("%d controls fail in\n%s", n, table.String())
		}
		if said := strings.Contains(table.String(), "cannot tell a fault") && strings.Contains(line.String(), "cannot tell a fault"); said != (c.code != 0) {
			t.Errorf("what it means:\n%s%s", table.String(), line.String())
		}
	}
}

func TestAHopWithoutTLSIsMarked(t *testing.T) {
	var out strings.Builder
	writeHops(&out, Result{Hops: message.ParseHeader([]byte(`Received: from out.mimecast.com by mx.example.org with Microsoft SMTP Server id 15.2.1.1
Received: from smtp.example.net by relay.mimecast.com with ESMTP with STARTTLS id uk-mta-1
`)).Hops()})
	if got := out.String(); !strings.Contains(got, "relay.mimecast.com\n") || !strings.Contains(got, "mx.example.org  (no TLS recorded)\n") {
		t.Error(got)
	}
}

// The page about redirects shows what check prints for a canary that went through a tenant and back.
func TestHopsOfARedirect(t *testing.T) {
	var out strings.Builder
	writeHops(&out, Result{Route: "tenant", Hops: message.ParseHeader([]byte(`Received: from EUR01.outbound.protection.outlook.com by mx.example.org (Postfix) with ESMTPS id 2; Tue, 1 Dec 2026 11:00:43 +0100
Received: from AM1PEPF01.prod.outlook.com (2603:10a6::1) by
 AM9PR01.prod.outlook.com (2603:10a6::2) with Microsoft SMTP Server id 15.20.1; Tue, 1 Dec 2026 10:00:02 +0000
Received: from smtp.example.org (192.0.2.1) by AM1PEPF01.mail.protection.outlook.com (10.1.1.1) via Frontend Transport; Tue, 1 Dec 2026 10:00:01 +0000
Received: by smtp.example.org (Postfix) with ESMTPSA id 1; Tue, 1 Dec 2026 11:00:00 +0100
`)).Hops()})
	if page, err := os.ReadFile("../../docs/providers/redirect.md"); !strings.Contains(string(page), "```"+out.String()+"```") {
		t.Error(out.String(), err)
	}
}
