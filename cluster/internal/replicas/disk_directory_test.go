package replicas

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/directory/directorytest"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// The log may overlap the snapshot. Entries that the snapshot covers are not applied again, or the restored view would be newer than
// any real one.
func TestAReplayAppliesNothingTwice(t *testing.T) {
	w := directorytest.New(2, 1, rand.New(rand.NewPCG(1, 1)).IntN)
	next, err := (&directory.Command{NextSealing: &directory.NextSealing{}}).Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	w.Feed(next)
	w.Feed(next)
	at, _ := w.Machine.Applied()
	var image bytes.Buffer
	snapshot := w.Machine.Snapshot()
	if _, err := snapshot.WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	snapshot.Release()
	w.Feed(next)

	r := &directoryReplay{local: &local.Node{}, groups: groups.New(&local.Node{}), machine: directory.New()}
	if err := r.snapshot(&image, wal.Snapshot{Index: at, Term: 1}); err != nil {
		t.Fatal(err)
	}
	for index := at - 1; index <= at+1; index++ {
		if err := r.entry(index, next); err != nil {
			t.Fatal(err)
		}
	}
	got, want := r.machine.Load(), w.View()
	if got.Epoch != want.Epoch || got.SealingNumber != want.SealingNumber {
		t.Errorf("recalled epoch %d, number %d; want %d, %d", got.Epoch, got.SealingNumber, want.Epoch, want.SealingNumber)
	}
}

// Each new snapshot of the directory used to be restored into a second directory, only to check its file.
func TestANewSnapshotIsCheckedAndNotRestored(t *testing.T) {
	node := &local.Node{}
	node.Config.OpenSnapshot = func(r io.Reader, info replica.SnapshotInfo) (io.Reader, error) {
		if !info.CheckOnly {
			t.Errorf("%s: the check would not yield to reads", info.Group)
		}
		return r, nil
	}
	replay := &directoryReplay{local: node, groups: groups.New(node), machine: directory.New()}
	replay.finish()
	shard := &shardLogChecker{local: node, group: directory.ShardGroup(0)}
	errSignature := errors.New("wrong signature")
	for _, check := range []func(io.Reader, wal.Snapshot) error{replay.snapshot, shard.snapshot} {
		if err := check(strings.NewReader("not parsed"), wal.Snapshot{}); err != nil {
			t.Error(err)
		}
		damaged := io.MultiReader(strings.NewReader("not parsed"), iotest.ErrReader(errSignature))
		if err := check(damaged, wal.Snapshot{}); !errors.Is(err, errSignature) {
			t.Errorf("got %v, want %v", err, errSignature)
		}
	}
}
