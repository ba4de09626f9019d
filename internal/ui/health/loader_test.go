package health

import (
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/sysapi"
)

func TestALoaderThatCannotLoadIsAProblemOnceShardsWait(t *testing.T) {
	c := healthyCluster(3, 3)
	c.Loader = &sysapi.Loader{Node: "n1"}
	check(t, "a loader", c.Judge(), "/")

	c.Loader = &sysapi.Loader{Node: "n9", Removed: true}
	check(t, "a removed loader", c.Judge(), "/loader-failed")

	c.NeedsBackups = true
	c.Backup = new(sysapi.LastBackup)
	check(t, "with --backups", c.Judge(), "loader-failed/")

	c.Losses = []sysapi.Loss{{Stopped: true}}
	c.Shards[0].Majority = false
	c.Loader.Waiting = []int{0}
	check(t, "a shard that waits", c.Judge(), "awaits-backup/")
}

func TestNoAdviceRemovesALoaderThatAShardNeedsForItsMajority(t *testing.T) {
	c := fiveNodes()
	c.Loader = &sysapi.Loader{Node: "n4"}
	c.cutPower("n4", "n5")
	r := c.Judge()
	for _, f := range slices.Concat(r.Problems, r.Warnings) {
		if strings.Contains(f.Action, "--dead") {
			t.Errorf("got %s", f)
		}
	}
}

func TestTheAdviceToRestartANodeAsTheLoaderSaysWhenThatIsSafe(t *testing.T) {
	c := healthyCluster(3, 3)
	c.Loader = &sysapi.Loader{Node: "n9", Removed: true}
	if advice := c.Judge().Warnings[0].Action; !strings.Contains(advice, "safe-to-stop") {
		t.Errorf("got %q", advice)
	}
}
