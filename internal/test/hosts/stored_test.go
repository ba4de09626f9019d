//go:build linux

package hosts

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cloakroom/internal/feature"
)

// These tests open the folders and backups that the releases' own programs wrote. testdata/stored/save.sh says what is in them.
//
// They must pass on any later day. The values are kept for 75 years, and no token expires. Nodes renew their expired certificates once
// they are unsealed, and wait an hour after their start before they carry out an erasure that is due. So compare no time with the present.

// storedID is a pseudonym without its last digit.
const storedID = "00000000-0000-4000-8000-00000000000"

var threeNames = []string{"n1", "n2", "n3"}

// A storedCluster is a fleet whose folder holds what a release has stored.
type storedCluster struct {
	*Fleet
	t     *testing.T
	minor int // of the release's version
}

func TestWhatEachReleaseStoredOpensWhole(t *testing.T) {
	t.Parallel()
	for _, r := range releaseHeading.FindAllStringSubmatch(readText(t, sourceTree+"/CHANGELOG.md"), -1) {
		version := r[1]
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := unpackStored(t, version)
			c.startFolders()
			n1 := c.Node("n1")
			c.wantRaised(threeNames...)
			if c.minor == 1 {
				c.wantOnlyTheDirectory(n1)
			} else {
				for _, name := range threeNames {
					c.wantPeople(c.Node(name))
				}
			}
			c.wantAudit(n1)
			c.wantReceipt(n1)
			if c.minor < 3 { // it has no backups
				return
			}
			for _, name := range threeNames {
				c.Node(name).Process().Kill()
			}
			cluster := regexp.MustCompile(`cluster_fingerprint=(\S+)`).FindStringSubmatch(n1.Process().Log())[1]
			restored := c.restore("backup.tar", cluster)
			c.wantRaised(restored.Name)
			c.wantPeople(restored)
		})
	}
}

// Three memory-only nodes of `up` were stopped in order, and their newest backup has all 40 people. After the raise, no shard
// may restart empty while n1 loads the backup.
func TestAStoppedMemoryOnlyClusterOfAnOlderReleaseLoadsItsWholeBackup(t *testing.T) {
	t.Parallel()
	c := unpackStored(t, "0.11.0-memory-only")
	n1 := c.Node("n1")
	c.startUpFolders(threeNames...)
	c.awaitFortyPeople(n1)
	c.AwaitSettled(3, defaultTimeout)
	n1.Do("operator", "shards", "accept-loss", "--yes")
	if got := n1.Do("operator", "backup", "save", "after.tar"); !strings.Contains(got, " 40 people") {
		t.Errorf("the next backup:\n%s", got)
	}
	must(t, n1.Process().Stop(defaultTimeout)) // so that its backup job has ended before the folder is removed
}

// 0.12.0 does not say whether it loads backups, and restarts lost shards empty if it leads the directory.
func TestIntegrationAnOlderMemoryOnlyClusterLoadsNothingWhileAMemberRunsTheLastRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	old := buildRelease(t, lastRelease)
	c := unpackStored(t, "0.11.0-memory-only")
	n1, n3 := c.Node("n1"), c.Node("n3")
	c.startUpFolders("n1", "n2")
	n1.awaitFinding("it needs an answer from n3")
	n3.startUp(old)
	n1.followStanding("and restart there", func(string) {
		n3.Process().Kill()
		n3.startUp(c.Program)
	})
	c.awaitFortyPeople(n1)
	c.AwaitSettled(3, defaultTimeout)
	n1.Process().Kill() // so that its backup job has ended before the folder is removed
}

func (c *storedCluster) awaitFortyPeople(n *Node) {
	var ids []string
	for i := 10; i < 50; i++ {
		ids = append(ids, fmt.Sprintf("00000000-0000-4000-8000-%012d", i))
	}
	request := `{"ids":["` + strings.Join(ids, `","`) + `"],"fields":["name"]}`
	Await(c.t, defaultTimeout, func() error {
		a := n.send(c.operators, c.text("app.token"), "POST", "/v1/resolve", request)
		if got := strings.Count(string(a.body), `"Person `); got != len(ids) {
			return fmt.Errorf("got %d people, want %d: %v", got, len(ids), a)
		}
		return nil
	})
}

// unpackStored unpacks the archive of a version, which may have a suffix.
func unpackStored(t *testing.T, version string) *storedCluster {
	c := &storedCluster{Fleet: newFleet(t, nil), t: t}
	_, err := fmt.Sscanf(version, "0.%d", &c.minor)
	must(t, err)
	mustRun(t, exec.Command("tar", "--no-same-owner", "-C", c.Dir, "-xmJf", "testdata/stored/"+version+".tar.xz"))
	return c
}

