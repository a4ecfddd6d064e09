// Package plaintext shortens texts, and makes those of others safe to show.
package plaintext

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Shorten returns at most n characters. A text that was cut ends with the mark, which must be shorter than that.
func Shorten(s string, n int, mark string) string {
	if runes := []rune(s); len(runes) > n {
		return string(runes[:n-utf8.RuneCountInString(mark)]) + mark
	}
	return s
}

// ShortenBytes is Shorten for a limit of n bytes. It does not leave a part of a character behind.
func ShortenBytes(s string, n int, mark string) string {
	if len(s) > n {
		return strings.ToValidUTF8(s[:n-len(mark)], "") + mark
	}
	return s
}

// Printable replaces each control code and invisible character with a question mark, except for those to keep.
func Printable(s string, keep ...rune) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) || slices.Contains(keep, r) {
			return r
		}
		return '?'
	}, s)
}
