package check

import (
	"context"
	"net"
	"strings"
	"testing"

	"mailquorum/probes"
)

// zone answers from records such as "a.test MX": "b.test.". The value "fail" is a failure of the server.
type zone map[string]string

func (z zone) find(key string) ([]string, error) {
	if z[key] == "" || z[key] == "fail" {
		return nil, &net.DNSError{IsNotFound: z[key] == ""}
	}
	return strings.Fields(z[key]), nil
}

func (z zone) LookupHost(_ context.Context, name string) ([]string, error) {
	return z.find(name + " A")
}

func (z zone) LookupMX(_ context.Context, name string) (records []*net.MX, err error) {
	hosts, err := z.find(name + " MX")
	for _, host := range hosts {
		records = append(records, &net.MX{Host: host})
	}
	return records, err
}

func TestInspectName(t *testing.T) {
	const public = "192.0.2.1"
	for _, c := range []struct {
		zone            zone
		record, problem string
	}{
		{zone{"in.test. A": public}, "", ""},
		{zone{"in.test. A": "10.0.0.1 2001:db8::1"}, "", ""},
		{zone{"in.test. A": public, "in.test. MX": "IN.test."}, "leads to this host", ""},
		{zone{"in.test. A": public, "in.test. MX": "mx.test.", "mx.test. A": public}, "leads to this host", ""},
		{zone{"in.test. MX": "mon.test.", "mon.test. A": public}, "leads to this host", ""},
		{zone{"in.test. A": "fail"}, "no clear answer", ""},
		{zone{}, "IN MX 10", "has no address"},
		{zone{"in.test. MX": "in.test."}, "IN MX 10", "has no address"},
		{zone{"mon.test. A": public}, "in.test. IN MX 10 mon.test.", "neither an address nor an MX record"},
		{zone{"in.test. A": "10.0.0.1 127.0.1.1 100.64.0.1 fd00::1"}, "", "only private addresses"},
		{zone{"in.test. A": public, "in.test. MX": "."}, "in.test. IN MX 10 in.test.", "null MX"},
		{zone{"in.test. A": public, "in.test. MX": "gateway.test.", "gateway.test. A": "192.0.2.2"}, "IN MX 10 in.test.", "leads to gateway.test"},
	} {
		n := InspectName(t.Context(), c.zone, "in.test", "mon.test")
		isSound := c.problem == ""
		if !strings.Contains(n.Record, c.record) || (n.Record == "") != (c.record == "") || !strings.Contains(n.Problem, c.problem) || isSound != (n.Problem == "") || isSound != (n.Hint == "") {
			t.Errorf("%v: got %+v, want %q and %q", c.zone, n, c.record, c.problem)
		}
	}
}

func TestAMissingCanaryGetsAdviceOnPort25(t *testing.T) {
	r := Result{Outcome: probes.Lost, Stage: probes.StageTransit}
	if (Name{Host: "in.test"}).Explain(&r); !strings.Contains(r.Hint, "port 25") || !strings.Contains(r.Hint, "cloud") {
		t.Errorf("wrong hint: %s", r.Hint)
	}

	r = Result{Outcome: probes.AuthFailed, Hint: "wrong password"}
	if (Name{Problem: "no address", Hint: "publish one"}).Explain(&r); r.Hint != "wrong password" {
		t.Errorf("the name is blamed for a login: %s", r.Hint)
	}
}
