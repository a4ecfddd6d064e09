package config

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"

	"mailquorum/internal/secret"
)

// A label is a text that only the pages show: a title, a `users`, or http.public_help. A host takes new labels without
// starting its jobs again.

// DiffersOnlyInLabels reports whether two nodes have the same settings, secrets, certificates and programs, apart from
// the labels. Comments and the layout of their files do not count.
func (n *Node) DiffersOnlyInLabels(other *Node) bool {
	return n.Name == other.Name && maps.Equal(n.inputs, other.inputs) &&
		reflect.DeepEqual(n.File.decodeWithoutLabels(), other.File.decodeWithoutLabels())
}

// decodeWithoutLabels returns only what the text says, without the defaults.
func (f *File) decodeWithoutLabels() (plain File) {
	newDocument(f.Path, f.Text).decode(&plain) // Parse has accepted it
	for _, d := range plain.Domains {
		d.Title, d.Users = "", ""
	}
	for _, r := range plain.Routes {
		r.Title, r.Users = "", ""
	}
	plain.HTTP.PublicHelp = ""
	return plain
}

// recordingSource keeps a digest of each answer of a source.
type recordingSource struct {
	source  Source
	answers map[string][sha256.Size]byte
}

func (s recordingSource) record(kind, name, value string, err error) {
	s.answers[kind+" "+name] = sha256.Sum256(fmt.Append([]byte(value), 0, err))
}

func (s recordingSource) Secret(need Need) (secret.Secret, error) {
	value, err := s.source.Secret(need)
	s.record("secret", need.Name, value.RevealValue(), err)
	return value, err
}

func (s recordingSource) Certificates(path string) ([]byte, error) {
	content, err := s.source.Certificates(path)
	s.record("certificates", path, string(content), err)
	return content, err
}

func (s recordingSource) Program(name string) (string, error) {
	path, err := s.source.Program(name)
	s.record("program", name, path, err)
	return path, err
}
