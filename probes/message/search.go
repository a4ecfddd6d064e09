package message

import (
	"encoding/base64"
	"slices"

	"mailquorum/probes"
)

// This file searches a mail for a tag of ours without parsing it. Anybody can send us mail, so all that
// it does is linear, and it uses no regular expression.

const (
	// maxCandidates limits the distinct tags whose MAC is checked in one mail.
	maxCandidates = 500

	// maxEncodings is how many layers of encoding may hide a tag: that of a bounce's part, and that of the
	// returned mail in it.
	maxEncodings = 2
)

// SearchTags reports whether the first MaxTextSize bytes of a mail hold a tag that one of the keys has
// made. The tag may be anywhere, and encoded in base64, quoted-printable or xtext. If there is none,
// SearchTags returns up to 8 tags of other agents or forgers.
func SearchTags(mail []byte, keys []probes.Key) (foreign []string, isOurs bool) {
	s := tagSearch{keys: keys, checked: map[string]bool{}}
	if s.search(mail[:min(len(mail), MaxTextSize)], maxEncodings) {
		return nil, true
	}
	return s.foreign, false
}

// tagSearch holds the state of SearchTags.
type tagSearch struct {
	keys    []probes.Key
	checked map[string]bool
	foreign []string
}

// search reports whether text has a tag of ours, under at most that many layers of encoding.
func (s *tagSearch) search(text []byte, encodings int) bool {
	for tag := range probes.EachTag(decodeEscapes(xtext, text)) { // which leaves a plain tag as it is
		if len(s.checked) == maxCandidates {
			return false
		}
		if !s.checked[string(tag)] && s.verify(string(tag)) {
			return true
		}
	}
	if encodings == 0 {
		return false
	}

	if plain := decodeEscapes(quotedPrintable, text); len(plain) < len(text) && s.search(plain, encodings-1) {
		return true
	}
	return s.search(decodeBase64Lines(text), encodings-1)
}

func (s *tagSearch) verify(tag string) bool {
	s.checked[tag] = true
	s.foreign = probes.AppendTags(s.foreign, []string{tag}, probes.MaxTags)
	return slices.ContainsFunc(s.keys, func(k probes.Key) bool {
		_, ok := k.Verify(tag)
		return ok
	})
}

// decodeBase64Lines decodes each run of lines that may be base64, and drops all other lines.
func decodeBase64Lines(text []byte) (out []byte) {
	var run []byte
	hasFullLine := false
	flush := func() {
		if len(run) >= probes.IDChars { // a shorter one cannot hold a tag
			out, _ = base64.StdEncoding.AppendDecode(out, run[:len(run)/4*4]) // keeps the valid start
			out = append(out, '\n')
		}
		run = run[:0]
		hasFullLine = false
	}

	for line, rest := cutLine(text); len(line) > 0; line, rest = cutLine(rest) {
		if !isBase64(line) {
			flush()
			continue
		}
		if len(line) >= minBase64Line && !hasFullLine { // the lines before it were single words
			flush()
			hasFullLine = true
		}
		run = append(run, line...)
		if line[len(line)-1] == '=' && len(run)%4 == 0 {
			flush()
		}
	}
	flush()
	return out
}

// cutLine returns the first line that is not blank, without the white space around it. It is several
// times as fast as bytes.Lines on short lines.
func cutLine(text []byte) (line, rest []byte) {
	start := 0
	for start < len(text) && text[start] <= ' ' {
		start++
	}
	end := start
	for end < len(text) && text[end] != '\n' {
		end++
	}

	rest = text[end:]
	for end > start && text[end-1] <= ' ' {
		end--
	}
	return text[start:end], rest
}

// isBase64 reports whether a line has only the characters of base64.
func isBase64(line []byte) bool {
	for _, c := range line {
		if !base64Chars[c] {
			return false
		}
	}
	return true
}

var base64Chars = newByteSet("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=")

func newByteSet(members string) (set [256]bool) {
	for _, c := range []byte(members) {
		set[c] = true
	}
	return set
}
