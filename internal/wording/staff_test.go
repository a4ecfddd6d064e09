package wording

import "testing"

func TestACustomerReadsNoAdviceForTheStaff(t *testing.T) {
	n := Notification{
		Title:   "Mail lands in junk: example.com",
		Summary: "example.com: mail lands in junk. Check SPF, DKIM and DMARC with `mailquorum check`. It began at 09:00 UTC.",
		Details: []string{
			"mx.example.com replies 550 5.7.1 (see example.com). The status page has 2 more.",
			"For a support case, run `mailquorum report incident delivery/acme/1`. It has the times.",
			"Run `dig MX example.com`, and look at the last change of the zone. Call Acme first.",
		},
	}
	want := Notification{
		Title:   n.Title,
		Summary: "example.com: mail lands in junk. It began at 09:00 UTC.",
		Details: []string{"mx.example.com replies 550 5.7.1 (see example.com).", n.Details[2]},
	}
	if got := n.WithoutStaffAdvice(); got.String() != want.String() {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
