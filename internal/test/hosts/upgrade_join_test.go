//go:build linux

package hosts

import (
	"fmt"
	"strings"
	"testing"
)

// wantExit waits until the node's process has failed, and returns its log, which must have that text.
func (n *Node) wantExit(text string) (log string) {
	t, p := n.fleet.t, n.Process()
	t.Helper()
	if code := p.AwaitEnd(t, defaultTimeout); code == 0 || !strings.Contains(p.Log(), text) {
		t.Fatalf("%s ended with %d, and does not say %q:\n%s", n.Name, code, text, p.Log())
	}
	return p.Log()
}

func (f *Fleet) withProgram(program string, do func()) {
	before := f.Program
	f.Program = program
	do()
	f.Program = before
}

// The cluster begins at the level of the last release, whose nodes may join it, and is then raised.
func TestIntegrationANodeTooOldForTheClusterLevelIsRefusedAtJoin(t *testing.T) {
	integration(t)
	t.Parallel()
	old := buildRelease(t, lastRelease)
	f := newFleet(t, nil)
	f.withProgram(old, func() { f.Bootstrap("n1") })
	n1, n2, n4, n5 := f.Node("n1"), f.Node("n2"), f.Node("n4"), f.Node("n5")
	f.Join(n1, "n2", "n3")
	f.AwaitSettled(3, defaultTimeout)
	replaceProgram(t, n1, f.Program, f.Program)

	// The level is raised between the registration of n4 and n5, and their first start.
	f.withProgram(old, func() {
		for _, n := range []*Node{n4, n5} {
			f.Do("node", "join", "--config", n.Config(), "--join-token-file", f.JoinToken(n1, n.Name))
		}
	})
	n1.Do("operator", raiseLevel...)
	refusal := fmt.Sprintf("knows no level above %d: install ", lastLevel)
	wantRefused := func(n *Node, joinToken string) {
		t.Helper()
		f.withProgram(old, func() { n.Start(joinToken) })
		if log := n.wantExit(refusal); strings.Contains(log, "took the keys") {
			t.Errorf("%s got the keys:\n%s", n.Name, log)
		}
	}
	wantRefused(n4, "")
	n2.follow("or give up its join with `cloakroom nodes remove ", func(string) { n2.Do("operator", "nodes", "remove", "n4") })
	wantRefused(n5, "")
	n2.follow("upgrade the program on ", func(string) { n5.Run("") })

	n6, token := f.Node("n6"), f.JoinToken(n1, "n6")
	wantRefused(n6, token)
	n1.wantNoFinding("n6")
	n6.Run(token)
}
