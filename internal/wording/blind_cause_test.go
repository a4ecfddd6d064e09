package wording

import "testing"

func TestOnlyBouncesInTheSameWordsHaveOneCause(t *testing.T) {
	bounce := func(reply string) AccountRefusal { return AccountRefusal{IsBounce: true, Reply: reply} }
	first := bounce("550 5.7.1 <a@one.test>: Rejected as spam. 4Xk2p - gsmtp")
	for _, c := range []struct {
		other  AccountRefusal
		isSame bool
	}{
		{bounce("550 5.7.1 <b@two.test>: Rejected as spam. qZtRw - gsmtp"), true},
		{bounce("550 5.7.1 <b@two.test>: Client host blocked"), false},
		{AccountRefusal{IsLogin: true, Reply: "535 5.7.8 Wrong password"}, false},
	} {
		if got := first.Cause() == c.other.Cause(); got != c.isSame {
			t.Errorf("%q has the same cause: %t, want %t", c.other.Reply, got, c.isSame)
		}
	}
}
