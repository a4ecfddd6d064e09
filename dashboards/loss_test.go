package dashboards

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// writeRegions returns promtool's series for three hours in which regions take turns, one each so many minutes. The bad
// ones are refused from minute 60 to 150.
func writeRegions(regions, bad string, every int) (all []map[string]string) {
	for k, region := range regions {
		var delivered, refused int
		values, isUp := map[string]string{}, 1
		for minute := range 181 {
			if minute%(every*len(regions)) == k*every {
				isUp = 1
				if strings.ContainsRune(bad, region) && minute >= 60 && minute < 150 {
					isUp = 0
				}
				delivered, refused = delivered+isUp, refused+1-isUp
			}

			for series, v := range map[string]int{
				`mailquorum_canary_outcomes_total{route="r",outcome="delivered",`: delivered,
				`mailquorum_canary_outcomes_total{route="r",outcome="refused",`:   refused,
				`mailquorum_route_up{route="r",`:                                  isUp,
				`mailquorum_region_severity{`:                                     9 * (1 - isUp),
			} {
				values[series] += fmt.Sprint(v, " ")
			}
		}

		for series, v := range values {
			labels := fmt.Sprintf(`job="m",service="s",domain="d",direction="internal",region="%c"}`, region)
			all = append(all, map[string]string{"series": series + labels, "values": strings.TrimSpace(v)})
		}
	}
	return all
}

func TestTheOverviewsLossIsWhatMostRegionsSee(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("there is no promtool")
	}
	variables := strings.NewReplacer("$__interval", "15s", "$__rate_interval", "1m", "$job", "m", "$domain", ".*")
	peak := "max(max_over_time((" + variables.Replace(domains.agreedLoss("direction")) + ")[120m:2m]))"

	type object = map[string]any
	var tests []object
	for _, c := range []struct {
		regions, bad string
		every, want  int
	}{
		{"abc", "c", 16, 0}, {"abc", "c", 4, 0}, {"abcde", "de", 2, 0}, {"ab", "b", 4, 0}, {"abcd", "cd", 2, 0},
		{"abc", "bc", 4, 1}, {"abc", "abc", 16, 1}, {"a", "a", 4, 1},
	} {
		tests = append(tests, object{
			"name": fmt.Sprintf("%+v", c), "interval": "1m", "input_series": writeRegions(c.regions, c.bad, c.every),
			"promql_expr_test": []object{{"expr": peak, "eval_time": "180m", "exp_samples": []object{{"labels": "{}", "value": c.want}}}},
		})
	}

	path := filepath.Join(t.TempDir(), "loss.yml")
	text, _ := json.Marshal(object{"tests": tests})
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
