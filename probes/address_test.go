package probes

import "testing"

func TestValidHello(t *testing.T) {
	for s, want := range map[string]bool{
		"eu-west.canary.test": true,
		"[192.0.2.1]":         true,
		"[IPv6:2001:db8::1]":  true,
		"[2001:db8::1]":       false,
		"[IPv6:192.0.2.1]":    false,
		"[IPv6:fe80::1%eth0]": false,
		"[mail.test]":         false,
		"[192.0.2.1":          false,
		"2001:db8::1":         false,
		"my_host.test":        false,
		"":                    false,
	} {
		if got := ValidHello(s); got != want {
			t.Errorf("%q: %v", s, got)
		}
	}
}
