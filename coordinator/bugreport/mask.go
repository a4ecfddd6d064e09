package bugreport

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/publicsuffix"

	"mailquorum/internal/providers"
)

// masker replaces names by numbered placeholders, such as host-3. A name keeps its placeholder throughout a report.
type masker struct {
	placeholders map[string]string // by the name in lower case
	counts       map[string]int    // by kind
	beginnings   map[string]bool   // of the names, because a long reply may be cut off in the middle of one
}

func newMasker() *masker {
	return &masker{placeholders: map[string]string{}, counts: map[string]int{}, beginnings: map[string]bool{}}
}

// ordinaryWords identify nobody, and stay even if something has one as its name. Otherwise an account
// named relay would make "Relay access denied" unreadable.
var ordinaryWords = strings.Fields(
	`a account alerts bounces email gateway imap in inbound inbox inside internal junk localhost
	mail mailbox mailquorum monitor mx on-call out outbound outside pager regions relay sender sent server smtp spam tenant test the tickets unknown`)

// name returns the placeholder of a name. From then on, text finds that name too. kind is the word before the number.
func (m *masker) name(kind, name string) string {
	key := strings.ToLower(strings.TrimSuffix(name, "."))
	if placeholder, isKnown := m.placeholders[key]; isKnown {
		return placeholder
	}

	domain := providers.KnownDomain(key)
	if key == "" || key == domain || providers.IsKnownName(key) || slices.Contains(ordinaryWords, key) {
		return name
	}
	if net.ParseIP(strings.Trim(key, "[]")) != nil {
		kind = "ip"
	}

	m.counts[kind]++
	placeholder := fmt.Sprintf("%s-%d", kind, m.counts[kind])
	if at := strings.LastIndex(key, "@"); kind == "address" && at >= 0 {
		placeholder += "@" + m.name("domain", key[at+1:])
	} else if domain != "" {
		placeholder += "." + domain
	} else if parent, err := publicsuffix.EffectiveTLDPlusOne(key); kind == "host" && err == nil && parent != key {
		placeholder += "." + m.name("domain", parent) // shows which hosts belong together
	}

	for end := 4; end < len(key) && unicode.IsLetter(rune(key[end-1])) && kind != "message" && kind != "id"; end++ {
		m.beginnings[key[:end]] = true
	}

	m.placeholders[key] = placeholder
	return placeholder
}

// ownName is name for something of the operator's, of which a server may also quote a part: the user
// in an address, a host without its domain, or the company in a domain. It keeps the port of a server.
func (m *masker) ownName(kind, name string) string {
	if host, port, err := net.SplitHostPort(name); err == nil && kind == "host" &&
		!strings.ContainsFunc(port, unicode.IsLetter) {
		return m.ownName(kind, host) + ":" + port
	}

	host := strings.ToLower(name)
	if user, domain, isAddress := strings.Cut(host, "@"); isAddress {
		user, _, _ = strings.Cut(user, "+")
		m.name("user", user)
		kind, host = "address", domain
	}

	registered, err := publicsuffix.EffectiveTLDPlusOne(host) // fails for an IP address or a single word
	if known := providers.KnownDomain(host); err == nil && (known == "" || known == "onmicrosoft.com") {
		for _, part := range []string{host, registered} {
			label, _, _ := strings.Cut(part, ".")
			m.name("name", label)
		}
	}
	return m.name(kind, name)
}

// shapes recognize the names that only a server knows. Of two matches the longer one wins, and else the first.
var shapes = []struct {
	kind    string // "": the match stays
	pattern *regexp.Regexp
	accepts func(string) bool // nil: every match
}{
	// Reply codes, dates, times, durations, the words of protocols, and Microsoft's error codes.
	{
		"", regexp.MustCompile(
			`^((\d{3}-)?[245]\.\d{1,3}\.\d{1,3}|\d{4}-\d\d-\d\d(T[\d:.]+Z)?|(\d{1,3}(\.\d+)?(h|ms|m|s))+)\b`), nil,
	},
	{"", regexp.MustCompile(`^(TLSv?1[._]\d|XOAUTH2|SMTPUTF8|UTF8[A-Z]+|8BITMIME|RFC\d{3,4}|AADSTS\d+)\b`), nil},
	{"", regexp.MustCompile(`^(RESOLVER|STOREDRV|QUEUE|ROUTING|TRANSPORT)(\.[A-Z]\w+)?\.[A-Z][a-z]\w+`), nil},

	{"url", regexp.MustCompile(`^(\pL+://|[\w.-]+\.\pL{2,}(:\d+)?[/?]\pL)[^\s<>"]*`), nil},
	{"address", regexp.MustCompile(`^("[^"]*"|[\pL\d][^\s<>()\[\],;:"@]*)@([\pL\w\\.-]*[\pL\d])?`), nil},
	// Its @ is encoded.
	{"address", regexp.MustCompile(`(?i)^[\pL\d][\pL\w.+=-]*(%40|=40|&#64;|&#x40;|=)[\pL\w.-]+\.\pL{2,}`), nil},
	// A part of a directory's name.
	{"name", regexp.MustCompile(`(?i)^(cn|ou|dc|o)=[^,/;>)\]]+`), nil},
	// A display name with its address.
	{"name", regexp.MustCompile(`^"[^"]*" ?<[^<>]*>`), nil},
	// It was shortened, or is not ASCII.
	{"name", regexp.MustCompile(`^[^\s…]*(…|\\x[89a-f])\S*`), nil},
	// DOMAIN\user.
	{"user", regexp.MustCompile(`^[\pL\w-]+\\+[\pL\w.-]+`), nil},
	{"ip", regexp.MustCompile(`^\d{1,3}(\.\d{1,3}){3}`), nil},
	{
		"ip", regexp.MustCompile(
			`(?i)^(([\da-f]{1,4}:){3,}[\da-f:]*[\da-f]|([\da-f]{1,4}:)*[\da-f]{0,4}::([\da-f:]*[\da-f])?)(\.\d+)*`), nil,
	},
	{"host", regexp.MustCompile(`^[\pL\d][\pL\w.-]*\.\pL[\pL\w-]+`), nil},
	{"id", regexp.MustCompile(`^[\pL\d][\pL\w+.-]{4,}[\pL\d]`), func(s string) bool {
		return strings.ContainsFunc(s, unicode.IsDigit)
	}},
}

