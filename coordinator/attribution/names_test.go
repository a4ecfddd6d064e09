package attribution

import "testing"

func TestInnerNamesAreToldFromPublicOnes(t *testing.T) {
	for host, want := range map[string]bool{
		"localhost":               true,
		"2002:a05:6a10::1":        true,
		"phl-compute-01.INTERNAL": true,
		"pps.filterd":             true,
		"mx1.corp":                true,
		"mx1.corp.example.com":    false,
		"192.0.2.1":               false,
	} {
		if got := isInnerName(host); got != want {
			t.Errorf("%s: got %v, want %v", host, got, want)
		}
	}
}
