package vote

import (
	"cmp"
	"fmt"
	"strings"
)

// Table is a verdict in words: a row for each region's vote, and their sum. The zero value has no lines.
type Table struct {
	Ballots []Row  `json:"ballots"` // in roster order
	Sum     string `json:"sum"`     // "in trouble: 2 of 3 regions (need 2)"
}

// Row is one region's vote in a Table.
type Row struct {
	Region string `json:"region"`
	Mark   string `json:"mark"`            // ✓ up, ✗ down, ? suspicious, – abstains, · no opinion
	Word   string `json:"word"`            // the opinion or its reason: "refused"
	Stage  string `json:"stage,omitempty"` // where the mail failed: "submit/tls"
	Code   string `json:"code,omitempty"`  // the server's reply: "421 4.7.0"
	Note   string `json:"note,omitempty"`  // replaces Stage and Code
	Age    string `json:"age,omitempty"`   // how long the region has voted so: "for 2m"
}

// Lines draws the table for a font of fixed width, without line ends:
//
//	eu-west   ✗ refused    submit/tls      421 4.7.0     for 2m
//	us-east   ✗ delayed    delivery                      for 1m
//	ap-south  – abstains   control probe failed          for 3m
//	in trouble: 2 of 3 regions (need 2)
func (t Table) Lines() (lines []string) {
	region := t.columnWidth(0, func(b Row) string { return b.Region })
	word := t.columnWidth(11, func(b Row) string { return b.Word })
	stage := t.columnWidth(16, func(b Row) string { return b.Stage })
	code := t.columnWidth(14, func(b Row) string { return b.Code })

	for _, b := range t.Ballots {
		detail := cmp.Or(b.Note, fmt.Sprintf("%-*s%s", stage, b.Stage, b.Code))
		line := fmt.Sprintf("%-*s%s %-*s%-*s  %s", region, b.Region, b.Mark, word, b.Word, stage+code-2, detail, b.Age)
		lines = append(lines, strings.TrimRight(line, " "))
	}
	if t.Sum != "" {
		lines = append(lines, t.Sum)
	}
	return lines
}

// columnWidth returns the width of a column's longest text and two spaces, or the minimum.
func (t Table) columnWidth(minimum int, text func(Row) string) int {
	width := minimum
	for _, b := range t.Ballots {
		width = max(width, len(text(b))+2)
	}
	return width
}

// String returns the lines, each with its line end.
func (t Table) String() string {
	var text strings.Builder
	for _, line := range t.Lines() {
		text.WriteString(line + "\n")
	}
	return text.String()
}
