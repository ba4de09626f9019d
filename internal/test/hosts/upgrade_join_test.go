//go:build linux

package hosts

import (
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

// startAtLevel7 returns a cluster that 0.9.0 has founded, and the path of that release. Its three nodes run the current program.
func startAtLevel7(t *testing.T) (f *Fleet, ninth string) {
	ninth = buildRelease(t, ninthRelease)
	f = newFleet(t, nil)
	f.withProgram(ninth, func() { f.Bootstrap("n1") })
	f.Join(f.Node("n1"), "n2", "n3") // a released member accepts a request that states a level
	f.AwaitSettled(3, defaultTimeout)
	replaceProgram(t, f.Node("n1"), f.Program, f.Program)
	return f, ninth
}

func (f *Fleet) withProgram(program string, do func()) {
	before := f.Program
	f.Program = program
	do()
	f.Program = before
}

func TestIntegrationANodeOfTheEighthReleaseIsRefusedAtLevel7(t *testing.T) {
	integration(t)
	t.Parallel()
	eighth := buildRelease(t, eighthRelease)
	f, _ := startAtLevel7(t)
	n1, n2, n4 := f.Node("n1"), f.Node("n2"), f.Node("n4")
	f.withProgram(eighth, func() { n4.Start(f.JoinToken(n1, "n4")) })
	log := n4.wantExit("the cluster is at level 7, and this node's program knows no level above 6: install ")
	if strings.Count(log, "another write holds this place") > 1 {
		t.Errorf("the refusal repeats itself:\n%s", log)
	}
	for _, name := range []string{"n1", "n2", "n3"} { // only one of them has refused the node
		f.Node(name).followStanding("give up its join", func(string) {})
	}
	n2.follow("or give up its join with `cloakroom nodes remove ", func(string) { n2.Do("operator", "nodes", "remove", "n4") })
}

// The cluster begins at level 7, where 0.9.0 may join, and is then raised.
func TestIntegrationANodeTooOldForTheClusterLevelIsRefusedAtJoin(t *testing.T) {
	integration(t)
	t.Parallel()
	f, ninth := startAtLevel7(t)
	n1, n2, n5, n6 := f.Node("n1"), f.Node("n2"), f.Node("n5"), f.Node("n6")

	// The level is raised between the registration of n5 and its first start.
	f.withProgram(ninth, func() { f.Do("node", "join", "--config", n5.Config(), "--join-token-file", f.JoinToken(n1, "n5")) })
	n1.Do("operator", "settings", "set", "level", "8")
	const refusal = "the cluster is at level 8, and this node's program is 0.9.0 or older, which knows no level above 7: install "
	f.withProgram(ninth, func() { n5.Start("") })
	if log := n5.wantExit(refusal); strings.Contains(log, "took the keys") {
		t.Errorf("n5 got the keys:\n%s", log)
	}
	n2.follow("upgrade the program on ", func(string) { n5.Run("") })

	token := f.JoinToken(n1, "n6")
	f.withProgram(ninth, func() { n6.Start(token) })
	n6.wantExit(refusal)
	n1.wantNoFinding("n6")
	n6.Run(token)
}
