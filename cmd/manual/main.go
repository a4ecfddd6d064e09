// Manual writes the manual pages and the shell completions of mailquorum, for packages to install
// in /usr/share. The pages bear the date of SOURCE_DATE_EPOCH, if that is set.
//
//	go run ./cmd/manual DIRECTORY
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra/doc"

	"mailquorum/cmd"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: manual DIRECTORY")
		os.Exit(2)
	}

	if err := write(os.Args[1]); err != nil {
		fmt.Fprintf(os.Stderr, "manual: %s\n", err)
		os.Exit(1)
	}
}

func write(share string) error {
	in := func(dir, name string) string {
		_ = os.MkdirAll(filepath.Join(share, dir), 0o755) // writing the file reports a failure
		return filepath.Join(share, dir, name)
	}

	root := cmd.New()
	return errors.Join(
		doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "mailquorum", Manual: "mailquorum"}, in("man/man1", "")),
		root.GenBashCompletionFileV2(in("bash-completion/completions", "mailquorum"), true),
		root.GenFishCompletionFile(in("fish/vendor_completions.d", "mailquorum.fish"), true),
		root.GenZshCompletionFile(in("zsh/vendor-completions", "_mailquorum")), // Debian
		root.GenZshCompletionFile(in("zsh/site-functions", "_mailquorum")),     // the others
	)
}
