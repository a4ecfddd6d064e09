//go:build integration

package report

import (
	"cmp"
	"flag"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

var prints = flag.String("prints", "", "keep the PDF files of TestBrowserPrintsTheSummaryOnOnePage in this directory")

// TestBrowserPrintsTheSummaryOnOnePage has Chromium print the fullest summaries, on both usual sizes of paper.
func TestBrowserPrintsTheSummaryOnOnePage(t *testing.T) {
	const domain = "mail.a-customer-with-a-rather-long-name.example"
	var runs []api.Run
	for day := 1; day <= 31; day++ {
		runs = append(runs, downOn(day, 10*day, true, gateway))
	}
	runs[0] = downOn(1, 10, false, gateway, tenant)
	month := newMonth(domain, runs...)

	o := newOutage(domain)
	in := &o.incident
	in.ProviderConfirmed = at(11, 45, 0)
	in.Attribution = &api.Attribution{
		Provider:  gateway,
		IsPartial: true,
		Author:    "ann",
		Reason:    strings.Repeat("Why. ", 400),
	}
	in.Services = append(in.Services, domain+"-outbound", domain+"-internal")
	in.Suspicions = append(in.Suspicions, api.Suspicion{
		Service:  in.Services[1],
		From:     in.Onset,
		To:       in.Recovering,
		Suspects: []roster.Provider{gateway, tenant},
	})
	one, _ := o.report(t, "")
	one.Month = month
	one.Bypass = api.Mail{Sent: 4, OnTime: 4}
	many, _ := newOutage(customers(13)...).report(t, "")

	for name, d := range map[string]Document{
		"incident":         NewIncidentReport(one),
		"incident-domains": NewIncidentReport(many),
		"month":            NewSLAReport(may, month),
		"month-domains":    NewSLAReport(may, monthOfCustomers()),
	} {
		// The summary fits if the first details, which need a page of their own, end the second.
		want := 1
		if len(d.Details) > 0 {
			d.Details = []Section{{Title: "The first details"}}
			want = 2
		}
		for _, paper := range []string{"A4", "letter"} {
			if got := countPrintedPages(t, name, d, paper); got != want {
				t.Errorf("%s takes %d pages of %s, want %d", name, got, paper, want)
			}
		}
	}
}

// Chromium's window cannot be as narrow as a phone, so the report stands in a frame.
func TestBrowserShowsAllOfAnSLAReportOnAPhone(t *testing.T) {
	const phone = `<iframe width="360" srcdoc="%s" onload="
		const cells = [...contentDocument.querySelectorAll('td, .chart.narrow text')];
		const isVisible = cell => cell.getBoundingClientRect().width > 0 && cell.getBoundingClientRect().right <= 360;
		document.body.textContent = 'visible: ' + (cells.length > 0 && cells.every(isVisible))"></iframe>`

	month := troubledMonth("mail.acustomerwitharatherlongnameandnohyphen.example")
	for name, all := range map[string][]api.SLA{"one domain": month, "many": append(monthOfCustomers(), month...)} {
		page := fmt.Sprintf(phone, html.EscapeString(htmlOf(t, NewSLAReport(may, all), "")))
		if got := runChromium(t, page, "--dump-dom"); !strings.Contains(got, "visible: true") {
			t.Errorf("%s: some cells or labels are off the screen:\n%s", name, got)
		}
	}
}

// runChromium opens a page with one more flag, and returns the output.
func runChromium(t *testing.T, page, flag string) string {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "page.html")
	if err := os.WriteFile(file, []byte(page), 0o644); err != nil {
		t.Fatal(err)
	}

	out, err := exec.CommandContext(t.Context(), "chromium", "--headless", "--no-sandbox", "--disable-gpu",
		"--disable-background-networking", "--no-pdf-header-footer", "--user-data-dir="+dir, flag, file).CombinedOutput()
	if err != nil {
		t.Fatalf("chromium: %v; make browser installs it\n%s", err, out)
	}
	return string(out)
}

var pdfPage = regexp.MustCompile(`/Type /Page\b`)

func countPrintedPages(t *testing.T, name string, d Document, paper string) int {
	t.Helper()
	page := strings.Replace(htmlOf(t, d, ""), "</style>", "@page { size: "+paper+"; }</style>", 1)
	file := filepath.Join(cmp.Or(*prints, t.TempDir()), name+"-"+paper+".pdf")
	runChromium(t, page, "--print-to-pdf="+file)

	pdf, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return len(pdfPage.FindAll(pdf, -1))
}