// text returns the one line of an unpacked file.
func (c *storedCluster) text(file string) string {
	return strings.TrimSpace(readText(c.t, filepath.Join(c.Dir, file)))
}

// moved returns the value of cluster.moved that has the three nodes' present addresses.
func (c *storedCluster) moved() string {
	var pairs []string
	for _, name := range threeNames {
		pairs = append(pairs, name+"="+c.Node(name).Place.Address(Cluster))
	}
	return strings.Join(pairs, " ")
}

// startFolders starts the three nodes, and waits until they serve.
func (c *storedCluster) startFolders() {
	c.startUnsealed(threeNames...)
	for _, name := range threeNames {
		c.Node(name).Process().AwaitLine(c.t, readyLine, defaultTimeout)
	}
}

// startUnsealed gives the three nodes free ports, starts those that are named, and unseals n1.
func (c *storedCluster) startUnsealed(names ...string) {
	c.Shards = 2
	if c.minor == 1 {
		c.Mode = "none"
	}
	c.founder = c.Node("n1")
	c.Fingerprint = c.text("fingerprint")
	c.write("share", c.text("share"))
	for _, name := range threeNames {
		n := c.Node(name)
		config := strings.Replace(readText(c.t, n.Config()), "shards:", fmt.Sprintf("moved: %q, shards:", c.moved()), 1)
		must(c.t, os.WriteFile(n.Config(), []byte(config), 0o600))
	}
	for _, name := range names {
		c.Node(name).Start("")
	}
	for _, name := range names {
		c.Node(name).Process().AwaitLine(c.t, "stage=sealed", defaultTimeout)
	}
	c.Do("unseal", "--share-file", c.token("share"), "--addr", c.founder.Place.Address(Operator), "--fingerprint", c.Fingerprint)
}

func (n *Node) startUp(program string) {
	n.start(n.Place.Command(context.Background(), program, "up", n.Name))
}

// startUpFolders is startUnsealed for the folders of `up`.
func (c *storedCluster) startUpFolders(names ...string) {
	edit := func(n *Node, file string, pairs ...string) {
		path := filepath.Join(n.Data(), file)
		must(c.t, os.WriteFile(path, []byte(strings.NewReplacer(pairs...).Replace(readText(c.t, path))), 0o600))
	}
	for i, name := range threeNames {
		n, old := c.Node(name), fmt.Sprintf("127.0.0.1:79%d", i+1)
		edit(n, "up.json", "/tmp/cloakroom-released", c.Dir)
		edit(n, "node.yaml", old+"0", n.Place.Address(API), old+"1", n.Place.Address(Operator), old+"2", n.Place.Address(Cluster),
			"cluster: {", fmt.Sprintf("cluster: {moved: %q, ", c.moved()), "level: warn", "level: info")
	}
	for _, name := range names {
		c.Node(name).startUp(c.Program)
	}
	for _, name := range names {
		c.Node(name).Process().AwaitLine(c.t, "stage=sealed", defaultTimeout)
	}
	n1 := c.Node("n1")
	c.Fingerprint = regexp.MustCompile(` fingerprint=(\S+)`).FindStringSubmatch(n1.Process().Log())[1]
	c.founder = n1
	c.Do("unseal", "--share-file", "n1/share", "--addr", n1.Place.Address(Operator), "--fingerprint", c.Fingerprint)
}

// call sends a request with the stored token of app, and checks the answer's status and a part of its body.
func (c *storedCluster) call(n *Node, method, path, body string, code int, want string) {
	c.t.Helper()
	a := n.sendWithRetry(c.operators, c.text("app.token"), method, "/v1/"+path, body)
	if a.code != code || !strings.Contains(string(a.body), want) {
		c.t.Errorf("%s: got %v, want %d and %s", path, a, code, want)
	}
}

