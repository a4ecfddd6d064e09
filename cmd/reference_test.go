package cmd

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TestCommands keeps docs/commands.md in sync with the command tree. With -update it writes it.
func TestCommands(t *testing.T) {
	const path = "../docs/commands.md"
	want := writeReference(New())
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("docs/commands.md is not what the tree says: go test ./cmd -update\n%s", diff)
	}
}

func writeReference(root *cobra.Command) string {
	var commands []*cobra.Command
	var links []string
	each(root, func(c *cobra.Command) {
		if c != root && c.Annotations["group"] == "" {
			commands = append(commands, c)
			name := strings.TrimPrefix(c.CommandPath(), "mailquorum ")
			links = append(links, fmt.Sprintf("[%s](#mailquorum-%s)", name, strings.ReplaceAll(name, " ", "-")))
		}
	})
	shared := findSharedFlags(commands)

	var b strings.Builder
	b.WriteString("# Commands\n\n<!-- go test ./cmd -update writes this from the command tree. -->\n\n")
	fmt.Fprintf(&b, "%s\n\n%s\n\n## Shared flags\n\n", root.Long, strings.Join(links, ",\n"))
	fmt.Fprintf(&b, "Every command has `--help`, and says below which of these it takes.\n\n```\n%s```\n", shared.FlagUsages())

	for _, c := range commands {
		fmt.Fprintf(&b, "\n## %s\n\n%s.\n\n", c.CommandPath(), c.Short)
		if c.Long != "" {
			b.WriteString(c.Long + "\n\n")
		}

		own := pflag.NewFlagSet("", pflag.ContinueOnError)
		var also []string
		for _, f := range listFlags(c) {
			if other := shared.Lookup(f.Name); other != nil && describeFlag(other) == describeFlag(f) {
				also = append(also, "`--"+f.Name+"`")
			} else {
				own.AddFlag(f)
			}
		}

		fmt.Fprintf(&b, "```\n%s\n", strings.TrimSpace(c.UseLine()+"\n\n"+own.FlagUsages()))
		if c.Example != "" {
			fmt.Fprintf(&b, "\nExamples:\n%s\n", c.Example)
		}
		b.WriteString("```\n")
		if also != nil {
			fmt.Fprintf(&b, "\nShared: %s\n", strings.Join(also, ", "))
		}
	}
	return b.String()
}

// findSharedFlags returns the flags that mean the same in three or more commands. Of two with one name, it takes the
// more frequent.
func findSharedFlags(commands []*cobra.Command) *pflag.FlagSet {
	uses := map[string][]*pflag.Flag{}
	for _, c := range commands {
		for _, f := range listFlags(c) {
			uses[describeFlag(f)] = append(uses[describeFlag(f)], f)
		}
	}

	keys := slices.Sorted(maps.Keys(uses))
	slices.SortStableFunc(keys, func(a, b string) int { return len(uses[b]) - len(uses[a]) })
	shared := pflag.NewFlagSet("", pflag.ContinueOnError)
	for _, key := range keys {
		if f := uses[key][0]; len(uses[key]) >= 3 && shared.Lookup(f.Name) == nil {
			shared.AddFlag(f)
		}
	}
	return shared
}

func listFlags(c *cobra.Command) (flags []*pflag.Flag) {
	add := func(f *pflag.Flag) {
		if f.Name != "help" && !f.Hidden {
			flags = append(flags, f)
		}
	}
	c.LocalFlags().VisitAll(add)
	c.InheritedFlags().VisitAll(add)
	return flags
}

func describeFlag(f *pflag.Flag) string {
	return fmt.Sprintln(f.Name, f.Shorthand, f.Usage, f.DefValue)
}
