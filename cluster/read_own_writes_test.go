package cluster

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

func TestOwnWritesAreNeverForgottenAndDelayNoOtherRecord(t *testing.T) {
	token := func(i int) []cloakroom.RecordToken {
		sum := sha256.Sum256(fmt.Append(nil, i))
		return []cloakroom.RecordToken{cloakroom.RecordToken(sum[:])}
	}
	var w ownWrites
	write := func(generation uint32, i int) {
		at := cloakroom.Index{Generation: generation, Index: uint64(i)}
		w.note(at, []command.Command{{Subject: token(i)[0]}}, 0, time.Second)
	}
	const writes = 5000 // more than the table has entries
	for i := 1; i <= writes; i++ {
		write(1, i)
	}
	for i := 1; i <= writes; i++ {
		if got := w.table.Load().indexOf(token(i)); got < uint64(i) {
			t.Fatalf("the write at %d has the index %d", i, got)
		}
	}
	if got := w.table.Load().indexOf(token(0)); got >= writes {
		t.Errorf("another record waits for the newest write, at %d", got)
	}
	write(2, 7)
	write(1, writes+1)
	if got := w.table.Load().indexOf(token(writes + 1)); got != 0 {
		t.Errorf("the index %d of an old log counts for a new one", got)
	}
}
