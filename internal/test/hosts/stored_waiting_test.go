//go:build linux

package hosts

import (
	"regexp"
	"strings"
	"testing"
)

// The start of an older cluster raises its level, which needs every member.
func TestAnOlderClusterWaitsForASilentMemberUntilAnOperatorActs(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		version string
		remedy  func(c *storedCluster, action string)
	}{
		"start":  {"0.11.0", func(c *storedCluster, _ string) { c.Node("n3").Start("") }},
		"remove": {"0.2.0", func(c *storedCluster, action string) { c.Node("n1").runAdvice(action) }},
		"recover": {"0.11.0", func(c *storedCluster, _ string) {
			c.Node("n2").Process().Kill()
			c.Shares = []string{c.text("share")}
			c.Node("n1").recover("--fingerprint", c.Fingerprint, "--gone", "n2,n3")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := unpackStored(t, test.version)
			c.startUnsealed("n1", "n2")
			n1 := c.Node("n1")
			n1.awaitFinding("it needs an answer from n3 to raise the cluster's level, but n3 at ")
			if a := n1.send(c.operators, c.text("app.token"), "GET", "/v1/subjects/"+storedID+"1", ""); a.code != 503 {
				t.Errorf("a read below the floor: got %v, want 503", a)
			}
			if _, stderr, code := n1.As("operator", "nodes", "drain", "n2"); code == 0 || !strings.Contains(stderr, "waits for a member") {
				t.Errorf("a drain below the floor: exit code %d\n%s", code, stderr)
			}
			n1.followStanding("if it is gone for good, run `cloakroom nodes remove n3 --dead`", func(action string) { test.remedy(c, action) })
			n1.Process().AwaitLine(t, readyLine, defaultTimeout)
			// A recovery uses up the budgets for reads, so writes show who is there.
			c.call(n1, "PATCH", "subjects/"+storedID+"1", `{"fields":{"name":"Ada"}}`, 200, "version")
			c.call(n1, "PUT", "subjects/"+storedID+"3", `{"fields":{"name":"Cem"}}`, 409, "erased")
		})
	}
}

func TestIntegrationALateMemberIsAdmittedWhileTheOthersWaitForIt(t *testing.T) {
	integration(t)
	t.Parallel()
	f := newFleet(t, nil)
	f.withProgram(buildRelease(t, tooOldRelease), func() {
		f.BootstrapThree().Do("operator", "settings", "set", "cluster.handover_window", "1s")
		f.AwaitSettled(3, defaultTimeout)
	})
	for _, name := range threeNames {
		f.Node(name).Process().Kill()
	}
	n1, n2, n3 := f.Node("n1"), f.Node("n2"), f.Node("n3")
	f.write("share", f.Shares[0])
	for _, n := range []*Node{n1, n2} {
		n.Start("").AwaitLine(t, "stage=sealed", defaultTimeout)
		f.Do("unseal", "--share-file", f.token("share"), "--addr", n.Place.Address(Operator))
	}
	n1.Process().AwaitLine(t, "it needs an answer from n3", defaultTimeout) // it is logged long after the window has ended
	n3.Start("").AwaitLine(t, "stage=pending", defaultTimeout)
	n1.followStanding("run `cloakroom nodes admit n3 FINGERPRINT` at another node", func(string) {
		fingerprint := regexp.MustCompile(` fingerprint=(\S+)`).FindStringSubmatch(n3.Process().Log())[1]
		n1.Do("operator", "nodes", "admit", "n3", fingerprint)
	})
	for _, name := range threeNames {
		f.Node(name).Process().AwaitLine(t, readyLine, defaultTimeout)
	}
}
