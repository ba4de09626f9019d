package admin

import (
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

func TestAShardWithACopyWithoutAVoteDoesNotWaitForABackup(t *testing.T) {
	view := &directory.View{
		Loader:       &directory.Loader{Node: "n1"},
		BackupStores: []directory.BackupStore{{}},
		Shards:       []directory.ShardInfo{{ID: 0}, {ID: 1}},
	}
	losses := []sysapi.Loss{{Shard: 0, Stopped: true}, {Shard: 1, Stopped: true}}
	if l := loaderStatus(view, losses, nil, []cloakroom.ShardID{0}); !slices.Equal(l.Waiting, []int{1}) {
		t.Errorf("got %+v, want only shard 1 to wait", l)
	}
}
