//go:build linux

package bench

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/hosts"
)

// The program itself is founded, filled, stopped, killed and unsealed: no other has a
// disk to come back from.
func TestRecoveryOfRealNodes(t *testing.T) {
	needsLock(t)
	cfg := quick(t)
	cfg.Cloakroom, cfg.Only = []string{hosts.Build(t, "")}, []string{"recovery"}
	cfg.Alone, cfg.Missed, cfg.Starts = []int{2000}, 100, 1
	report, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	v := report.Recovery
	if v.ImportNone <= 0 || v.ImportContinuous <= 0 || v.ResolveRatio <= 0 || v.Memory <= 0 || v.MostOnDisk <= v.Memory ||
		v.BackAfter <= 0 || v.SentToIt <= 0 || len(v.PowerCuts) != 1 || v.PowerCuts[0].ReadyAfter.Min <= 0 || len(v.Waits) != 1 {
		t.Errorf("got %+v", v)
	}
	text, err := os.ReadFile(filepath.Join(cfg.Out, "bench.md"))
	if err != nil || !strings.Contains(string(text), "| one node with 2,000 people is ready after the last share |") {
		t.Errorf("bench.md: %v:\n%s", err, text)
	}
}
