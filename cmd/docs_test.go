package cmd

// These tests hold the documents to the commands.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/internal/config"
	"mailquorum/setup"
	"mailquorum/tests/cluster"
)

// readDocuments returns all Markdown files of the repository, by path.
func readDocuments(t *testing.T) map[string]string {
	root := os.DirFS("..")
	documents := map[string]string{}

	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || slices.Contains([]string{".git", "dist", "node_modules"}, d.Name()) && d.IsDir() {
			return fs.SkipDir // a folder that cannot be read is not ours
		}
		if filepath.Ext(path) != ".md" {
			return nil
		}

		text, err := fs.ReadFile(root, path)
		documents[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return documents
}

var yamlBlock = regexp.MustCompile("(?s)```ya?ml\n(.*?)```")

// completions are the fields that an example without accounts may leave out.
var completions = []string{
	`accounts:
  inside: {username: canary@example.com, smtp: mail.example.com, imap: mail.example.com}
  outside: {username: canary@example.org, smtp: mail.example.org, imap: mail.example.org}`,
	"domains: {example.com: {account: inside, outside: [outside]}}",
	"destinations: {on-call: {type: pagerduty}}",
	"alerts: {page: [on-call], ticket: [on-call]}",
}

// completeExample returns a whole file for an example.
func completeExample(text string) string {
	has := func(field string) bool { return strings.Contains("\n"+text, "\n"+field+":") }
	if has("accounts") {
		return text
	}

	for _, completion := range completions {
		if field, _, _ := strings.Cut(completion, ":"); !has(field) {
			text += completion + "\n"
		}
	}
	return text
}

// An example may leave out controls, regions and the pager, but has no other fault. Fastmail's page warns of its terms too.
func TestDocumentedFiles(t *testing.T) {
	expected := regexp.MustCompile(`: (0 controls|one region decides alone|no destination is configured)|fastmail\.md.* terms `)
	documents := readDocuments(t)
	h := newWorld(t).newHost("eu")
	checked := 0

	for path, text := range documents {
		for i, block := range yamlBlock.FindAllStringSubmatch(text, -1) {
			if strings.HasPrefix(block[1], "# alertmanager.yml") {
				continue
			}

			file := fmt.Sprintf("%s/%d.yaml", path, i+1)
			h.write(file, completeExample(block[1]))
			output := h.want(exitOK, "config check --without-secrets "+file)
			checked++

			for line := range strings.Lines(output) {
				if strings.Contains(line, "warning:") && !expected.MatchString(line) {
					t.Error(line)
				}
			}
		}
	}

	if checked < 12 {
		t.Errorf("only %d examples", checked)
	}
}

func TestTheReferenceFileWithItsSecrets(t *testing.T) {
	file := yamlBlock.FindStringSubmatch(readDocuments(t)["docs/reference-file.md"])[1]
	h := newWorld(t).newHost("eu")
	h.write(h.file, file)
	h.want(exitFailure, "config check", "secrets/inside", "secrets/dead-man")

	h.write("eu/secrets/inside", testPassword)
	h.write("eu/secrets/relay", testPassword)
	h.write("eu/secrets/on-call", testPagerKey)
	h.write("eu/secrets/room", "https://hooks.slack.com/services/planted")
	h.write("eu/secrets/dead-man", "https://ping.test/planted")
	h.want(exitOK, "config check", "example.com-inbound", "example.com-outbound", "example.com-internal")
}

func TestTheFiguresOfTheReferenceFile(t *testing.T) {
	page := readDocuments(t)["docs/reference-file.md"]
	h := newWorld(t).newHost("eu")
	h.write(h.file, yamlBlock.FindStringSubmatch(page)[1])
	output := h.want(exitOK, "config check --without-secrets")

	var figures []string
	times := regexp.MustCompile(`example\.com-(\w+): a test message every (\w+).* after about (\w+), and within (\w+)`)
	for _, m := range times.FindAllStringSubmatch(output, -1) {
		figures = append(figures, fmt.Sprintf("| %s | %s | %s | %s |", m[1], m[3], m[4], m[2]))
	}
	figures = append(figures, regexp.MustCompile(`sends \d+ messages a day, and at most \d+`).FindAllString(output, -1)...)
	if len(figures) != 5 {
		t.Fatalf("want three directions and two accounts in:\n%s", output)
	}

	for _, figure := range figures {
		if !strings.Contains(page, figure) {
			t.Errorf("docs/reference-file.md lacks %q", figure)
		}
	}
}

func TestTheFiguresOfTheReadme(t *testing.T) {
	readme := readDocuments(t)["README.md"]
	h := newWorld(t).newHost("eu")
	h.write(h.file, yamlBlock.FindStringSubmatch(readme)[1])
	output := h.want(exitOK, "config check --without-secrets")

	estimate := regexp.MustCompile(`bound: .* (raises an alert after about \w+, and within \w+)`)
	times := estimate.FindAllStringSubmatch(output, -1)
	if len(times) != 2 {
		t.Fatalf("want inbound and outbound mail in:\n%s", output)
	}
	h.wantPresent(readme, times[0][1], times[1][1])
}

var (
	// commandLine matches the arguments after the program's name: in code spans, in lines of code, and after &&.
	commandLine = regexp.MustCompile("(?m)`(?:\\./)?mailquorum\\s+([^`]+)`|(?:^|&& )(?:\\./)?mailquorum +([^#\n]+)")
	loneFlag    = regexp.MustCompile("`--([a-z-]+)")
	codeBlock   = regexp.MustCompile("(?s)```.*?```")
)

// findCommandLines returns the arguments of each command line in a document.
func findCommandLines(text string) (lines []string) {
	for _, m := range commandLine.FindAllStringSubmatch(text, -1) {
		if m[1] != "" {
			lines = append(lines, m[1])
		}
	}

	for _, block := range codeBlock.FindAllString(text, -1) { // a sentence may begin with the name too
		for _, m := range commandLine.FindAllStringSubmatch(block, -1) {
			lines = append(lines, m[1]+m[2])
		}
	}
	return lines
}

var shellWord = regexp.MustCompile(`'[^']*'|\S+`)

// checkCommandLine parses a command line without running it. A text may name a command without its arguments.
func checkCommandLine(line string) error {
	cmd, rest, err := New().Find(shellWord.FindAllString(line, -1))
	if err != nil {
		return err
	}
	if cmd.Annotations["group"] != "" {
		return errors.New("there is no such command")
	}
	if err := cmd.ParseFlags(rest); err != nil || len(rest) == 0 {
		return err
	}

	return cmd.ValidateArgs(cmd.Flags().Args())
}

func TestDocumentedCommands(t *testing.T) {
	indentation := regexp.MustCompile(`(?m)^ +`) // of a code block in a list
	checked := 0

	for path, text := range readDocuments(t) {
		if path == "docs/commands.md" || strings.Contains(path, "testdata") || strings.HasPrefix(path, "docs/examples/") {
			continue // the program has written it
		}

		for _, line := range findCommandLines(indentation.ReplaceAllString(text, "")) {
			line, _, _ = strings.Cut(line, ">") // the shell's redirection
			line = strings.TrimSuffix(line, " 2")
			if checked++; checkCommandLine(line) != nil {
				t.Errorf("%s: mailquorum %s: %v", path, line, checkCommandLine(line))
			}
		}

		for _, m := range loneFlag.FindAllStringSubmatch(text, -1) {
			exists := false
			each(New(), func(c *cobra.Command) { exists = exists || c.Flag(m[1]) != nil })
			if !exists {
				t.Errorf("%s: no command has --%s", path, m[1])
			}
		}
	}
	if checked < 100 {
		t.Errorf("only %d commands", checked)
	}
}

func TestWithoutThePackageAllStaysInTheWorkingDirectory(t *testing.T) {
	if _, err := os.Stat(setup.SystemDir); err == nil {
		t.Skip("the package is installed")
	}

	h := newWorld(t).newHost("eu")
	h.file = "" // the default
	h.want(exitOK, h.initLine()+" --no-check")

	h.file = config.FileName
	h.start()
	h.await("status", "eu")

	for _, path := range []string{config.FileName, "secrets/inside", "state/node.key", "state/agent.db"} {
		_, err := os.Stat(path)
		h.must(err)
	}
}

func TestTheRunbooksSilences(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.write("eu/secrets/api-token", "planted-token-of-some-length")
	h.start()
	h.await("status", "eu")

	silence := "silence provider.test-internal --for 2d --url http://" + h.listen
	h.want(exitUsage, silence, "--token")
	h.want(exitFailure, silence+" --token env:PASSWORD")
	output := h.want(exitOK, silence+" --token file:eu/secrets/api-token")
	h.await("status", "silence of provider.test from")

	_, resume, _ := strings.Cut(output, "to end it early: mailquorum ")
	h.await(resume, "alerts are on again") // the command finds the token once the daemon has saved what it runs
	_, status := h.try("status")
	h.wantAbsent(status, "silence of")

	h.want(exitOK, "maintenance provider.test-internal --from 22:00 --until 02:00", " 22:00 UTC (to", " 02:00 UTC")
}

func TestAnInvitationLastsADay(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		h.want(exitOK, h.initInside()+" --no-check")
		h.addToFile("regions: {eu: {address: eu.monitor.test}, us: {}}\n")

		var added struct{ Invitations []invitationEntry }
		h.wantJSON("region add", &added)
		if lasts := time.Until(added.Invitations[0].Expires); lasts.Round(time.Minute) != 24*time.Hour {
			h.Errorf("it lasts %v", lasts)
		}
	})
}

// fileOfSize returns a file with so many regions, and so many domains with an outside account.
func fileOfSize(regions, domains int) string {
	file := completions[0] + "\nregions:\n  r0: {address: mon.example.net}\n"
	for i := 1; i < regions; i++ {
		file += fmt.Sprintf("  r%d: {}\n", i)
	}

	file += "domains:\n"
	for i := range domains {
		file += fmt.Sprintf("  d%d.test: {account: inside, address: canary@d%[1]d.test, outside: [outside]}\n", i)
	}
	return file
}

func TestConfigCheckRefusesTooManyDomains(t *testing.T) {
	h := newWorld(t).newHost("eu")

	for regions, limit := range map[int]int{3: 500, 9: 500} {
		h.write(h.file, fileOfSize(regions, limit))
		h.want(exitOK, "config check --without-secrets", "an outage of the inbound mail of all 500 domains raises an alert after")

		h.write(h.file, fileOfSize(regions, limit+1))
		h.want(exitFailure, "config check --without-secrets", "move some to a second monitor")
	}
}
