package config

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/invopop/jsonschema"

	"mailquorum/internal/roster"
)

// schemaOfValue returns the schema of a type that is more than its kind, or nil.
func schemaOfValue(t reflect.Type) *jsonschema.Schema {
	oneOf := func(words ...any) *jsonschema.Schema { return &jsonschema.Schema{Type: "string", Enum: words} }
	switch t {
	case reflect.TypeFor[time.Duration]():
		return &jsonschema.Schema{Type: "string", Pattern: `^(0|[0-9][0-9.,]* ?[A-Za-zµ].*)$`}
	case reflect.TypeFor[TLSMode]():
		return oneOf(Implicit, StartTLS, Plain)
	case reflect.TypeFor[OAuthMethod]():
		return oneOf(WithKey, WithSecret, WithBrowser)
	case reflect.TypeFor[DestinationType]():
		types := oneOf()
		for _, name := range destinationTypes {
			types.Enum = append(types.Enum, name)
		}
		return types
	case reflect.TypeFor[roster.Role]():
		return oneOf(roster.Agent, roster.Coordinator, roster.Both)
	}
	return nil
}

func TestSchema(t *testing.T) {
	r := &jsonschema.Reflector{FieldNameTag: "yaml", Anonymous: true, LookupComment: readComments(t).describe, Mapper: schemaOfValue}
	s := r.ReflectFromType(fileType)
	s.Title = FileName
	expectGenerated(t, "schema.json", string(must(json.MarshalIndent(s, "", "  ")))+"\n")
}

// schema is the part of JSON Schema that validate understands.
type schema struct {
	Ref        string            `json:"$ref"`
	Defs       map[string]schema `json:"$defs"`
	Type       string            `json:"type"`
	Properties map[string]schema `json:"properties"`
	Additional json.RawMessage   `json:"additionalProperties"` // false, or the schema of a named section
	Required   []string          `json:"required"`
	Items      *schema           `json:"items"`
	Enum       []string          `json:"enum"`
	Pattern    string            `json:"pattern"`
}

// TestSchemaAcceptsExamples: an editor must not underline a file that the program accepts.
func TestSchemaAcceptsExamples(t *testing.T) {
	var root schema
	if err := json.Unmarshal([]byte(readFile(t, "schema.json")), &root); err != nil {
		t.Fatal(err)
	}
	faultsOf := func(text string) []string {
		var v any
		if err := yaml.Unmarshal([]byte(text), &v); err != nil {
			t.Fatal(err)
		}
		return root.validate("", root, v)
	}

	files := documentedFiles(t)
	files["example"] = directory{FileName: Example}
	files["typical"] = directory{FileName: typicalFile}
	for name, d := range files {
		if faults := faultsOf(d[FileName]); len(faults) > 0 {
			t.Errorf("%s: %q", name, faults)
		}
	}

	if faults := faultsOf("{interval: soon, destinations: {a: {type: fax, colour: red}}}"); len(faults) != 4 {
		t.Errorf("want faults in accounts, interval, type and colour, got %q", faults)
	}
}

// validate returns the faults of a value against s, which is a part of root.
func (root schema) validate(path string, s schema, value any) (faults []string) {
	if s.Ref != "" {
		s = root.Defs[strings.TrimPrefix(s.Ref, "#/$defs/")]
	}

	fits := s.Type == "boolean" || s.Type == "number" || s.Type == "integer"
	switch v := value.(type) {
	case map[string]any:
		fits = s.Type == "object"
		faults = root.validateFields(path, s, v)
	case []any:
		fits = s.Items != nil
		for i := 0; fits && i < len(v); i++ {
			faults = append(faults, root.validate(index(path, i), *s.Items, v[i])...)
		}
	case string:
		fits = s.Type == "string" && regexp.MustCompile(s.Pattern).MatchString(v) && (s.Enum == nil || slices.Contains(s.Enum, v))
	}

	if !fits {
		faults = append(faults, fmt.Sprintf("%s cannot be %v", path, value))
	}
	return faults
}

func (root schema) validateFields(path string, s schema, fields map[string]any) (faults []string) {
	for _, name := range s.Required {
		if fields[name] == nil {
			faults = append(faults, join(path, name)+" is missing")
		}
	}

	for name, value := range fields {
		inner, isKnown := s.Properties[name]
		if isKnown || json.Unmarshal(s.Additional, &inner) == nil {
			faults = append(faults, root.validate(join(path, name), inner, value)...)
		} else {
			faults = append(faults, join(path, name)+" is unknown")
		}
	}
	return faults
}