// wantPeople checks everybody whom the release has stored or erased. It changes nothing that a later call would see.
func (c *storedCluster) wantPeople(n *Node) {
	const person = "subjects/" + storedID
	login := func(subject string, code int, want string) {
		c.t.Helper()
		c.call(n, "POST", "subjects/by-source", `{"issuer":"https://id.example.org","subject":"`+subject+`","fields":{"name":"New"}}`, code, want)
	}
	c.call(n, "GET", person+"1", "", 200, `"fields":{"name":"Ada","email":"ada@example.org"}`)
	c.call(n, "GET", person+"2", "", 200, `"fields":{"name":"Bea","email":"bea@example.org"}`)
	c.call(n, "GET", person+"3", "", 404, "")
	c.call(n, "PUT", person+"3", `{"fields":{"name":"Cem"}}`, 409, "erased")
	c.call(n, "GET", person+"4", "", 200, `"fields":{"name":"Dan"}`)
	login("eve", 200, c.text("eve.id"))
	c.call(n, "DELETE", person+"2", "", 409, "held")
	if c.minor >= 3 {
		c.call(n, "GET", person+"5", "", 200, `"badge":"Größe-7","passport":"C01X00T47","diagnosis":"`+strings.Repeat("AQID", 22))
		c.call(n, "POST", "subjects", `{"fields":{"badge":"GRÖSSE-7"}}`, 409, "value-taken")
		c.call(n, "POST", "search", `{"field":"badge","equals":"Größe-7"}`, 200, storedID+"5")
	}
	if c.minor >= 4 {
		c.call(n, "POST", "subjects", `{"fields":{"handle":"åｓａ"}}`, 409, "value-taken")
	}
	if c.minor >= 5 {
		c.call(n, "GET", person+"7/erasure", "", 200, `"state":"scheduled"`)
	}
	if c.minor >= 6 {
		c.call(n, "GET", "subjects/"+c.text("gus.id")+"/erasure", "", 200, `"state":"scheduled"`)
		login("gus", 200, c.text("gus-second.id"))
		login("hal", 409, "blocked")
	}
}

// wantOnlyTheDirectory checks a cluster of 0.1.0, which kept its people only in memory. The schema, the principal and the erasure remain.
func (c *storedCluster) wantOnlyTheDirectory(n *Node) {
	n.Do("operator", "shards", "accept-loss", "--yes")
	c.call(n, "PUT", "subjects/"+storedID+"3", `{"fields":{"name":"Cem"}}`, 409, "erased")
	c.call(n, "PUT", "subjects/"+storedID+"1", `{"fields":{"name":"Ada"}}`, 201, "version")
}

// wantRaised checks the level at the named nodes. If the release founded the cluster below it, one of them must have audited the raise.
func (c *storedCluster) wantRaised(names ...string) {
	c.t.Helper()
	audited := false
	for _, name := range names {
		n := c.Node(name)
		var status struct{ Level int }
		must(c.t, n.getJSON("/v1/sys/status", &status))
		if status.Level < feature.Floor {
			c.t.Errorf("the level at %s is %d, want %d or higher", name, status.Level, feature.Floor)
		}
		audited = audited || auditedRaise.MatchString(readText(c.t, filepath.Join(n.Data(), "audit.log")))
	}
	if want := c.minor < 12; audited != want {
		c.t.Errorf("an audit log of %v has the raise: got %t, want %t", names, audited, want)
	}
}

var auditedRaise = regexp.MustCompile(`"action":"raise-level".*"outcome":"ok"`)

// wantAudit checks that the stored logs are whole, and that a query finds what the release has written into them.
func (c *storedCluster) wantAudit(n *Node) {
	n.Do("auditor", "audit", "verify")
	if c.minor == 1 { // its logs name no people
		return
	}
	got := n.Do("auditor", "audit", "query", "--subject", storedID+"1", "--json")
	if !strings.Contains(got, `"action": "resolve"`) { // only the release has resolved anybody
		c.t.Errorf("the query lacks the read:\n%s", got)
	}
	if c.minor >= 3 && !strings.Contains(got, `"action": "deposit"`) {
		c.t.Errorf("the query lacks the deposit:\n%s", got)
	}
}

// wantReceipt checks the stored receipt with the keys that the cluster gives now.
func (c *storedCluster) wantReceipt(n *Node) {
	keys := n.sendWithRetry(c.operators, c.text("app.token"), "GET", "/v1/keys", "")
	must(c.t, os.WriteFile(filepath.Join(c.Dir, "keys.json"), keys.body, 0o600))
	if got := c.Do("receipts", "verify", "--keys", "keys.json", "receipt.json"); !strings.Contains(got, storedID+"3") {
		c.t.Errorf("the receipt states %s", got)
	}
}

// restore restores a backup on the new node "restored", with the share that is in the file of the role "share".
func (f *Fleet) restore(backup, cluster string) *Node {
	f.t.Helper()
	n := f.Node("restored")
	printed := f.Do("backup", "restore", backup, "--config", n.Config(), "--cluster", cluster)
	own := regexp.MustCompile(`Its fingerprint is (\S+)\.`).FindStringSubmatch(printed)[1]
	n.Start("").AwaitLine(f.t, "stage=sealed", defaultTimeout)
	f.Do("recover", "--accept-unknown-erasures", "--share-file", f.token("share"), "--addr", n.Place.Address(Operator), "--fingerprint", own)
	n.Process().AwaitLine(f.t, readyLine, defaultTimeout)
	return n
}
