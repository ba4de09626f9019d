package healthcode

import (
	"fmt"
	"testing"

	"cloakroom/internal/test/golden"
)

func TestEveryCodeHasARowWithItsOwnName(t *testing.T) {
	seen := map[string]bool{}
	for code, r := range table {
		switch {
		case r.name == "":
			t.Errorf("constant number %d, after %s, has no row in table.go", code, table[max(0, code-1)].name)
		case seen[r.name]:
			t.Errorf("two rows have the name %s", r.name)
		}
		seen[r.name] = true
	}
}

func TestTheReferenceMatchesTheTable(t *testing.T) {
	want := []byte("# Health codes\n\n" +
		"[`cloakroom health`](../operate/monitoring.md#the-health-command) prints a line for each finding, and `--json` adds its code. A *problem* makes\n" +
		"the command exit with 3. A *warning* needs your attention, but the command still exits with 0. A *note* describes what your set-up\n" +
		"has chosen. The finding itself has the exact advice for your cluster, so follow it where it says more than this reference.\n\n" +
		"`go test ./internal/healthcode -update` generates this reference from `internal/healthcode/table.go`.\n")
	var last topic
	seen := map[topic]bool{}
	for _, r := range table {
		if r.topic != last {
			if seen[r.topic] {
				t.Fatalf("the topic %q begins again at %s: keep the constants of one topic together", r.topic, r.name)
			}
			want = fmt.Appendf(want, "\n## %s\n", r.topic)
		}
		last = r.topic
		seen[r.topic] = true
		want = fmt.Appendf(want, "\n### `%s`\n\n**%s:** %s\n\n**What to do:** %s\n", r.name, r.severity, r.meaning, r.remedy)
	}
	golden.Check(t, "../../docs/reference/health.md", want)
}
