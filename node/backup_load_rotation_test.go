package node_test

import (
	"testing"
	"time"

	"cloakroom/internal/sysapi"
)

// The shards come back with their old records. The first backup afterwards must not count as one without them.
func TestARotationOutlastsABackupFromJustAfterALoad(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 1, 4)
		rotate(t, s.node)
		await(t, "the rotation waits for a backup", func() bool { return s.node.DirectoryView().AwaitsBackup() })
		s.powerCut("n1")
		s.must(s.disk.trySave(t.Context(), s.node))
		s.pause(time.Minute)
		if phase := s.node.Keys().Status().Phase; phase == sysapi.PhaseIdle {
			t.Error("the rotation has ended without a backup from after its rewrap")
		}
		s.powerCut("n1")
		s.wantPeople(s.testNode, len(s.people))
	})
}

func TestARotationMakesTheJobSaveABackup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 1, 1)
		stopJob := s.disk.runJob(t, s.testNode)
		rotate(t, s.node)
		s.pause(time.Minute)
		stopJob()
		if s.node.DirectoryView().Keys.Lowest == 0 {
			t.Errorf("got %+v, want a finished rotation", s.node.Keys().Status())
		}
		if got := len(s.disk.backups); got != 2 {
			t.Errorf("got %d backups, want 2", got)
		}
		s.powerCut("n1")
		s.wantPeople(s.testNode, len(s.people))
	})
}

func TestARecoveryOfShardsOnDiskMakesARotationRewrapAgain(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates minutes of five nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 5, disk: "continuous"})
		s.deposit(ada)
		new(backupDisk).save(s.testNode)
		rotate(t, s.node)
		await(t, "the rotation waits for a backup", func() bool { return s.node.DirectoryView().AwaitsBackup() })
		s.removeTwoHolders()
		before := s.node.DirectoryView().Epoch
		s.mustRecover()
		await(t, "the rotation waits for a backup again", func() bool { return s.node.DirectoryView().AwaitsBackup() })
		if !s.node.DirectoryView().RotationOutdates(before + 1) {
			t.Error("a backup from just after the recovery would end the rotation")
		}
	})
}
