package setup

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"

	"mailquorum/internal/config"
	"mailquorum/internal/typed"
)

// Removal says what RemoveDomain has done.
type Removal struct {
	Before, After *config.File
	Accounts      []string // that it has removed with the domain, sorted
}

// RemoveDomain deletes a domain from the host's file, together with the accounts of its mailboxes that nothing else
// uses. It keeps the file's comments and layout, and neither reads nor deletes a secret. If the file has no such
// domain, it changes nothing, and After is Before. After an error, nothing has been written.
func (h Host) RemoveDomain(name string) (Removal, error) {
	s, err := EditFile(h)
	if err != nil {
		return Removal{}, err
	}
	before, err := h.parse(s.original)
	if err != nil || before.Domains[name] == nil {
		return Removal{Before: before, After: before}, err
	}
	if len(before.Domains)+len(before.Routes) == 1 {
		return Removal{}, fmt.Errorf("%s is the only domain in %s, and a monitor needs one. Add another first, "+
			"or remove the whole monitor: see /usr/share/doc/mailquorum/how-to.md", name, h.File)
	}

	r := Removal{Before: before}
	text, err := removeEntry(s.original, "domains", findSpelling(s.original, name))
	if err == nil {
		r.After, err = h.parse(text)
	}
	if err != nil {
		return Removal{}, fmt.Errorf("nothing was written, because %s cannot be removed from %s: %w", name, h.File, err)
	}

	domain, isUsed := before.Domains[name], r.After.UsedAccounts()
	for _, account := range before.AccountNames() {
		if isUsed[account] || account != domain.Account && !slices.Contains(domain.Mailboxes, account) {
			continue
		}

		// An account stays if the file is not valid without it, as when host_secrets lists it.
		shorter, _ := removeEntry(text, "accounts", account)
		if after, err := h.parse(shorter); err == nil {
			text, r.After = shorter, after
			r.Accounts = append(r.Accounts, account)
		}
	}
	return r, s.writeText(text)
}

func (h Host) parse(text string) (*config.File, error) {
	return config.Parse(h.File, []byte(text))
}

// findSpelling returns a domain's name as a file has it, such as Example.COM.
func findSpelling(file, domain string) string {
	text, _ := normalize(file)
	if _, m := findSection(text, "domains"); m != nil {
		for _, pair := range m.Values {
			if key := pair.Key.GetToken().Value; typed.Name(key) == domain {
				return key
			}
		}
	}
	return domain
}

// removeEntry is the opposite of addEntry. It only deletes text, and fails unless the result means the same as before,
// without that entry.
func removeEntry(file, section, name string) (string, error) {
	text, restore := normalize(file)
	if root, m := findSection(text, section); m != nil {
		edits := removeFromMapping(text, m, name)
		if len(m.Values) == 1 && !m.IsFlowStyle { // a block without entries is not valid, so its heading goes too
			edits = removeFromMapping(text, root, section)
		}

		for _, edited := range edits {
			if removesOnly(text, edited, section, name) {
				return restore(edited), nil
			}
		}
	}
	return "", fmt.Errorf("other entries depend on it, or its layout is unusual. Delete it under %s yourself", section)
}

// removeFromMapping returns the texts that may lack just the entry of that name.
func removeFromMapping(text string, m *ast.MappingNode, name string) (edits []string) {
	i := slices.IndexFunc(m.Values, func(pair *ast.MappingValueNode) bool { return pair.Key.GetToken().Value == name })
	if i < 0 {
		return nil
	}

	lines := strings.SplitAfter(text, "\n")
	if !m.IsFlowStyle {
		start, end := findBlockEntry(lines, m.Values[i])
		return []string{strings.Join(slices.Delete(lines, start, end), "")}
	}

	for _, open := range findBraces(lines, m) {
		if entries := splitFlow(text, open); len(entries) == len(m.Values) {
			edits = append(edits, removeFromFlow(text, entries, i))
		}
	}
	return edits
}

// span is a part of a text, by its offsets.
type span struct{ start, end int }

// splitFlow returns the entries of the flow mapping whose brace opens at that offset, each with its comma.
func splitFlow(text string, open int) (entries []span) {
	depth, isNew := 0, true
	for _, token := range flowToken.FindAllStringIndex(text[open+1:], -1) {
		start, end := open+1+token[0], open+1+token[1]
		switch text[start] {
		case '#':
			continue
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		if depth < 0 {
			break
		}

		if isNew {
			entries = append(entries, span{start: start})
		}
		entries[len(entries)-1].end = end
		isNew = depth == 0 && text[start] == ','
	}
	return entries
}

// removeFromFlow deletes one of a flow mapping's entries with the space around it, and leaves the comments.
func removeFromFlow(text string, entries []span, i int) string {
	before, after := text[:entries[i].start], text[entries[i].end:]
	if i < len(entries)-1 {
		return before + strings.TrimLeft(after, " \n")
	}

	// The last entry takes the comma before it along, unless it has one of its own.
	if i > 0 && text[entries[i].end-1] != ',' {
		comma := entries[i-1].end - 1
		before = text[:comma] + text[comma+1:entries[i].start]
	}
	if endsInComment := i > 0 && strings.Contains(text[entries[i-1].end:entries[i].start], "#"); !endsInComment {
		before = strings.TrimRight(before, " \n")
	}
	return before + after
}

// removesOnly reports whether a text means the same as an earlier one, but for one entry that it lacks.
func removesOnly(before, after, section, name string) bool {
	var want, got map[string]any
	if yaml.Unmarshal([]byte(before), &want) != nil || yaml.Unmarshal([]byte(after), &got) != nil {
		return false
	}

	entries, _ := want[section].(map[string]any)
	entries = maps.Clone(entries)
	delete(entries, name)
	want[section] = entries
	if len(entries) == 0 && got[section] == nil {
		delete(want, section)
	}
	return reflect.DeepEqual(want, got)
}
