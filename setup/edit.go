package setup

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"

	"mailquorum/internal/typed"
)

// Fields are the fields of a YAML mapping, each as "name: value" on one line.
type Fields []string

// NewFields formats pairs of name and text. It skips empty texts.
func NewFields(pairs ...string) (f Fields) {
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			f = append(f, pair[0]+": "+quoteYAML(pair[1]))
		}
	}
	return f
}

// NewList returns a field whose value is a list of texts. It returns none for an empty list.
func NewList(name string, texts []string) Fields {
	if len(texts) == 0 {
		return nil
	}

	var quoted []string
	for _, text := range texts {
		quoted = append(quoted, quoteYAML(text))
	}
	return Fields{name + ": [" + strings.Join(quoted, ", ") + "]"}
}

// String returns the mapping on one line.
func (f Fields) String() string { return "{" + strings.Join(f, ", ") + "}" }

var plainYAML = regexp.MustCompile(`^[a-z][\w.@:+-]*\w$`)

// quoteYAML quotes s unless YAML reads it as that text anyway.
func quoteYAML(s string) string {
	var read any
	if plainYAML.MatchString(s) && yaml.Unmarshal([]byte(s), &read) == nil && read == s {
		return s
	}
	return strconv.Quote(s)
}

// entry is an account or a domain.
type entry struct {
	name   string
	fields Fields
}

func (e entry) flowStyle() string { return quoteYAML(e.name) + ": " + e.fields.String() }

// blockStyle returns the entry with one line for each field, whose indentation is that much deeper.
func (e entry) blockStyle(indent, deeper string) string {
	return indent + quoteYAML(e.name) + ":\n" + indent + deeper + strings.Join(e.fields, "\n"+indent+deeper)
}

// wrapColumn is how long a line may get through an entry in a flow mapping.
const wrapColumn = 120

// addEntry adds an entry at the end of a section of a valid file, in the style of its neighbour. It only inserts
// text, because a YAML encoder would move comments and lose the layout. It fails unless the result means the
// same as before, with that entry.
func addEntry(file, section string, e entry) (string, error) {
	text, restore := normalize(file)
	var edits []string
	if root, m := findSection(text, section); m != nil {
		edits = appendToMapping(text, m, e)
	} else if root != nil {
		edits = appendToMapping(text, root, entry{section, Fields{e.flowStyle()}})
	}

	for _, edited := range edits {
		if addsOnly(text, edited, section, e) {
			return restore(edited), nil
		}
	}
	return "", fmt.Errorf("its layout leaves no clear place for a new entry. Add this under %s yourself: %s",
		section, e.flowStyle())
}

// normalize returns a file in UTF-8, without a byte order mark and with the line ends of Unix. restore undoes that, except
// that a file in UTF-16 stays in UTF-8.
func normalize(file string) (text string, restore func(string) string) {
	text = string(typed.Text([]byte(file)))
	mark := ""
	if text != file {
		mark = "\ufeff"
	}
	newline := "\n"
	if strings.Contains(text, "\r\n") {
		newline = "\r\n"
	}

	restore = func(edited string) string { return mark + strings.ReplaceAll(edited, "\n", newline) }
	return strings.ReplaceAll(text, "\r\n", "\n"), restore
}

// findSection returns the mappings of a whole file and of one of its sections. Either may be nil.
func findSection(text, name string) (root, section *ast.MappingNode) {
	tree, err := parser.ParseBytes([]byte(text), 0)
	if err != nil {
		return nil, nil
	}

	i := slices.IndexFunc(tree.Docs, func(doc *ast.DocumentNode) bool { return doc.Body != nil })
	root, isMapping := tree.Docs[max(i, 0)].Body.(*ast.MappingNode)
	if !isMapping {
		return nil, nil
	}

	for _, pair := range root.Values {
		if m, isMapping := pair.Value.(*ast.MappingNode); isMapping && pair.Key.GetToken().Value == name {
			return root, m
		}
	}
	return root, nil
}

func appendToMapping(text string, m *ast.MappingNode, e entry) (edits []string) {
	lines := strings.SplitAfter(text, "\n")
	if !m.IsFlowStyle {
		return []string{appendToBlock(lines, m.Values[len(m.Values)-1], e)}
	}

	for _, open := range findBraces(lines, m) {
		edits = append(edits, appendToFlow(text, open, e))
	}
	return edits
}

