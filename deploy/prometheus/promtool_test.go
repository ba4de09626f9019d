package prometheus_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// needsPrograms skips a test unless `make packages` runs it. There, a missing program is a failure.
func needsPrograms(t *testing.T) {
	if os.Getenv("DIST") == "" {
		t.Skip("needs Prometheus: run make packages")
	}
}

func promtool(t *testing.T, input string, args ...string) string {
	t.Helper()
	cmd := exec.Command("promtool", args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func write(t *testing.T, dir, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(dir, name)
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestTheRulesPassTheirTests(t *testing.T) {
	needsPrograms(t)
	promtool(t, "", "check", "rules", "--lint-fatal", rulesFile)
	promtool(t, "", "test", "rules", ruleTestsFile)
}

func TestPromtoolAcceptsEveryDashboardQuery(t *testing.T) {
	needsPrograms(t)
	text := "groups:\n- name: panels\n  rules:\n"
	for i, q := range dashboardQueries(t) {
		text += fmt.Sprintf("  - {alert: %q, expr: %q}\n", fmt.Sprint(q.of, " ", i), q.expr)
	}
	promtool(t, "", "check", "rules", write(t, t.TempDir(), "panels.yml", text))
}
