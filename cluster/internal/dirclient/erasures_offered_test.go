package dirclient

import (
	"errors"
	"slices"
	"testing"

	"cloakroom/cluster/directory"
)

func TestOfferedErasuresCannotFillTheLedger(t *testing.T) {
	v := &directory.View{Shards: make([]directory.ShardInfo, 1)}
	v.Shards[0].Generation = 2
	outdated := &pendingErasure{erasure: directory.Erasure{Generation: 1}}
	current := &pendingErasure{erasure: directory.Erasure{Generation: 2}}
	list := []*pendingErasure{outdated, current}
	half := v.LedgerLimit() / 2
	if got, err := acceptableOffers(v, half+1, list); err != nil || !slices.Equal(got, list[1:]) {
		t.Errorf("with room: got %v, %v, want only the current erasure", got, err)
	}
	if got, err := acceptableOffers(v, half, list); !errors.Is(err, errHalfFull) || len(got) > 0 {
		t.Errorf("with a half full ledger: got %v, %v", got, err)
	}
}
