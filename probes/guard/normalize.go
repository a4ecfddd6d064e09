package guard

import (
	"bytes"
	"slices"
	"strconv"
	"time"
	"unicode"
)

// normalizeResponse rewrites a complete response so that go-imap can parse it, and returns nil
// for a response that we do not use. go-imap closes the connection on any unknown response or
// harmless syntax error, and real servers send many. An unparsable response stays unchanged.
func normalizeResponse(response []byte) []byte {
	line := reader{rest: response}
	tag := line.atom()
	if bytes.HasPrefix(response, []byte("+")) || !line.space() {
		return response
	}

	name := line.atom()
	number := ""
	isNumbered := string(tag) == "*" && len(name) > 0 && isDigit(name[0])
	if isNumbered && line.space() {
		number = string(name) + " "
		name = line.atom()
	}

	kind := string(bytes.ToUpper(name))
	head := string(tag) + " " + number + kind
	switch {
	case slices.Contains([]string{"OK", "NO", "BAD", "BYE", "PREAUTH"}, kind):
		return line.normalizeStatus(head, kind == "OK" || kind == "PREAUTH")
	case string(tag) != "*":
	case kind == "FETCH":
		return line.normalizeFetch(head)
	case slices.Contains([]string{"CAPABILITY", "EXISTS", "EXPUNGE", "LIST", "QUOTA", "QUOTAROOT", "STATUS"}, kind):
		values, ok := line.values()
		if !ok {
			break
		}
		if kind == "QUOTA" && len(values) == 1 { // Courier omits an empty list
			values = append(values, []byte("()"))
		}
		return slices.Concat([]byte(head), prefixWithSpace(values), crlf)
	default:
		return nil
	}
	return response
}

var crlf = []byte("\r\n")

// prefixWithSpace returns the values, each with a space before it.
func prefixWithSpace(values [][]byte) (out []byte) {
	for _, v := range values {
		out = append(append(out, ' '), v...)
	}
	return out
}

// reader reads structured data (RFC 9051 section 9) from a whole response that was checked
// by lines.
type reader struct {
	rest  []byte
	depth int // of the open lists
}

// maxDepth limits nested lists, because each level copies its content. The answers that we ask for have three.
const maxDepth = 16

// space skips spaces, and reports whether there were any.
func (r *reader) space() bool {
	had := len(r.rest)
	r.rest = bytes.TrimLeft(r.rest, " ")
	return len(r.rest) < had
}

func (r *reader) take(n int) (taken []byte) {
	taken = r.rest[:n]
	r.rest = r.rest[n:]
	return taken
}

// atom reads up to the next space, parenthesis or line end. It includes text in brackets,
// as in BODY[HEADER.FIELDS (SUBJECT)].
func (r *reader) atom() []byte {
	inside := false
	for i, c := range r.rest {
		switch {
		case c == '[':
			inside = true
		case c == ']':
			inside = false
		case c == cr, c == lf, !inside && slices.Contains([]byte(` ()"`), c):
			return r.take(i)
		}
	}
	return r.take(len(r.rest))
}

// value reads one value: a string, a literal, an atom, or a list without needless spaces.
func (r *reader) value() (v []byte, ok bool) {
	if len(r.rest) == 0 {
		return nil, false
	}

	switch r.rest[0] {
	case '"':
		for i := 1; i < len(r.rest); i++ {
			switch r.rest[i] {
			case '\\':
				i++
			case '"':
				return r.take(i + 1), true
			}
		}
		return nil, false
	case '{':
		end := bytes.IndexByte(r.rest, '\n') + 1
		size, err := strconv.Atoi(string(bytes.TrimRight(r.rest[1:max(1, end)], "} \r\n")))
		if err != nil || end+size > len(r.rest) {
			return nil, false
		}
		return r.take(end + size), true
	case '(':
		if r.depth == maxDepth {
			return nil, false
		}
		r.take(1)
		r.depth++
		values, ok := r.values()
		r.depth--
		if !ok || !bytes.HasPrefix(r.rest, []byte(")")) {
			return nil, false
		}
		r.take(1)
		return slices.Concat([]byte("("), bytes.TrimPrefix(prefixWithSpace(values), []byte(" ")), []byte(")")), true
	}
	v = r.atom()
	return v, len(v) > 0
}

