package main

import (
	"strings"
	"testing"

	"cloakroom/internal/test/upuser"
)

// The backups have two shards. Where one is cut short, the copy fails, so the text must have come before it.
func TestARestoreSaysBeforeCopyingThatItKeepsTheBackupsShardCount(t *testing.T) {
	t.Parallel()
	const stays, ignored = "keeps the backup's number of shards, which is 2.", "cluster.shards is 8 in the node's file"
	u := newReleasedUser(t, "0.7.0")
	for _, shards := range []string{"2", "8"} {
		upuser.WriteText(t, u.Home, shards+".yaml", "node: {name: n2, data: data"+shards+"}\ncluster: {advertise: '127.0.0.1:8202', shards: "+shards+"}\n")
	}
	u.Shell(newestBackup + " | xargs cat > full.tar; head -c 3000 full.tar > short.tar")
	cluster := u.signerOf("full.tar")
	restore := "cloakroom backup restore --cluster " + cluster
	u.wantOutput("! "+restore+" backups/*.directory.tar short.tar --config 8.yaml 2>&1", stays, ignored, "cut short")
	u.wantOutput("! cloakroom up new --restore short.tar --share-file share --backup-to none --cluster "+cluster+" --memory-lock off --listen "+u.Addrs[0]+" 2>&1", stays, "cut short")
	if got := u.Shell("cat full.tar | " + restore + " - --config 2.yaml --json 2>&1 >/dev/null"); !strings.Contains(got, stays) || strings.Contains(got, "cluster.shards") {
		t.Errorf("from standard input, with the same number: got %s", got)
	}
}