// findBraces returns the offsets at which a flow mapping may open. The parser's columns are not reliable, so those are
// all the braces of its line.
func findBraces(lines []string, m *ast.MappingNode) (offsets []int) {
	row := m.Start.Position.Line - 1
	offset := len(strings.Join(lines[:row], ""))
	for column, c := range lines[row] {
		if c == '{' {
			offsets = append(offsets, offset+column)
		}
	}
	return offsets
}

func indentOf(line string) string { return line[:len(line)-len(strings.TrimLeft(line, " "))] }

// findBlockEntry returns the indexes of the first line of a block mapping's entry, and of the line after it and after
// the comments that belong to it.
func findBlockEntry(lines []string, pair *ast.MappingValueNode) (start, end int) {
	end = pair.Key.GetToken().Position.Line
	start = end - 1
	for i := end; i < len(lines); i++ {
		content := strings.TrimSpace(lines[i])
		closesFlow := strings.HasPrefix(content, "}") || strings.HasPrefix(content, "]")
		if content != "" && len(indentOf(lines[i])) > len(indentOf(lines[start])) || closesFlow {
			end = i + 1
		} else if content != "" && !strings.HasPrefix(content, "#") {
			break
		}
	}
	return start, end
}

// appendToBlock adds an entry after the last one of a block mapping.
func appendToBlock(lines []string, last *ast.MappingValueNode, e entry) string {
	start, end := findBlockEntry(lines, last)
	indent := indentOf(lines[start])

	added := indent + e.flowStyle()
	if m, isMapping := last.Value.(*ast.MappingNode); isMapping && !m.IsFlowStyle {
		firstField := lines[m.Values[0].Key.GetToken().Position.Line-1]
		added = e.blockStyle(indent, strings.TrimPrefix(indentOf(firstField), indent))
	}

	before := strings.TrimSuffix(strings.Join(lines[:end], ""), "\n")
	return before + "\n" + added + "\n" + strings.Join(lines[end:], "")
}

// appendToFlow adds an entry to the flow mapping whose brace opens at that offset.
func appendToFlow(text string, open int, e entry) string {
	end, closing := scanFlow(text, open)
	comma := ","
	if strings.ContainsRune("{,", rune(text[end-1])) {
		comma = ""
	}

	lineStart := func(offset int) int { return strings.LastIndex(text[:offset], "\n") + 1 }
	isClosedOnItsOwnLine := lineStart(closing) > end
	indent := indentOf(text[lineStart(end):])
	if lineStart(end) <= open {
		indent += "  "
	}

	switch {
	case isClosedOnItsOwnLine:
		return text[:end] + comma + text[end:lineStart(closing)] + indent + e.flowStyle() + "\n" + text[lineStart(closing):]
	case end-lineStart(end)+len(e.flowStyle()) > wrapColumn:
		return text[:end] + comma + "\n" + indent + e.flowStyle() + text[end:]
	case end == open+1:
		return text[:end] + e.flowStyle() + text[end:]
	}
	return text[:end] + comma + " " + e.flowStyle() + text[end:]
}

// flowToken matches a comment, a quoted text, a word or a single sign.
var flowToken = regexp.MustCompile(`#.*|"(?:[^"\\]|\\.)*"|'(?:[^']|'')*'|[^\s{}\[\],:]+|\S`)

// scanFlow returns the offset of the brace that closes a flow mapping, and the end of the last token before it
// that is not a comment.
func scanFlow(text string, open int) (end, closing int) {
	depth := 0
	for _, span := range flowToken.FindAllStringIndex(text[open:], -1) {
		switch text[open+span[0]] {
		case '#':
			continue
		case '{':
			depth++
		case '}':
			depth--
		}

		if depth == 0 {
			return end, open + span[0]
		}
		end = open + span[1]
	}
	return end, len(text)
}

// addsOnly reports whether a text means the same as an earlier one, but for a new entry.
func addsOnly(before, after, section string, e entry) bool {
	var want, got, added map[string]any
	for into, text := range map[*map[string]any]string{&want: before, &got: after, &added: e.flowStyle()} {
		if yaml.Unmarshal([]byte(text), into) != nil {
			return false
		}
	}

	entries, _ := want[section].(map[string]any)
	for name, value := range entries {
		added[name] = value
	}
	want[section] = added
	return len(added) == len(entries)+1 && reflect.DeepEqual(want, got)
}
