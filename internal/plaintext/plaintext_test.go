package plaintext

import "testing"

func TestTexts(t *testing.T) {
	for _, c := range [][2]string{
		{Shorten("Zürich", 6, "…"), "Zürich"},
		{Shorten("Zürich", 5, "…"), "Züri…"},
		{Shorten("Zürich", 5, "..."), "Zü..."},
		{ShortenBytes("Zürich", 7, "…"), "Zürich"},
		{ShortenBytes("Zürich", 6, "…"), "Zü…"},
		{ShortenBytes("Zürich", 5, "…"), "Z…"},
		{Printable("Zü\x1b[2J\u202e\n"), "Zü?[2J??"},
		{Printable("a\r\nb", '\n'), "a?\nb"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}
