package view

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/idna"
	"golang.org/x/net/publicsuffix"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// Names has the words by which a person's text can name a customer. Letter case and spacing do not count.
type Names struct {
	longestFirst []string
	owners       map[string][]string // domains, by folded name; a customer's domains may share a title
	spelling     map[string]string   // by folded name
	labels       map[string]string   // by domain: its registered name without the ending
}

// NewNames takes the names of each domain: its own, its title and its addresses.
func NewNames(byDomain map[string][]string) Names {
	n := Names{owners: map[string][]string{}, spelling: map[string]string{}, labels: map[string]string{}}
	add := func(name, domain string) {
		if key := strings.TrimPrefix(fold(name), "the "); key != "" {
			n.owners[key] = append(n.owners[key], domain)
			n.spelling[key] = name
		}
	}

	for _, domain := range slices.Sorted(maps.Keys(byDomain)) {
		if registered, err := publicsuffix.EffectiveTLDPlusOne(domain); err == nil {
			n.labels[domain], _, _ = strings.Cut(registered, ".")
		}
		for _, name := range byDomain[domain] {
			// Domains may share an account, whose address then still names the domain that it is in.
			if _, host, _ := strings.Cut(fold(name), "@"); byDomain[host] != nil {
				continue
			}

			add(name, domain)
			if short := shortenTitle(name); short != name && name != domain && !strings.Contains(name, "@") {
				add(short, domain)
			}
			if readable, err := idna.ToUnicode(name); err == nil && readable != name {
				add(readable, domain)
			}
		}
	}

	n.longestFirst = slices.SortedFunc(maps.Keys(n.owners), func(a, b string) int {
		return cmp.Or(len(b)-len(a), strings.Compare(a, b))
	})
	return n
}

// endOfTitle matches what people leave out of a company's name: a comma or a bracket with all that follows, and its legal
// form.
var endOfTitle = regexp.MustCompile(`(?i)\s*[,;(].*$|(\s+(&|and|co|company|corp|corporation|inc|limited|llc|llp|lp|ltd|plc|pty|` +
	`gmbh|ag|kg|ug|e\.?v|s\.?a|sas|sarl|s\.?r\.?l|s\.?p\.?a|s\.?l|b\.?v|n\.?v|ab|a/?s|aps|oy)\.?)+$`)

// shortenTitle returns a title as people write it in a sentence: "Zebra Dental" for "Zebra Dental, Ltd".
func shortenTitle(title string) string {
	return endOfTitle.ReplaceAllString(endOfTitle.ReplaceAllString(title, ""), "")
}

// FindStrangers returns the names in a text that belong to others than some of its readers, and those readers, in their
// order. Readers are domains. A name within a longer one does not count, so shop.example.com may read of itself although
// example.com is another customer.
func (n Names) FindStrangers(text string, readers []string) (names, strangers []string) {
	text = fold(text)
	isStranger := map[string]bool{}
	for _, key := range n.longestFirst {
		rest := removeWord(text, key)
		if rest == text {
			continue
		}
		text = rest

		others := filter(readers, func(domain string) bool { return !slices.Contains(n.owners[key], domain) })
		if len(others) > 0 {
			names = append(names, n.spelling[key])
		}
		for _, domain := range others {
			isStranger[domain] = true
		}
	}

	slices.Sort(names)
	return names, filter(readers, func(domain string) bool { return isStranger[domain] })
}

// IsOfStranger reports whether a name in the file, such as a provider's, tells the readers of another customer. Such a name
// may be a domain without its ending, or a title with hyphens. It tells nothing new if it is part of a reader's domain.
func (n Names) IsOfStranger(name string, readers []string) bool {
	name = fold(name)
	if name == "" || slices.ContainsFunc(readers, func(domain string) bool { return removeWord(domain, name) != domain }) {
		return false
	}

	spaced := strings.NewReplacer("-", " ", "_", " ").Replace(name)
	return slices.ContainsFunc(n.longestFirst, func(key string) bool {
		isNamed := removeWord(name, key) != name || removeWord(spaced, key) != spaced
		if label := n.labels[key]; label != "" {
			isNamed = isNamed || removeWord(name, label) != name
		}
		return isNamed && !slices.ContainsFunc(readers, func(domain string) bool { return slices.Contains(n.owners[key], domain) })
	})
}

// fold returns a text in one spelling, whichever keyboard or word processor it comes from.
func fold(text string) string {
	text = cases.Fold().String(norm.NFKC.String(text))
	return strings.Join(strings.Fields(typography.Replace(text)), " ")
}

var typography = strings.NewReplacer("’", "'", "‐", "-", "–", "-", "\u00ad", "", "\u200b", "")

// removeWord blanks out each occurrence of a word that is not part of a longer one.
func removeWord(text, word string) string {
	first, _ := utf8.DecodeRuneInString(word)
	last, _ := utf8.DecodeLastRuneInString(word)

	for from := 0; ; {
		i := strings.Index(text[from:], word)
		if i < 0 {
			return text
		}

		start, end := from+i, from+i+len(word)
		before, _ := utf8.DecodeLastRuneInString(text[:start])
		after, _ := utf8.DecodeRuneInString(text[end:])
		if !areOfOneWord(before, first) && !areOfOneWord(last, after) {
			text = text[:start] + "\n" + text[end:]
		}
		from = start + 1
	}
}

// areOfOneWord reports whether two neighbouring characters belong together. Some scripts do not mark where a word ends.
func areOfOneWord(a, b rune) bool {
	isSpelled := func(r rune) bool {
		isUnspaced := unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai)
		return (unicode.IsLetter(r) || unicode.IsDigit(r)) && !isUnspaced
	}
	return isSpelled(a) && isSpelled(b)
}