// labelledName matches a name that only the word before it gives away.
var labelledName = regexp.MustCompile(`(?i)(?:queued as |\bid: ?|(?:id|user|username|hostname)=)<?([\pL\w.@-]{4,})`)

// unescape turns the escaped white space of a reply into spaces, so that it does not join two words. It also turns
// all of Unicode's quotation marks into the two plain ones. Replies have them escaped, and errors may have them as they
// are.
var unescape = func() *strings.Replacer {
	pairs := []string{`\x0d`, "", `\x0a`, " ", `\x09`, " ", `\"`, `"`, "`", `'`}
	for _, marks := range unicode.Quotation_Mark.R16 {
		for mark := rune(marks.Lo); mark <= rune(marks.Hi); mark += rune(marks.Stride) {
			plain := `"`
			if strings.ContainsRune("'‘’‚‛＇", mark) {
				plain = `'`
			}

			escaped := ""
			for _, b := range []byte(string(mark)) {
				escaped += fmt.Sprintf(`\x%02x`, b)
			}
			pairs = append(pairs, string(mark), plain, escaped, plain)
		}
	}
	return strings.NewReplacer(pairs...)
}()

// text replaces the names in free text: those that have a placeholder already, whatever has the shape of one, and
// whatever stands in quotation marks.
func (m *masker) text(text string) string {
	text = unescape.Replace(text)
	for _, match := range labelledName.FindAllStringSubmatch(text, -1) {
		m.name("id", match[1])
	}

	var out strings.Builder
	for at := 0; at < len(text); {
		kind, length := m.matchStart(text[at:])
		switch {
		case kind != "":
			out.WriteString(m.name(kind, text[at:at+length]))
		case opensQuotation(text, at):
			quoted := cutQuotation(text, at)
			out.WriteString(text[at:at+1] + m.quotedName(quoted))
			length = 1 + len(quoted)
			if at+length < len(text) { // the closing mark
				out.WriteByte(text[at])
				length++
			}
		default:
			out.WriteString(text[at : at+length])
		}
		at += length
	}
	return out.String()
}

// quotedName returns the placeholder for what stands in quotation marks.
func (m *masker) quotedName(quoted string) string {
	if quoted == "" {
		return ""
	}
	if kind, length := m.matchStart(quoted); kind != "" && length == len(quoted) {
		return m.name(kind, quoted)
	}
	return m.name("name", quoted)
}

// opensQuotation reports whether a text has an opening quotation mark at that index. The marks in can't and in
// 3.5" are none.
func opensQuotation(text string, at int) bool {
	before, _ := utf8.DecodeLastRuneInString(text[:at])
	after, _ := utf8.DecodeRuneInString(text[at+1:])
	switch text[at] {
	case '"':
		return !isOfWord(before) || isOfWord(after)
	case '\'':
		return !isOfWord(before)
	}
	return false
}

// cutQuotation returns what follows the quotation mark at that index, up to the closing one. If a reply was cut off
// before that, it returns all the rest. A name may have marks of its own, as in 'Smiths' Hotel', so a mark closes
// only if it is the last before the next quotation.
func cutQuotation(text string, open int) string {
	end := len(text)
	for at := open + 1; at < len(text); at++ {
		after, _ := utf8.DecodeRuneInString(text[at+1:])
		switch {
		case text[at] != text[open]:
		case !isOfWord(after):
			end = at
		case end < at && opensQuotation(text, at):
			return text[open+1 : end]
		}
	}
	return text[open+1 : end]
}

// matchStart returns the kind of the name with which a text begins, and its length in bytes. If there is no
// name, it returns no kind, and the length of at least one word or character that can stay.
func (m *masker) matchStart(text string) (kind string, length int) {
	const longestName = 320 // bytes, as an address
	if text[0] == ' ' {
		return "", 1
	}

	_, length = utf8.DecodeRuneInString(text)
	length = max(length, len(text)-len(strings.TrimLeftFunc(text, isOfWord)))
	isLastWord := length == len(text) || text[length] == '.'
	if isLastWord && m.beginnings[strings.ToLower(text[:length])] {
		kind = "name"
	}

	for end, r := range text[:min(len(text), longestName)] + " " {
		// More likely a reply code than an ID.
		isSmallNumber := end <= 3 && !strings.ContainsFunc(text[:end], unicode.IsLetter)
		if !isOfWord(r) && !isSmallNumber && m.placeholders[strings.ToLower(text[:end])] != "" {
			kind, length = "name", end
		}
	}

	if rest := strings.TrimLeftFunc(text, unicode.IsLetter); rest == "" || rest[0] == ' ' {
		return kind, length // a plain word has none of the shapes, which are slow to try
	}

	isMatched := kind != ""
	for _, shape := range shapes {
		match := shape.pattern.FindString(text)
		isBetter := len(match) > length || len(match) == length && !isMatched
		if isBetter && (shape.accepts == nil || shape.accepts(match)) {
			kind, length, isMatched = shape.kind, len(match), true
		}
	}
	return kind, length
}

func isOfWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
