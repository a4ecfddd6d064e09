package cmd

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"mailquorum/cmd/wizard"
	"mailquorum/internal/config"
	"mailquorum/internal/typed"
)

// This file reads a list of domains with their titles, as a spreadsheet or an editor saves it.

// maxListedDomains is twice what a monitor can have, so that a list that is far too long is refused before any is tried.
const maxListedDomains = 1000

// readDomainFile returns each domain of a file once, and a sentence for each row that has none.
func readDomainFile(path string, warnings io.Writer) (all []wizard.Candidate, faults []string, err error) {
	content, err := config.ReadFile(path)
	if err == nil {
		all, faults, err = parseDomainList(content)
		if err != nil {
			err = fmt.Errorf("%s: %w", path, err)
		}
	}

	if err == nil && !utf8.Valid(content) {
		fmt.Fprintf(warnings, "%s is not in UTF-8, so it is read as Western European (Windows-1252). "+
			"For other alphabets, save it as CSV UTF-8.\n", path)
	}

	for i, fault := range faults {
		faults[i] = path + ", " + fault
	}
	return all, faults, err
}

var (
	separatorLine = regexp.MustCompile(`(?i)^"?sep=."?\n`) // Excel may begin with one

	domainHeading = regexp.MustCompile(`(?i)^((e-?)?mail[ _-]?)?domains?([ _-]?name)?$`)
	titleHeading  = regexp.MustCompile(`(?i)^(title|name|(customer|client|company)([ _-]?name)?)$`)
)

func parseDomainList(content []byte) (all []wizard.Candidate, faults []string, err error) {
	if typed.IsUnmarkedUTF16(string(content)) {
		return nil, nil, errors.New("this looks like UTF-16 without a byte order mark: save it as UTF-8")
	}
	if bytes.ContainsRune(content, 0) {
		return nil, nil, errors.New("this is not a text file: save the sheet as CSV")
	}
	if !utf8.Valid(content) { // Excel's plain CSV has no mark of its encoding
		content, _ = charmap.Windows1252.NewDecoder().Bytes(content) // every byte has a meaning
	}

	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(content))
	text = separatorLine.ReplaceAllString(text, "\n")

	// No domain contains a separator, so with the right one the most rows begin with a domain, and the fewest have faults.
	var best *domainList
	for _, separator := range ",;\t" {
		list := readRows(text, separator)
		if best == nil || cmp.Or(list.named-best.named, best.countFaults()-list.countFaults()) > 0 {
			best = list
		}
	}

	switch {
	case best.err != nil:
		return nil, nil, best.err
	case best.named == 0:
		return nil, nil, errors.New("no row begins with a domain: put the domains first, or head their column with the word domain")
	}
	return best.all, best.faults, nil
}

func readRows(text string, separator rune) *domainList {
	list := &domainList{domainColumn: 0, titleColumn: 1}
	rows := csv.NewReader(strings.NewReader(text))
	rows.Comma, rows.Comment, rows.FieldsPerRecord, rows.TrimLeadingSpace = separator, '#', -1, separator != '\t'
	for {
		cells, err := rows.Read()
		if errors.Is(err, io.EOF) {
			return list
		}
		if err != nil {
			list.err = err
			return list
		}

		line, _ := rows.FieldPos(0)
		if list.addRow(line, cells); len(list.all)+len(list.faults) > maxListedDomains {
			list.err = fmt.Errorf("it has more than %d rows", maxListedDomains)
			return list
		}
	}
}

// domainList collects the rows of a file.
type domainList struct {
	domainColumn, titleColumn int // titleColumn is -1 if there is none
	hasHeadings               bool

	all    []wizard.Candidate
	faults []string
	named  int   // rows that have a domain, with or without a fault
	err    error // has ended the reading
}

// countFaults counts an error as more than any number of faults.
func (l *domainList) countFaults() int {
	if l.err != nil {
		return 2 * maxListedDomains
	}
	return len(l.faults)
}

func (l *domainList) addRow(line int, cells []string) {
	for i, cell := range cells {
		cells[i] = strings.Join(strings.FieldsFunc(cell, func(r rune) bool { return !unicode.IsPrint(r) || r == ' ' }), " ")
	}
	cell := func(i int) string {
		if i < 0 || i >= len(cells) {
			return ""
		}
		return cells[i]
	}
	fail := func(format string, args ...any) {
		l.faults = append(l.faults, fmt.Sprintf("line %d: ", line)+fmt.Sprintf(format, args...))
	}

	name, title := cell(l.domainColumn), cell(l.titleColumn)
	domain, err := domainArgument([]string{name})
	known := slices.IndexFunc(l.all, func(c wizard.Candidate) bool { return c.Domain == domain })
	if err == nil {
		l.named++
	}

	switch {
	case strings.Join(cells, "") == "":
	case slices.ContainsFunc(cells, domainHeading.MatchString) && err != nil:
		l.readHeadings(cells)
	case err != nil:
		fail("%.80q is not a domain", name)
	case !l.hasHeadings && len(cells) > 2 && strings.Join(cells[2:], "") != "":
		fail("%s has more than a title after it: put the title in quotes, or head the columns domain and title", domain)
	case known < 0:
		l.all = append(l.all, wizard.Candidate{Domain: domain, Title: defusedTitle.ReplaceAllString(title, "$1")})
	case title != "" && title != l.all[known].Title:
		fail("%s is listed twice, with different titles: the first counts", domain)
	}
}

// defusedTitle matches the quote with which `domain list` keeps a spreadsheet from reading a title as a formula.
var defusedTitle = regexp.MustCompile(`^'([=+\-@])`)

// readHeadings finds the columns. What stood above them, such as the sheet's title, was no fault.
func (l *domainList) readHeadings(cells []string) {
	if l.all == nil {
		l.faults = nil
	}

	l.hasHeadings = true
	l.domainColumn = slices.IndexFunc(cells, domainHeading.MatchString)
	l.titleColumn = slices.IndexFunc(cells, func(cell string) bool { return strings.EqualFold(cell, "title") })
	if l.titleColumn < 0 {
		l.titleColumn = slices.IndexFunc(cells, titleHeading.MatchString)
	}
	if l.titleColumn < 0 && len(cells) == 2 {
		l.titleColumn = 1 - l.domainColumn
	}
}
