package post

import (
	"testing"

	"mailquorum/internal/secret"
)

func TestAnAnswerThatQuotesAPartOfTheURLIsRedacted(t *testing.T) {
	c, err := New(Config{URL: secret.New("https://chat.test/hooks/0123456789abcdefgh?token=ABCDEFGH0123456789%3D")})
	if err != nil {
		t.Fatal(err)
	}

	const want = "no hooks with id <secret> and token <secret>"
	if got := c.redact("no hooks with id 0123456789abcdefgh and token ABCDEFGH0123456789="); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
