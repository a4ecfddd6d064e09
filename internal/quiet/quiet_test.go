package quiet_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	_ "github.com/VictoriaMetrics/metrics"

	_ "mailquorum/internal/quiet"
)

func TestRunsBeforeTheMetricsLibrary(t *testing.T) {
	cmd := exec.Command(os.Args[0], "-test.run=^$")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatal(err)
	}

	_, later, _ := strings.Cut(string(out), "init mailquorum/internal/quiet ")
	if !strings.Contains(later, "init github.com/VictoriaMetrics/metrics ") {
		t.Errorf("the order of initialization:\n%s", out)
	}
}
