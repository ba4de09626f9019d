package upgrade

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/node/folder"
)

func TestWhatHoldsTheLevel(t *testing.T) {
	now := time.Date(2027, 3, 10, 12, 0, 0, 0, time.UTC)
	ready := cluster.State{Level: directory.Level}
	with := func(own cluster.UpgradeState) *cluster.State {
		return &cluster.State{Level: directory.Level, Upgrade: own}
	}
	for name, test := range map[string]struct {
		n2        *cluster.State
		backupAge time.Duration
		want      string
	}{
		"nothing":               {n2: &ready},
		"a silent member":       {want: "n2 does not answer"},
		"an old program":        {n2: &cluster.State{Level: directory.Level - 1, Version: "0.12.0"}, want: "n2 runs 0.12.0"},
		"a recent start":        {n2: with(cluster.UpgradeState{Left: time.Second}), want: "on n2 (up to 1 h left)"},
		"an old job":            {n2: with(cluster.UpgradeState{Left: oldJobDelay, OldJob: "nightly", JobCalled: true}), want: "nightly has called n2"},
		"a backup since":        {n2: &ready, backupAge: 23 * time.Hour},
		"a backup from before":  {n2: &ready, backupAge: 30 * time.Hour, want: "has not called since, and may run an older program (up to 18 h left)"},
		"an idle, upgraded job": {n2: with(cluster.UpgradeState{JobCalled: true}), backupAge: 30 * time.Hour},
		"a job that has ended":  {n2: &ready, backupAge: oldJobDelay},
	} {
		view := &directory.View{Settings: directory.Settings{Level: directory.Level - 1}, Nodes: []directory.NodeInfo{
			{Name: "n1", State: directory.Member, Incarnation: "a"},
			{Name: "n2", State: directory.Member, Incarnation: "b"},
			{Name: "n3", State: directory.Removed},
		}}
		if test.backupAge > 0 {
			view.Backup = &directory.Backup{At: now.Add(-test.backupAge).UnixMilli()}
		}
		states := map[string]cluster.State{"n1": ready}
		if test.n2 != nil {
			states["n2"] = *test.n2
		}
		got := Holds(view, states, now)
		if (len(got) == 0) != (test.want == "") || len(got) > 1 || !strings.Contains(fmt.Sprint(got), test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestTheCountdownSurvivesARestartButNoOtherProgram(t *testing.T) {
	f, err := folder.Create(disk.OS(), t.TempDir(), folder.Node{Name: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const hourLeft = `{"format":1,"level":%d,"boot":7,"left_ns":3600000000000}` + "\n"
	for name, test := range map[string]struct {
		file string
		boot uint64
		want time.Duration
	}{
		"a restart":           {fmt.Sprintf(hourLeft, directory.Level), 7, time.Hour},
		"a rollback":          {fmt.Sprintf(hourLeft, directory.Level), 9, probation},
		"the upgrade before":  {fmt.Sprintf(hourLeft, directory.Level-1), 7, probation},
		"a file that is torn": {`{"format":1,`, 7, probation},
	} {
		if err := f.SaveUpgrade([]byte(test.file)); err != nil {
			t.Fatal(err)
		}
		if err := f.SaveDirectoryBoot(test.boot); err != nil {
			t.Fatal(err)
		}
		if got := loadCountdown(f).Left; got != test.want {
			t.Errorf("after %s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestAFullStopIsAdvisedOnlyIfTheShardsAreOnDisk(t *testing.T) {
	for _, durable := range []bool{true, false} {
		view := &directory.View{Shards: make([]directory.ShardInfo, 2)}
		view.Shards[0].Replicas = []directory.ReplicaInfo{{Durable: true}}
		view.Shards[1].Replicas = []directory.ReplicaInfo{{Durable: durable}}
		text := oldMembersError(view, []cluster.OldMember{{Name: "n2", Version: "0.11.0"}}).Error()
		if strings.Contains(text, "stop all nodes") != durable || !strings.Contains(text, "n2 runs 0.11.0") {
			t.Errorf("on disk %t: got %s", durable, text)
		}
	}
}
