package main

import (
	"strings"
	"testing"
)

// An invalid value is a usage error, and a misspelt name gets a suggestion.
func TestSettingsSetAppliesValidValuesAndExplainsBadNamesAndValues(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	f := initNode(t, "")
	f.start(t)
	for _, step := range []struct {
		name, value string
		more        []string
		code        int
		want        string
	}{
		{"cluster.dead_after", "90s", nil, 0, "cluster.dead_after is 90s"},
		{"cluster.dead_after", "80s", []string{"--json"}, 0, `"value": "80s"`},
		{"recovery.mod", "none", nil, 2, "did you mean recovery.mode?"},
		{"cluster.read_replicas", "true", nil, 0, "cluster.read_replicas is true"},
		{"cluster.read_replicas", "on", nil, 2, "want true or false"},
		{"dead_after", "90s", nil, 2, "did you mean cluster.dead_after?"},
		{"Cluster.Dead_After", "90s", nil, 2, "did you mean cluster.dead_after?"},
		{"a/b", "1", nil, 2, "`cloakroom settings show` lists them"},
		{"cluster.dead_after", "soon", nil, 2, "want a time such as 90s"},
		{"cluster.dead_after", "", nil, 2, "value is missing"},
		{"cluster.shards", "4", nil, 1, "for the life of the cluster"},
	} {
		args := append([]string{"settings", "set", step.name, step.value, "--addr", f.operator, "--token-file", f.tokens["operator"]}, step.more...)
		if code, out, stderr := runInProcess("", args...); code != step.code || !strings.Contains(out+stderr, step.want) {
			t.Errorf("%s %q: %d %s%s, want %d and %q", step.name, step.value, code, out, stderr, step.code, step.want)
		}
	}
	wantParts(t, succeeds(t, "settings", "show", "--addr", f.operator, "--token-file", f.tokens["operator"]), "only lowered")
}
