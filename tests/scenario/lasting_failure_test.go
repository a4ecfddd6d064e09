//go:build !race

package scenario

import "testing"

// One region of three fails for an hour. That is no outage, but somebody must hear of it.
func TestOneRegionsLastingFailureIsATicket(t *testing.T) {
	s, err := Parse("one-region", `regions eu@aws us@gcp ap@azure
route
begin 09:30
10:00-11:00 eu fail connect after 10s
until 11:30
expect 1 opened regional
expect opened regional within 15m of 10:00
expect vote eu down at 10:50
expect no alert
`)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Run().Err(); err != nil {
		t.Error(err)
	}
}
