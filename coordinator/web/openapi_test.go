package web

import (
	"encoding"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/invopop/jsonschema"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

var update = flag.Bool("update", false, "write openapi.json and the golden files")

// whole returns the arguments of a Handler with every feature enabled.
func whole() (Source, Options) {
	drill := func(string) ([]api.DrillResult, error) {
		return []api.DrillResult{{Coordinator: "eu", Destination: "pager", Trigger: api.Accepted, Resolve: api.NotTried}}, nil
	}
	return outage(), Options{
		Reports:     shelf{"delivery/acme/3"},
		Write:       Write{Drill: drill},
		Maintenance: func() []api.Remark { return []api.Remark{{Kind: api.Maintenance}} },
		Services:    map[string]ServiceInfo{"inbound": {}},
	}
}

// listEnums returns the values of each type that has only a few. It reads them from the source, so that none is forgotten.
func listEnums(t *testing.T) map[reflect.Type][]any {
	enums := map[reflect.Type][]any{}
	for _, v := range []any{
		api.State(""), api.Fate(""), api.IncidentState(""), api.Level(""), api.Effect(""), api.Extent(""), api.Attempt(""),
		api.NoticeKind(""), verdict.Condition(""), roster.Direction(""), roster.ProviderKind(""),
	} {
		typ := reflect.TypeOf(v)
		enums[typ] = readConstants(t, typ.PkgPath(), typ.Name())
	}

	enums[reflect.TypeFor[probes.Excuse]()] = readConstants(t, "mailquorum/internal/decision/excuse", "probes.Excuse")
	enums[reflect.TypeFor[probes.Outcome]()] = listNames[probes.Outcome]()
	enums[reflect.TypeFor[probes.Stage]()] = listNames[probes.Stage]()
	enums[reflect.TypeFor[vote.Opinion]()] = listNames[vote.Opinion]()
	enums[reflect.TypeFor[vote.Reason]()] = listNames[vote.Reason]()
	return enums
}

// readConstants returns the values of a package's string constants of one type, but not the empty one.
func readConstants(t *testing.T, pkg, typ string) (values []any) {
	t.Helper()
	files, _ := filepath.Glob(strings.Replace(pkg, "mailquorum", "../..", 1) + "/*.go")
	constant := regexp.MustCompile(`(?m)^\t\w+ +` + typ + ` += "([^"]+)"`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range constant.FindAllSubmatch(source, -1) {
			values = append(values, string(m[1]))
		}
	}

	if values == nil {
		t.Fatalf("%s has no constants of the type %s", pkg, typ)
	}
	return values
}

// listNames returns the names of a numbered type. A number without one is written as "stage(9)".
func listNames[T interface {
	~uint8
	fmt.Stringer
}]() (names []any) {
	for v := T(0); !strings.Contains(v.String(), "("); v++ {
		if v.String() != "" {
			names = append(names, v.String())
		}
	}
	return names
}

// addEnums lists the values of the fields that are plain strings in Go.
func addEnums(t *testing.T, schemas map[string]any) {
	const sla = "mailquorum/coordinator/records/sla"
	for field, values := range map[[2]string]any{
		{"Remark", "kind"}: api.RemarkKinds,
		{"Run", "state"}:   readConstants(t, sla, "Class"),
		{"SLA", "verdict"}: readConstants(t, sla, "Verdict"),
	} {
		properties := schemas[field[0]].(map[string]any)["properties"].(map[string]any)
		properties[field[1]].(map[string]any)["enum"] = values
	}
}

// withoutOptional removes the fields that the server sets from those that the schema of a remark requires.
func withoutOptional(schema map[string]any, typ reflect.Type) map[string]any {
	if required, ok := schema["required"].([]any); ok && typ == reflect.TypeFor[api.Remark]() {
		schema["required"] = slices.DeleteFunc(required, func(name any) bool { return name == "id" || name == "made" })
	}
	return schema
}

// describe makes the OpenAPI document out of the endpoints and their types.
func describe(t *testing.T) []byte {
	t.Helper()
	schemas, enums := map[string]any{}, listEnums(t)
	text := reflect.TypeFor[encoding.TextMarshaler]()
	reflector := &jsonschema.Reflector{Anonymous: true, AllowAdditionalProperties: true,
		Mapper: func(x reflect.Type) *jsonschema.Schema {
			switch {
			case x == reflect.TypeFor[time.Time]():
				return &jsonschema.Schema{Type: "string", Format: "date-time"}
			case enums[x] != nil:
				return &jsonschema.Schema{Type: "string", Enum: enums[x]}
			case x.Implements(text):
				return &jsonschema.Schema{Type: "string"}
			}
			return nil
		}}

	// Generated clients use the names of the schemas, so those stay when a Go type is renamed.
	published := map[string]string{"Table": "VoteTable", "Row": "Ballot", "Impact": "Scope"}
	types := map[string]reflect.Type{} // by the name of their schema
	reflector.Namer = func(x reflect.Type) string {
		if name := published[x.Name()]; name != "" {
			types[name] = x
			return name
		}
		if x.Kind() == reflect.Struct {
			types[x.Name()] = x
		}
		return ""
	}

	schema := func(v any) any {
		typ, list := reflect.TypeOf(v), false
		if list = typ.Kind() == reflect.Slice; list {
			typ = typ.Elem()
		}
		b, err := json.Marshal(reflector.ReflectFromType(typ))
		if err != nil {
			t.Fatal(err)
		}
		var s struct {
			Defs map[string]any `json:"$defs"`
		}
		// Go writes an empty list as null.
		fix := strings.NewReplacer("#/$defs/", "#/components/schemas/", `"type":"array"`, `"type":["array","null"]`)
		if err := json.Unmarshal([]byte(fix.Replace(string(b))), &s); err != nil {
			t.Fatal(err)
		}
		for name, def := range s.Defs {
			schemas[name] = withoutOptional(def.(map[string]any), types[name])
		}
		ref := map[string]any{"$ref": "#/components/schemas/" + typ.Name()}
		if list {
			return map[string]any{"type": "array", "items": ref}
		}
		return ref
	}
	content := func(v any) any { return map[string]any{"application/json": map[string]any{"schema": schema(v)}} }
	paths := map[string]any{}
	source, opt := whole()
	for _, e := range (&server{Options: opt, source: source}).apiEndpoints() {
		code := "200"
		if e.method == "POST" {
			code = "201"
		}
		var answer any = map[string]any{e.media: map[string]any{}} // the type says what it is
		if e.media == "" {
			answer = content(e.answer)
		}
		op := map[string]any{"summary": e.about,
			"responses": map[string]any{code: map[string]any{"description": e.about, "content": answer},
				"default": map[string]any{"description": "An error: a JSON object whose field error says what it is"}}}
		if e.body != nil {
			const notSaved = "It has taken effect, but the coordinator cannot write it to its disk yet"
			op["responses"].(map[string]any)["202"] = map[string]any{"description": notSaved, "content": answer}
			op["requestBody"] = map[string]any{"required": true, "content": content(e.body)}
			op["security"] = []any{map[string]any{"token": []any{}}}
		}
		var parameters []any
		path := strings.ReplaceAll(e.path, "...}", "}")
		if _, name, ok := strings.Cut(path, "{"); ok {
			parameters = append(parameters, map[string]any{
				"name":     strings.TrimSuffix(name, "}"),
				"in":       "path",
				"required": true,
				"schema":   map[string]any{"type": "string"},
			})
		}
		for _, name := range []string{"limit", "after"} {
			if about, ok := e.query[name]; ok {
				parameters = append(parameters, map[string]any{
					"name":        name,
					"in":          "query",
					"description": about,
					"schema":      map[string]any{"type": "string"},
				})
			}
		}
		if parameters != nil {
			op["parameters"] = parameters
		}
		paths[path] = map[string]any{strings.ToLower(e.method): op}
	}
	addEnums(t, schemas)
	b, err := json.MarshalIndent(map[string]any{"openapi": "3.1.0", "paths": paths,
		"info": map[string]any{
			"title":   "mailquorum coordinator",
			"version": "1",
			"description": "Reading needs nothing, and is served on the loopback interface by default. " +
				"Answers in JSON have an ETag.",
		},
		"components": map[string]any{"schemas": schemas,
			"securitySchemes": map[string]any{"token": map[string]any{"type": "http", "scheme": "bearer",
				"description": "The secret api-token"}}}}, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return append(b, '\n')
}

// TestOpenAPI compares openapi.json with the endpoints, and the responses with openapi.json.
// With -update it rewrites the file.
func TestOpenAPI(t *testing.T) {
	want := describe(t)
	if *update {
		if err := os.WriteFile("openapi.json", want, 0o644); err != nil {
			t.Fatal(err)
		}
		openAPI = want
	}
	if diff := cmp.Diff(string(want), string(openAPI)); diff != "" {
		t.Fatalf("openapi.json differs from the endpoints; run go test ./coordinator/web -update (-want +got):\n%s", diff)
	}
	var doc struct {
		Paths      map[string]map[string]any
		Components struct{ Schemas map[string]schema }
	}
	if err := json.Unmarshal(openAPI, &doc); err != nil {
		t.Fatal(err)
	}
	h := Handler(whole())
	for path, schemaName := range map[string]string{
		"status":                    "Status",
		"incidents/delivery/acme/3": "Incident",
		"reports/delivery/acme/3":   "Report",
	} {
		t.Run(schemaName, func(t *testing.T) {
			_, body, _ := get(t, h, "/api/v1/"+path)
			var v any
			if err := json.Unmarshal([]byte(body), &v); err != nil {
				t.Fatalf("decoding /api/v1/%s: %v", path, err)
			}
			holds(t, path, doc.Components.Schemas, schema{Ref: "#/components/schemas/" + schemaName}, v)
		})
	}
}

type schema struct {
	Ref        string `json:"$ref"`
	Type       any    // a string, or a list of them
	Required   []string
	Enum       []string
	Properties map[string]schema
	Items      *schema
}

// holds checks an answer against its schema.
func holds(t *testing.T, path string, all map[string]schema, s schema, v any) {
	t.Helper()
	if s.Ref != "" {
		s = all[strings.TrimPrefix(s.Ref, "#/components/schemas/")]
	}
	kind := ""
	switch v := v.(type) {
	case map[string]any:
		kind = "object"
		for _, name := range s.Required {
			if _, exists := v[name]; !exists {
				t.Errorf("the answer lacks %s.%s, which openapi.json requires", path, name)
			}
		}
		for name, x := range v {
			if p, ok := s.Properties[name]; ok {
				holds(t, path+"."+name, all, p, x)
			} else {
				t.Errorf("the answer has the field %s.%s, want only fields that openapi.json describes", path, name)
			}
		}
	case []any:
		kind = "array"
		for _, x := range v {
			holds(t, path+"[]", all, *s.Items, x)
		}
	case string:
		kind = "string"
		if s.Enum != nil && !slices.Contains(s.Enum, v) {
			t.Errorf("%s in the answer = %q, want one of %q as in openapi.json", path, v, s.Enum)
		}
	case bool:
		kind = "boolean"
	case float64:
		if kind = "number"; s.Type == "integer" {
			kind = "integer"
		}
	case nil:
		kind = "null"
	}
	if !strings.Contains(fmt.Sprint(s.Type), kind) {
		t.Errorf("type of %s in the answer = %q, want %q as in openapi.json", path, kind, s.Type)
	}
}

func TestETagAndPages(t *testing.T) {
	src := outage()
	first := src.status.Incidents[0]
	for _, id := range []string{"delivery/acme/2", "delivery/acme/1"} {
		in := first
		in.ID = id
		src.status.Incidents = append(src.status.Incidents, in)
	}
	h := Handler(src, Options{})
	path, seen := "/api/v1/incidents?limit=2", 0
	for path != "" {
		code, body, head := get(t, h, path)
		var page []struct{ ID string }
		if code != http.StatusOK {
			t.Fatalf("status of GET %s = %d, want 200", path, code)
		}
		if err := json.Unmarshal([]byte(body), &page); err != nil {
			t.Fatalf("decoding %s: %v", path, err)
		}
		if len(page) > 2 {
			t.Fatalf("GET %s gives %d incidents, want at most 2", path, len(page))
		}
		seen += len(page)
		r := httptest.NewRequest("GET", path, nil)
		r.Header.Set("If-None-Match", `"other", `+head.Get("ETag"))
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code != http.StatusNotModified || w.Body.Len() > 0 {
			t.Errorf("GET %s with its ETag = %d with %d bytes, want 304 without a body", path, w.Code, w.Body.Len())
		}
		path, _, _ = strings.Cut(strings.TrimPrefix(head.Get("Link"), "<"), ">")
	}
	wantEqual(t, "incidents on all pages", seen, 3)
	for path, want := range map[string]int{
		"/api/v1/incidents?limit=0": 400,
		"/api/v1/incidents?after=x": 404,
		"/api/v1/openapi.json":      200,
	} {
		t.Run(path, func(t *testing.T) {
			if code, _, _ := get(t, h, path); code != want {
				t.Errorf("status of GET %s = %d, want %d", path, code, want)
			}
		})
	}
}

// The ETag changes with the state, not with the time.
func TestETagOutlivesTheClock(t *testing.T) {
	src, opt := whole()
	before, after, other := src.(fixed), src.(fixed), src.(fixed)
	after.status.Now = after.status.Now.Add(time.Minute)
	after.status.Nodes = []api.Node{after.status.Nodes[0]}
	after.status.Nodes[0].Age = 1.5
	before.status.Nodes[0].Age = 0.5
	other.status.Nodes = []api.Node{{Name: "agent-eu", Role: "agent", Region: "eu"}} // no longer fresh
	_, _, head := get(t, Handler(before, opt), "/api/v1/status")
	for name, x := range map[string]struct {
		src  Source
		want int
	}{
		"only time has passed":      {after, http.StatusNotModified},
		"a node is no longer fresh": {other, http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest("GET", "/api/v1/status", nil)
			r.Header.Set("If-None-Match", head.Get("ETag"))
			w := httptest.NewRecorder()
			Handler(x.src, opt).ServeHTTP(w, r)
			wantEqual(t, "status of GET /api/v1/status with the earlier ETag", w.Code, x.want)
		})
	}
}