// values reads values up to a closing parenthesis or the line's end.
func (r *reader) values() (all [][]byte, ok bool) {
	for {
		r.space()
		if len(r.rest) == 0 || bytes.IndexByte([]byte(")\r\n"), r.rest[0]) >= 0 {
			return all, true
		}
		v, ok := r.value()
		if !ok {
			return nil, false
		}
		all = append(all, v)
	}
}

// normalizeFetch keeps the items of a FETCH response that we request. It puts UID first,
// because go-imap drops a response whose UID follows a literal.
func (r *reader) normalizeFetch(head string) []byte {
	r.space()
	if !bytes.HasPrefix(r.rest, []byte("(")) {
		return slices.Concat([]byte(head+" "), r.rest)
	}

	whole := r.rest
	r.take(1)
	var uid, others [][]byte
	for {
		r.space()
		if bytes.HasPrefix(r.rest, []byte(")")) {
			break
		}

		name := bytes.ToUpper(r.atom())
		r.space()
		v, ok := r.value()
		if !ok || len(name) == 0 {
			return slices.Concat([]byte(head+" "), whole)
		}

		switch {
		case string(name) == "UID" && isNumber(v, 32):
			uid = [][]byte{name, v}
		case string(name) == "RFC822.SIZE" && isNumber(v, 63),
			string(name) == "INTERNALDATE" && isDate(v),
			bytes.HasPrefix(name, []byte("BODY[")):
			others = append(others, name, v)
		}
	}

	if uid == nil {
		return nil // unsolicited: we always request the UID
	}
	return slices.Concat([]byte(head+" ("), prefixWithSpace(append(uid, others...))[1:], []byte(")\r\n"))
}

func isNumber(v []byte, bits int) bool {
	_, err := strconv.ParseUint(string(v), 10, bits)
	return err == nil
}

// isDate reports whether go-imap can parse v as a date. Domino sends "00-Jan-0000 00:00:00
// +0000" for an unknown one.
func isDate(v []byte) bool {
	_, err := time.Parse(`"_2-Jan-2006 15:04:05 -0700"`, string(v))
	return err == nil
}

// codesWithArguments are the response codes whose arguments go-imap parses.
var codesWithArguments = []string{
	"APPENDUID", "CAPABILITY", "COPYUID", "HIGHESTMODSEQ", "PERMANENTFLAGS", "UIDNEXT", "UIDVALIDITY",
}

// normalizeStatus keeps the response codes that we use. In a failure it also keeps the name
// of any other code, such as Exchange's [Error="..."].
func (r *reader) normalizeStatus(head string, success bool) []byte {
	text := bytes.TrimPrefix(r.rest, []byte(" "))
	if end := bytes.IndexByte(text, ']'); bytes.HasPrefix(text, []byte("[")) && end > 0 {
		words := bytes.Fields(text[1:end])
		text = bytes.TrimLeft(text[end+1:], " ")

		kind := codeName(words)
		isCapabilities := kind == "CAPABILITY" && !bytes.ContainsAny(bytes.Join(words, nil), "()")
		isUIDCode := kind == "UIDNEXT" || kind == "UIDVALIDITY"
		switch {
		case isCapabilities, isUIDCode && len(words) == 2 && isNumber(words[1], 32):
			head += " [" + kind + string(prefixWithSpace(words[1:])) + "]"
		case !success && kind != "" && !slices.Contains(codesWithArguments, kind):
			head += " [" + kind + "]"
		case bytes.HasPrefix(text, []byte("[")): // keep go-imap from parsing the text as a code
			head += " "
		}
	}

	if len(bytes.TrimRight(text, "\r\n")) == 0 {
		return slices.Concat([]byte(head), crlf)
	}
	return slices.Concat([]byte(head+" "), text)
}

// codeName returns the letters with which a response code begins, in upper case.
func codeName(words [][]byte) string {
	if len(words) == 0 {
		return ""
	}

	name := words[0]
	endsName := func(c rune) bool { return c != '-' && (c > unicode.MaxASCII || !unicode.IsLetter(c)) }
	if end := bytes.IndexFunc(name, endsName); end >= 0 {
		name = name[:end]
	}
	return string(bytes.ToUpper(name))
}
