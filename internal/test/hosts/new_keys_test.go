//go:build linux

package hosts

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// replaceKeys follows the page on keys at a sealed node, and leaves the new share and tokens in the fleet's folder.
func (n *Node) replaceKeys() {
	f, t := n.fleet, n.fleet.t.(*testing.T)
	blocks := keysBlocks(t, "Replace stolen keys")
	recipient := strings.TrimSpace(n.mustRun(`rm -rf new key.txt; age-keygen -o key.txt; age-keygen -y key.txt | tee to.txt; age -R to.txt -o custodian-1.share.age share.token`))
	starts := strings.Count(n.Process().Log(), "stage=sealed")
	order := strings.Replace(blocks[0], " --access age1…", "", 1) // a single person has one access token
	plan := n.mustRun(strings.ReplaceAll(order, "age1…", recipient))
	done := n.mustRun(strings.ReplaceAll(blocks[1], "TICKET", regexp.MustCompile(`--confirm (\w+)\n`).FindStringSubmatch(plan)[1]))
	t.Logf("%s%s", plan, done)
	f.founder, f.Fingerprint = n, regexp.MustCompile(`--fingerprint (\S+)`).FindStringSubmatch(done)[1]
	n.awaitCount("stage=sealed", starts+1)
	accept := strings.ReplaceAll(blocks[2], "sha256:…", f.Fingerprint)
	n.mustRun(accept + strings.ReplaceAll(accept, "custodian-1", "custodian-2"))
	if again := n.mustRun(accept); !strings.Contains(again, "nothing is left to accept") {
		t.Errorf("one more share: %s", again)
	}
	n.mustRun(`for role in operator access auditor; do age -d -i key.txt new/$role.token.age > $role.token; done`)
}

func TestIntegrationReplacingKeysKeepsDataAndRejectsOldTokensAndNodes(t *testing.T) {
	integration(t, "age", "age-keygen")
	t.Parallel()
	f, n1 := startThreeNodes(t, nil)
	f.write("share", f.Shares[0])
	people := &recoveryPage{Fleet: f, token: f.Principal(n1, "worker", workerGrant...)}
	people.awaitStatus("PUT", 1, "200 201")
	people.awaitCopy(1)
	n1.Do("operator", "backup", "save", "old.tar")
	oldJoinToken, oldCluster := f.JoinToken(n1, "n4"), regexp.MustCompile(`cluster_fingerprint=(\S+)`).FindStringSubmatch(n1.Process().Log())[1]
	n1.As("operator", "seal")
	n1.awaitCount("stage=sealed", 1)
	f.Node("n2").Process().Kill()
	f.Node("n3").Process().Kill()
	n1.replaceKeys()
	people.awaitStatus("GET", 1, "401")
	people.token = f.Principal(n1, "worker-2", workerGrant...)
	people.awaitStatus("GET", 1, "200")

	// An old node is refused, even with the old keys, and so is an old join token. A new node can join.
	old, late := f.Node("n2"), f.Node("n4")
	old.Start("").AwaitLine(t, "stage=sealed", defaultTimeout)
	f.Do("unseal", "--share-file", "share.token", "--addr", old.Place.Address(Operator))
	late.Start(oldJoinToken).AwaitLine(t, "stage=joining", defaultTimeout)
	f.Join(n1, "n5")
	if list := n1.Do("operator", "nodes", "list"); regexp.MustCompile(`n[24] +(member|pending)`).MatchString(list) || old.serves() || late.serves() {
		t.Errorf("an old node or token got in:\n%s", list)
	}
	Await(t, time.Minute, func() error { return f.Node("n5").Ready(f.operators) })
	if _, complaint, code := run(n1.asOperator("for i in 1 2; do age -d -i key.txt new/custodian-$i.share.age | cloakroom recover --from $PWD/old.tar; done")); code == 0 || !strings.Contains(complaint, "signed by other keys") {
		t.Errorf("a backup under the old keys: exit code %d, %s", code, complaint)
	}

	// On a clean machine, the keys are replaced in place of the restore's unseal.
	for _, name := range f.Names() {
		f.Node(name).Process().Kill()
	}
	clean := f.Node("n6")
	f.Do("backup", "restore", "old.tar", "--config", clean.Config(), "--cluster", oldCluster)
	clean.Start("").AwaitLine(t, "stage=sealed", defaultTimeout)
	f.Do("status", "--addr", clean.Place.Address(Operator), "--fingerprint", regexp.MustCompile(` fingerprint=(\S+)`).FindStringSubmatch(clean.Process().Log())[1])
	clean.replaceKeys()
	if a := clean.send(f.operators, f.Principal(clean, "worker-3", workerGrant...), "GET", "/v1/subjects/00000000-0000-4000-8000-000000000001", ""); a.code != 200 {
		t.Errorf("after new keys for a backup: %v", a)
	}
}
