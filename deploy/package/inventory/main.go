// Inventory lists the libraries in a binary of mailquorum. It writes their licences to
// DIRECTORY/NOTICES, and a CycloneDX 1.5 bill of materials to DIRECTORY/sbom.cdx.json:
//
//	go run ./deploy/package/inventory BINARY VERSION DIRECTORY
//
// It fails if a library has no licence file.
package main

import (
	"bytes"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 4 {
		log.Fatal("usage: inventory BINARY VERSION DIRECTORY")
	}

	if err := writeInventory(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal("inventory: ", err)
	}
}

// component is an entry of the bill of materials.
type component struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	PURL    string `json:"purl,omitempty"` // vulnerability scanners match on it
}

func newLibrary(path, version string) component {
	return component{"library", path, version, "pkg:golang/" + path + "@" + url.QueryEscape(version)}
}

func writeInventory(binary, version, dir string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}

	libraries := []component{newLibrary("stdlib", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, m := range info.Deps {
		libraries = append(libraries, newLibrary(m.Path, m.Version))
	}

	notices := bytes.NewBufferString("mailquorum contains these libraries, unchanged. " +
		"`go mod download NAME@VERSION` fetches the source of a Go module.\n")
	for _, library := range libraries {
		if err := copyLicences(notices, library); err != nil {
			return fmt.Errorf("%s: %w", library.Name, err)
		}
	}

	sbom, err := json.MarshalIndent(map[string]any{
		"bomFormat":   "CycloneDX",
		"specVersion": "1.5",
		"version":     1,
		"components":  libraries,
		"metadata":    map[string]any{"component": component{Type: "application", Name: "mailquorum", Version: version}},
	}, "", "  ")
	if err != nil {
		return err
	}

	return errors.Join(
		os.WriteFile(filepath.Join(dir, "NOTICES"), notices.Bytes(), 0o644),
		os.WriteFile(filepath.Join(dir, "sbom.cdx.json"), sbom, 0o644),
	)
}

var licenceName = regexp.MustCompile(`LICEN[CS]E|COPYING|COPYRIGHT|NOTICE|PATENTS|^[Ll]icen[cs]e(\.md|\.txt)?$`)

// copyLicences copies the licence files in a library's top directory.
func copyLicences(w io.Writer, library component) error {
	cmd := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", library.Name)
	if library.Name == "stdlib" {
		cmd = exec.Command("go", "env", "GOROOT")
	}
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return err
	}

	dir := strings.TrimSpace(string(out))
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	found := false
	for _, f := range files {
		if f.IsDir() || !licenceName.MatchString(f.Name()) {
			continue
		}

		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "\n======== %s@%s: %s\n\n%s", library.Name, library.Version, f.Name(), text)
		found = true
	}

	if !found {
		return fmt.Errorf("no licence file in %s", dir)
	}
	return nil
}
