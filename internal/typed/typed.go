// Package typed reads values as people type them. The file, the flags, the wizard and the forms all ask here, so that a
// value means the same everywhere. What could mean two things is refused, with an error that names the cause. No error
// repeats the value, since it may be a secret in the wrong place.
package typed

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Text returns the content of a file in UTF-8, without a byte order mark. Such a mark may say that it is in UTF-16, as
// PowerShell writes it. Other content stays as it is.
func Text(content []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), content) // it replaces what it cannot decode
	return text
}

// IsUnmarkedUTF16 reports whether a text that begins in ASCII looks like UTF-16 without a byte order mark. That only
// serves to name the cause of an error.
func IsUnmarkedUTF16(s string) bool {
	return len(s) >= 4 && (s[0] == 0 && s[2] == 0) != (s[1] == 0 && s[3] == 0)
}

// Keyword returns the choice that a text names, in any letter case.
func Keyword[T ~string](s string, choices ...T) (T, bool) {
	for _, choice := range choices {
		if strings.EqualFold(strings.TrimSpace(s), string(choice)) {
			return choice, true
		}
	}
	return "", false
}

// Bool reads true or false, yes or no, and on or off.
func Bool(s string) (value, ok bool) {
	_, isTrue := Keyword(s, "true", "yes", "on")
	_, isFalse := Keyword(s, "false", "no", "off")
	return isTrue, isTrue || isFalse
}

// Name returns a domain as the DNS has it: in ASCII and lower case, without a final dot. The names of services and
// providers are written in the same way. It does not check that the result is a valid name.
func Name(s string) string {
	return strings.ToLower(strings.TrimSuffix(Host(strings.TrimSpace(s)), "."))
}

// Host converts the name of a host, or the domain of a mail address, to ASCII. It keeps a port, and returns a text that
// is in ASCII already as it is.
func Host(s string) string {
	start := strings.LastIndex(s, "@") + 1
	name, port, hasPort := strings.Cut(s[start:], ":")
	ascii, err := idna.Lookup.ToASCII(name)
	if err != nil || utf8.RuneCountInString(name) == len(name) {
		return s
	}
	if hasPort {
		ascii += ":" + port
	}
	return s[:start] + ascii
}

var percentage = regexp.MustCompile(`^(\d{1,3})(?:[.,](\d+))?[\s\pZ]*%?$`)

// Percent reads a percentage from 0 to 100, such as 99.9, 99.9% or 99,9 %.
func Percent(s string) (float64, error) {
	m := percentage.FindStringSubmatch(strings.TrimSpace(s))
	if m != nil {
		if p, _ := strconv.ParseFloat(m[1]+"."+m[2], 64); p <= 100 {
			return p, nil
		}
	}
	return 0, errors.New("expected a percentage from 0 to 100, such as 99.9")
}
