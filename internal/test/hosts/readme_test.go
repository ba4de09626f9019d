//go:build linux

package hosts

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// readmeCommands returns the commands of the first block below a heading of README.md.
func readmeCommands(t *testing.T, heading string) string {
	t.Helper()
	_, section, _ := strings.Cut(readText(t, "../../../README.md"), "# "+heading+"\n")
	var script strings.Builder
	for line := range strings.Lines(fenced.FindString(section)) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			script.WriteString(command)
		}
	}
	if script.Len() == 0 {
		t.Fatalf("README.md has no commands below %q", heading)
	}
	return script.String()
}

func TestTheReadmeShowsAPageOfNames(t *testing.T) {
	t.Parallel()
	needsLock(t)
	host := NewNetwork(t).Host("desk") // where all ports are free
	home := t.TempDir()
	p := start(t, prepare(host.Command(t.Context(), program(t, ""), "dev", "--nodes", "3"), home))
	t.Cleanup(func() { p.Stop(defaultTimeout) })
	p.AwaitLine(t, "Begin with", defaultTimeout)
	token := regexp.MustCompile(`(?m)^token (\S+)$`).FindStringSubmatch(p.Log())[1]
	script := strings.Replace(readmeCommands(t, "Show a page of names"), "…", token, 1)
	out, stderr, code := run(prepare(host.Command(t.Context(), "bash", "-ec", script), home))
	for _, want := range []string{`{"display_name":"Ada Lovelace"}`, `{"display_name":"Alan Turing"}`, `"missing":[]`} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("got exit code %d and %s%s, want %s", code, out, stderr, want)
		}
	}
}

// `make cluster` starts three nodes that work, lets a fourth join and leave, and leaves nothing behind.
func TestMakeClusterStartsNodesThatRunTheReadmeCommandsAndCleansUp(t *testing.T) {
	t.Parallel() // most of the time it waits
	needsLock(t)
	network, folder := NewNetwork(t), t.TempDir()
	host := network.Host("desk") // where all ports are free
	script, err := filepath.Abs("../../../docs/cluster.sh")
	must(t, err)
	home := t.TempDir()
	p := start(t, prepare(host.Command(t.Context(), "env", "TMPDIR="+folder, script, program(t, ""), "8200"), home))
	t.Cleanup(func() { p.Stop(defaultTimeout) }) // it has ended, unless the test failed
	p.AwaitLine(t, "Ctrl-C here ends them all", defaultTimeout)
	left := func() []string {
		list, err := filepath.Glob(filepath.Join(folder, "*"))
		must(t, err)
		return list
	}
	const orders = `. "$0"/env && cloakroom status && cloakroom resolve --field display_name \
		--addr http://127.0.0.1:8220 --token-file app.token \
		"$(echo '{"display_name":"Ada Lovelace"}' | cloakroom deposit --addr http://127.0.0.1:8200 --token-file app.token)"`
	out, stderr, code := run(prepare(host.Command(t.Context(), "sh", "-c", orders, left()[0]), home))
	if code != 0 || !strings.Contains(out, "Ada Lovelace") {
		t.Errorf("exit code %d: %s%s", code, out, stderr)
	}
	joinAndLeave := `. "$0"/env` + "\n" + readmeCommands(t, "Add and remove a node")
	out, stderr, code = run(prepare(host.Command(t.Context(), "bash", "-ec", joinAndLeave, left()[0]), home))
	if code != 0 {
		t.Errorf("the commands of README.md: exit code %d: %s%s", code, out, stderr)
	}
	if err := p.Stop(defaultTimeout); err != nil || len(left()) > 0 {
		t.Errorf("stopped: %v, left %v\n%s", err, left(), p.Log())
	}
}
