package dashboards

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// allowedZeros lists, for each zero value of JSON, the ends of the paths at which Grafana's schema allows it and we
// mean it. Look an option up in that schema before you add it: https://github.com/grafana/kind-registry.
var allowedZeros = map[any][]string{
	"":  {".links[Dashboards].tooltip", ".targets.legendFormat"},
	nil: {".steps.value"}, // the first threshold begins at minus infinity
	0.0: {
		".builtIn", ".fiscalYearStartMonth", ".gridPos.x", ".gridPos.y", ".defaults.decimals", ".defaults.min",
		".steps.value", ".custom.lineWidth", ".overrides.properties.value", ".options.frameIndex", ".indexByName.domain",
	},
}

// walk visits each value of decoded JSON that is neither an object nor a list. A path has no indexes.
func walk(path string, value any, visit func(path string, value any)) {
	switch value := value.(type) {
	case map[string]any:
		if title, ok := value["title"].(string); ok {
			path += "[" + title + "]"
		}
		for key, inner := range value {
			walk(path+"."+key, inner, visit)
		}
	case []any:
		for _, inner := range value {
			walk(path, inner, visit)
		}
	default:
		visit(path, value)
	}
}

// The SDK writes Go's zero value for a required option that nobody has set, and Grafana does not replace that with its
// default. With an empty orientation, a stat panel shows only its first value, which would hide a dead node.
func TestNoOptionHasAZeroValueByAccident(t *testing.T) {
	files, _ := filepath.Glob("*.json")
	if len(files) == 0 {
		t.Fatal("there are no dashboards")
	}

	for _, file := range files {
		var decoded any
		_, text := readDashboard(t, file)
		if err := json.Unmarshal([]byte(text), &decoded); err != nil {
			t.Fatal(err)
		}

		walk(file, decoded, func(path string, value any) {
			isAt := func(end string) bool { return strings.HasSuffix(path, end) }
			if allowed, isZero := allowedZeros[value]; isZero && !slices.ContainsFunc(allowed, isAt) {
				t.Errorf("%s is %#v: set it in the builder", path, value)
			}
			if isAt(".perPage") {
				t.Errorf("%s draws a pager", path)
			}
		})
	}
}
