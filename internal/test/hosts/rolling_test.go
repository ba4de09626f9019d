//go:build linux

package hosts

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// The loop in docs/operate/routine.md restarts all nodes under load, with another build. No
// request fails, no node warns, and nothing is lost.
//
// A stall of the machine rightly causes failures and warnings, so it excuses those of that moment. A round with any
// other warning is repeated, because the test cannot see every stall. The third such round fails. STRICT=1 excuses nothing.
func TestRollingUpgradeUnderLoadFailsNoRequestAndLosesNoData(t *testing.T) {
	t.Parallel() // most of the time it waits
	next := program(t, "v0.0.0-next")
	stalls := watchStalls(t)
	f, n1 := startThreeNodes(t, nil)
	load := f.StartLoad(f.Principal(n1, "worker", workerGrant...), 4, 40*time.Millisecond, f.Serving)
	load.awaitRequests(t, 30)
	f.Program = next
	read := map[*Process]int{}
	var before LoadStats
	for round := 1; ; round++ {
		processes := f.rollingRestart(t, n1, func(name string) {
			before = stalls.checkFailures(t, load, "the restart of "+name, before)
		})
		warnings := stalls.unexcused(t, newWarnings(processes, read))
		if len(warnings) == 0 {
			break
		}
		t.Logf("round %d:\n%s", round, strings.Join(warnings, "\n"))
		if os.Getenv("STRICT") != "" || round == 3 {
			t.Fatalf("%d warnings that no stall explains, want none", len(warnings))
		}
	}
	if out := n1.Do("operator", "status"); !strings.Contains(out, "v0.0.0-next") {
		t.Errorf("not the new version:\n%s", out)
	}
	tally := load.Stop()
	report(t, "wrong", append(tally.Wrong, load.Verify()...))

	f.Node("n3").Process().Kill()
	n1.wantProblem(t, "node-down") // although it has heard n3 a moment ago
}

// wantProblem fails the test unless `health` at that node reports the problem at the first try.
func (n *Node) wantProblem(t *testing.T, problem string) {
	t.Helper()
	if out, stderr, code := n.As("operator", "health", "--json"); code != 3 || !strings.Contains(out, `"code": "`+problem+`"`) {
		t.Errorf("health at %s: exit code %d, want 3 and %s\n%s%s", n.Name, code, problem, out, stderr)
	}
}

// rollingScript returns the loop as the page prints it.
func rollingScript(t *testing.T) string {
	t.Helper()
	page := readText(t, "../../../docs/operate/routine.md")
	for _, block := range fenced.FindAllStringSubmatch(page, -1) {
		if strings.Contains(block[2], "for node in") {
			return block[2]
		}
	}
	t.Fatal("the page has no loop")
	return ""
}

// rollingRestart runs that loop against one node, calls done after each restart, and returns the old and the new processes. A fake
// ssh lets the test restart each node, without waiting until it is ready.
func (f *Fleet) rollingRestart(t *testing.T, at *Node, done func(name string)) (processes []*Process) {
	t.Helper()
	cmd := prepare(at.shell("exec 2>&1; ssh() { echo \"restart ${1%%.*}\"; read -r _; }\n"+rollingScript(t)), f.Dir)
	cmd.Env = append(cmd.Env, "CLOAKROOM_OPERATOR_ADDR="+at.Place.Address(Operator), "CLOAKROOM_TOKEN_FILE="+f.token("operator"))
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	var n *Node
	for lines := bufio.NewScanner(out); lines.Scan(); {
		t.Log(lines.Text())
		if name, restart := strings.CutPrefix(lines.Text(), "restart "); restart {
			n = f.Node(name)
			old := n.Process()
			if err := old.Stop(90 * time.Second); err != nil {
				t.Fatalf("stop %s: %v\n%s", name, err, old.Log())
			}
			processes = append(processes, old, n.Start(""))
			fmt.Fprintln(in)
		} else if n != nil && lines.Text() == "the cluster is well" {
			done(n.Name)
		}
	}
	if err := cmd.Wait(); err != nil || len(processes) != 2*3 {
		t.Fatalf("the loop ended after %d restarts: %v", len(processes)/2, err)
	}
	return processes
}

// newWarnings returns the warnings and errors beyond what was read of each log. The one
// about memory.lock is true: the tests set it.
func newWarnings(processes []*Process, read map[*Process]int) (lines []string) {
	for _, p := range processes {
		log := p.Log()
		for line := range strings.Lines(log[read[p]:]) {
			if (strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR")) && !strings.Contains(line, "unusually many people") &&
				!strings.Contains(line, "memory.lock is off") {
				lines = append(lines, strings.TrimSpace(line))
			}
		}
		read[p] = len(log)
	}
	return lines
}
