//go:build !race

package scenario

import (
	"fmt"
	"testing"
)

// Neither a message whose bounce is still under way nor a loss of the network shows that the monitor can test again. The
// second group of stories has the opposites, in which nobody may be woken for that, or the alert must end.
func TestOnlyMailThatArrivesIsGoodNews(t *testing.T) {
	refusePassword := func(span string) string {
		return fmt.Sprintf("%s all:~to-outside-1 unreadable auth\n%[1]s all:~from-outside-1 fail auth 535 5.7.8\n", span)
	}

	for name, story := range map[string]string{
		"slow bounces alert": "+0m-+60m all:outbound bounce 550 5.1.8 after 15s\nuntil +80m\n" +
			"expect opened blind by +17m\nexpect 1 alerts\nexpect closed blind from +60m to +70m",
		"slow bounces resolve no ticket": "+0m-+60m all:outbound bounce 550 5.1.8 after 60s\nuntil +80m\n" +
			"expect 1 opened account\nexpect closed account from +60m to +70m",
		"a loss of the network resolves nothing": refusePassword("+0m-+60m") + "+30m-+31m30s a offline\nuntil +80m\n" +
			"expect 1 opened blind\nexpect no closed blind before +60m\nexpect closed blind by +75m",

		"bounces that end in time wake nobody": "+0m-+7m all:outbound bounce 550 5.1.8 after 15s\n" +
			"+20m-+27m all:outbound bounce 550 5.1.8 after 15s\nuntil +50m\nexpect no alert",
		"mail that is held after the bounces is an outage": "+0m-+7m all:outbound bounce 550 5.1.8 after 15s\n" +
			"+7m-+30m all:outbound hold\nuntil +60m\nexpect no opened blind\nexpect 1 alerts",
		"a loss of the network wakes nobody": "+10m-+11m30s a offline\n+30m-+45m a offline\nuntil +70m\nexpect no alert",
		"nobody is woken just when the network is back": refusePassword("+0m-+26m") + "+6m-+25m a offline\nuntil +50m\n" +
			"expect no alert\nexpect 1 closed account",
		"hiccups of the outside mailbox do not add up": "for 30m\n+5m-+28m all:outbound hold\n" +
			"+2m-+40m all:~to-outside-1 unreadable connect cycle 60s 4m\nuntil +60m\nexpect no opened blind",
		"a repaired password resolves both": refusePassword("+0m-+30m") + "until +50m\n" +
			"expect closed blind from +30m to +41m\nexpect closed account from +30m to +41m",
	} {
		s, err := Parse(name, "regions a\noutside 1\nworked\ncontent off\nage 30m\n"+story)
		if err != nil {
			t.Fatal(err)
		}
		for seed := uint64(1); seed <= 4; seed++ {
			if err := s.Vary(seed).Run().Err(); err != nil {
				t.Errorf("seed %d: %.200v", seed, err)
			}
		}
	}
}

// The provider blocks the accounts of all domains at once, but each domain shows that only at its turn.
func TestAccountsThatAreBlockedTogetherWakeOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make stories runs it")
	}
	s, err := Parse(t.Name(), "regions a\noutside 1\ndomains 20\nworked\ncontent off\nuntil +3h\n"+
		"+0m-+2h all:outbound bounce 550 5.1.8\nexpect 1 alerts\nexpect closed blind from +2h to +140m")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Vary(1).Run().Err(); err != nil {
		t.Errorf("%.600v", err)
	}
}

// Bounces that take longer than the alert, or even than the deadline, take the outage back once and for all. Mail that
// is held after them is an outage again.
func TestAnOutageIsTakenBackOnlyForOurOwnBounces(t *testing.T) {
	stories := map[string]string{
		"held afterwards": "+0m-+20m all:outbound bounce 550 5.1.8 after 6m\n+20m all:outbound hold\nuntil +45m\nexpect 3 alerts",
	}
	for _, after := range []string{"4m", "5m", "8m"} {
		stories[after] = "+0m all:outbound bounce 550 5.1.8 after " + after + "\nuntil +40m\n" +
			"expect 1 opened blind\nexpect opened blind by +14m\nexpect 2 alerts"
	}

	for name, story := range stories {
		s, err := Parse(name, "regions a\noutside 1\nworked\ncontent off\nage 30m\n"+story)
		if err != nil {
			t.Fatal(err)
		}
		for seed := uint64(1); seed <= 2; seed++ {
			if err := s.Vary(seed).Run().Err(); err != nil {
				t.Errorf("%s, seed %d: %.600v", name, seed, err)
			}
		}
	}
}
