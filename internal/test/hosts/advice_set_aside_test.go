//go:build linux

package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const oldLogsPage = "recovery-old-logs.md"

// stoppedShard is a cluster of five nodes, in which the two nodes with the last writes of shard 0 are off, and removed.
type stoppedShard struct {
	*Fleet
	at     *Node   // holds no replica of that shard
	dark   []*Node // were removed
	worker string  // a token
	people int
}

// stopShard stores most of the people while one holder of shard 0 is down. Then the other two lose their power, and it returns.
func stopShard(f *Fleet, shards int) *stoppedShard {
	// A random key decides each person's shard. Of four shards, shard 0 gets fewer than two of the late people once in a million runs.
	const early, late = 20, 60
	all := []string{"n1", "n2", "n3", "n4", "n5"}
	n1 := f.startCluster(shards, all...)
	Await(f.t, defaultTimeout, func() error { return n1.Balanced(all...) })
	n1.awaitOutput("tolerates the loss of", "status")
	n1.awaitHealthy()
	sight, err := n1.Groups()
	must(f.t, err)
	var holders []*Node
	for _, m := range sight.Shards[0].Members {
		holders = append(holders, f.Node(m.Node))
	}
	others := slices.DeleteFunc(all, func(name string) bool { return slices.Contains(holders, f.Node(name)) })
	c := &stoppedShard{Fleet: f, at: f.Node(others[0]), dark: holders[1:], people: early + late}
	c.worker = f.Principal(n1, "app", "--action", "deposit,read,resolve,erase,schema-read", "--all-fields")
	for i := range c.people {
		if i == early {
			holders[0].Process().Kill()
		}
		c.at.awaitStatus(c.worker, "PUT", "/v1/subjects/"+personNumber(i), 200, 201)
	}
	for _, n := range c.dark {
		n.Process().Kill()
	}
	holders[0].Start("")
	for _, n := range c.dark {
		c.at.runAdvice("`cloakroom nodes remove " + n.Name + " --dead`")
	}
	holders[0].Process().AwaitLine(f.t, readyLine, defaultTimeout)
	return c
}

// unavailable returns the people whom the cluster cannot show.
func (c *stoppedShard) unavailable() (ids []string) {
	for i := range c.people {
		if a := c.at.send(c.operators, c.worker, "GET", "/v1/subjects/"+personNumber(i), ""); a.code == 503 {
			ids = append(ids, personNumber(i))
		}
	}
	return ids
}

// awaitOldLogs waits until `health` names the old logs of each removed node.
func (c *stoppedShard) awaitOldLogs() {
	c.t.Helper()
	for _, n := range c.dark {
		c.at.awaitFinding(n.Name + " keeps old logs in " + filepath.Join(n.Data(), "shards", "aside"))
	}
}

func TestAdviceToRejoinBringsAStoppedShardBack(t *testing.T) {
	t.Parallel()
	c := stopShard(slowFleet(t), 4)
	for _, n := range c.dark {
		n.Start("")
		n.followExit("start this one again with --join-token-file", func() { n.Start(c.JoinToken(c.at, n.Name)) })
	}
	c.at.awaitHealthy()
	for i := range c.people {
		c.at.awaitStatus(c.worker, "GET", "/v1/subjects/"+personNumber(i), 200)
	}
	c.at.wantNoFinding("set-aside", "accept-loss")
}

func TestAdviceOnLogsThatWereSetAside(t *testing.T) {
	t.Parallel()
	c := stopShard(slowFleet(t), 4)
	c.at.recover()
	for _, n := range c.dark {
		n.Run(c.JoinToken(c.at, n.Name))
	}
	lost := c.unavailable()
	if len(lost) < 2 {
		t.Fatalf("the recovery has lost %d people, want several", len(lost))
	}
	erased := lost[0]
	c.at.awaitStatus(c.worker, "DELETE", "/v1/subjects/"+erased, 200)

	name, aside := c.dark[0].Name, filepath.Join(c.dark[0].Data(), "shards", "aside")
	c.awaitOldLogs()
	for _, command := range []string{"wiped", "drain", "remove"} {
		if _, stderr, code := c.at.As("operator", "nodes", command, name); code == 0 || !strings.Contains(stderr, aside) {
			t.Errorf("nodes %s: exit code %d\n%s", command, code, stderr)
		}
	}

	c.dark[0].stop()
	c.at.awaitOutput("it does not answer, and may keep old logs", "nodes", "drain", name)
	c.dark[0].Run("")

	c.at.follow("get the missing people back: restore a new backup as a second cluster", func(string) {
		if _, stderr, _ := c.at.As("operator", "shards", "accept-loss"); !strings.Contains(stderr, aside) {
			t.Errorf("accept-loss does not name the logs:\n%s", stderr)
		}
		c.importFromOldLogs(erased, func() {})
		c.at.Do("operator", "shards", "accept-loss", "--yes")
	})
	for i := range c.people {
		want := 200
		if personNumber(i) == erased {
			want = 404
		}
		c.at.awaitStatus(c.worker, "GET", "/v1/subjects/"+personNumber(i), want)
	}
	Await(t, defaultTimeout, func() error { // the finding that was followed may have been about the other node
		if _, printed := c.at.findings(); strings.Contains(printed, aside) {
			return fmt.Errorf("health still names the logs:\n%s", printed)
		}
		return nil
	})
	if _, err := os.Stat(aside); err == nil {
		t.Error("the logs have outlasted the loss")
	}
	for _, command := range []string{"wiped", "drain", "remove"} {
		c.at.Do("operator", "nodes", command, name)
	}
}

