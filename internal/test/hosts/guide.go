//go:build linux

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// Guide is the documentation for three machines: the first machine's configuration
// file, the commands that set up the cluster, and the page on daily operation.
//
// The commands are entered as written, except where the prose asks for more: each
// machine's file has its own name, `node run` gets its own terminal, files are copied
// from the first machine as needed, and the real pseudonym replaces the sample.
type Guide struct {
	daily  string
	config string
	Steps  []GuideStep
}

// GuideStep is a line to enter on a machine.
type GuideStep struct{ Machine, Line string }

// firstMachine is the machine where a cluster begins.
const firstMachine = "n1"

var (
	fenced    = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")
	prompt    = regexp.MustCompile(`(?m)^(n\d)\$ (.+)$`)
	principal = regexp.MustCompile(`principals create .* --out (\S+)`)
	pseudonym = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
)

// ReadGuide reads the pages on setting up a cluster and on daily operation.
func ReadGuide(t testing.TB, setupPath, dailyPath string) *Guide {
	t.Helper()
	setup := readText(t, setupPath)
	daily := readText(t, dailyPath)
	g := &Guide{daily: daily}
	_, steps, _ := strings.Cut(setup, "\n## Configure the nodes\n") // what comes before is about `up`, and has its own test
	for _, block := range fenced.FindAllStringSubmatch(steps, -1) {
		if block[1] == "yaml" {
			g.config = block[2]
		}
		for _, line := range prompt.FindAllStringSubmatch(block[2], -1) {
			g.Steps = append(g.Steps, GuideStep{line[1], line[2]})
		}
	}
	if g.config == "" || len(g.Steps) == 0 {
		t.Fatalf("%s lacks a configuration file or commands", setupPath)
	}
	return g
}

// configOf returns the configuration file for a machine.
func (g *Guide) configOf(name string) string { return strings.ReplaceAll(g.config, firstMachine, name) }

// Follow enters the guide's commands in order, and returns the output of the last one.
func (f *Fleet) Follow(g *Guide) (out string) {
	f.t.Helper()
	for _, o := range g.Steps {
		f.Node(o.Machine) // create all hosts before any program reads the hosts file
	}
	id := ""
	for _, o := range g.Steps {
		if id != "" {
			o.Line = pseudonym.ReplaceAllString(o.Line, id)
		}
		out = f.runStep(o)
		if made := principal.FindStringSubmatch(o.Line); made != nil {
			token := readText(f.t, filepath.Join(f.Node(o.Machine).home, made[1]))
			f.awaitKnown(strings.TrimSpace(token)) // a person would not type the next command this fast
		}
		if found := pseudonym.FindString(out); found != "" {
			id = found
		}
	}
	f.founder = f.Node(firstMachine)
	for _, role := range []string{"operator", "access", "auditor"} { // for the tests' own commands
		token := readText(f.t, filepath.Join(f.founder.home, "init", role+".token"))
		f.write(role, strings.TrimSpace(token))
	}
	return out
}

// runStep runs one line on a machine, and returns its output.
func (f *Fleet) runStep(step GuideStep) string {
	f.t.Helper()
	n, begun := f.Node(step.Machine), time.Now()
	n.fetch(step.Line)
	defer func() { f.t.Logf("%s$ %s: %v", step.Machine, step.Line, time.Since(begun).Round(time.Millisecond)) }()
	if strings.Contains(step.Line, " node run ") {
		p := n.start(n.shell("exec " + step.Line))
		p.AwaitLine(f.t, readyLine, defaultTimeout)
		return ""
	}
	stdout, stderr, code := run(prepare(n.shell(step.Line), n.home))
	if code != 0 {
		f.t.Fatalf("%s$ %s\nexit code %d\n%s%s", step.Machine, step.Line, code, stdout, stderr)
	}
	return stdout
}

// shell prepares a line for a shell on the node's machine, which finds the
// program as cloakroom.
func (n *Node) shell(line string) *exec.Cmd {
	return n.Place.Command(n.fleet.t.Context(), "env", "PATH="+filepath.Dir(n.fleet.Program)+":"+os.Getenv("PATH"), "sh", "-c", line)
}

// fetch copies the files that a line names from the first machine.
func (n *Node) fetch(line string) {
	n.fleet.t.Helper()
	for _, name := range strings.Fields(line) {
		here := filepath.Join(n.home, name)
		if _, err := os.Stat(here); err == nil || !filepath.IsLocal(name) {
			continue
		}
		if text, err := os.ReadFile(filepath.Join(n.fleet.Node(firstMachine).home, name)); err == nil {
			must(n.fleet.t, os.WriteFile(here, text, 0o600))
		}
	}
}

// RunDocumented runs a command from the page on daily operation on the node's machine, with an operator's token. The parameter of
// is a node's name, and replaces "n2" in the command.
func (n *Node) RunDocumented(g *Guide, command, of string) (stdout, stderr string, code int) {
	n.fleet.t.Helper()
	if !strings.Contains(g.daily, command) {
		n.fleet.t.Errorf("the page on daily operation does not mention %q", command)
	}
	return n.As("operator", strings.Fields(strings.ReplaceAll(command, "n2", of))...)
}