func TestAdviceToAcceptALossBetweenTheExportAndTheImport(t *testing.T) {
	t.Parallel()
	c := stopShard(slowFleet(t), 4)
	c.at.recover()
	for _, n := range c.dark {
		n.Run(c.JoinToken(c.at, n.Name))
	}
	lost := c.unavailable()
	c.at.awaitStatus(c.worker, "DELETE", "/v1/subjects/"+lost[0], 200)
	c.awaitOldLogs()
	c.importFromOldLogs(lost[0], func() {
		c.at.Do("operator", "shards", "accept-loss", "--yes")
		c.at.awaitStatus(c.worker, "GET", "/v1/subjects/"+lost[1], 404)
		c.at.awaitStatus(c.worker, "DELETE", "/v1/subjects/"+lost[1], 404)
	})
	c.at.awaitStatus(c.worker, "GET", "/v1/subjects/"+lost[0], 404)
	for _, id := range lost[1:] {
		c.at.awaitStatus(c.worker, "GET", "/v1/subjects/"+id, 200)
	}
}

// importFromOldLogs takes the steps of the manual, and enters its commands as they stand there.
func (c *stoppedShard) importFromOldLogs(erased string, beforeImport func()) {
	t := c.t
	findings, _ := c.at.findings()
	for _, f := range findings {
		if path := regexp.MustCompile(`keeps old logs in (\S+),`).FindStringSubmatch(f.Text); path != nil {
			must(t, exec.Command("cp", "-a", path[1]+"/.", filepath.Join(c.Dir, "aside")).Run())
		}
	}
	list := "key,pseudonym\n"
	for i := range c.people {
		list += fmt.Sprintf("%d,%s\n", i, personNumber(i))
	}
	must(t, os.WriteFile(filepath.Join(c.Dir, "map.csv"), []byte(list), 0o600))
	must(t, os.WriteFile(filepath.Join(c.Dir, "share"), []byte(c.Shares[0]), 0o600))

	spare := c.Node("spare")
	var printed string
	for _, block := range fenced.FindAllStringSubmatch(readText(t, recoveryFolder+oldLogsPage), -1) {
		for line := range strings.Lines(strings.TrimSpace(block[2])) {
			if strings.Contains(line, "cloakroom import") {
				beforeImport()
			}
			printed += c.enter(spare, strings.TrimSpace(line), printed)
		}
	}
	spare.stop()
	exported, err := os.ReadFile(filepath.Join(c.Dir, "people.csv"))
	must(t, err)
	if strings.Contains(string(exported), erased) {
		t.Error("the second cluster has shown an erased person")
	}
}

// enter runs one command of the manual. earlier is what the commands before it have printed.
func (c *stoppedShard) enter(spare *Node, line, earlier string) (printed string) {
	last := func(pattern string) string {
		found := regexp.MustCompile(pattern).FindStringSubmatch(earlier)
		if found == nil {
			return ""
		}
		return found[1]
	}
	line = strings.NewReplacer("/mnt/", c.Dir+"/", "SPARE:8200", spare.URL(), "SPARE:8201", spare.Place.Address(Operator),
		"CLUSTER-FINGERPRINT", last(`cluster +(\S+)`), "NODE-FINGERPRINT", last(`Its fingerprint is (\S+)\.`)).Replace(line)
	if strings.Contains(line, " node run ") {
		spare.start(spare.shell("exec "+line)).AwaitLine(c.t, "stage=sealed", defaultTimeout)
		return ""
	}
	if strings.HasPrefix(line, "rm ") {
		spare.stop()
	}
	cmd := prepare(spare.shell(line), c.Dir)
	cmd.Env = append(cmd.Env, "CLOAKROOM_ADDR="+c.at.URL(), "CLOAKROOM_OPERATOR_ADDR="+c.at.Place.Address(Operator),
		"CLOAKROOM_TOKEN_FILE="+c.token("operator"))
	stdout, stderr, code := run(cmd)
	c.t.Logf("$ %s\n%s%s", line, stdout, stderr)
	if code == 1 && strings.Contains(stderr, "the export is written") {
		return stdout + stderr // the manual expects that, because the map lists an erased person
	}
	c.must([]string{line}, stdout, stderr, code)
	return stdout + stderr
}
