package replicas

import (
	"io"
	"testing"

	"cloakroom/cluster/command"
	"cloakroom/cluster/command/commandtest"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
)

// A lease's index is that of the last entry that a client may know of. An entry with only a time command counts once the next entry
// is applied. After a snapshot, all applied entries count.
func TestTheLeaseIndexExcludesATrailingTimeOnlyEntry(t *testing.T) {
	var m groups.Member
	machine := &decryptingMachine{Machine: keepsNothing{}, written: &m.Written, wrote: func() {}, restore: keepsNothing{}.Restore,
		open: func(dst []byte, _, _ uint32, encrypted []byte) ([]byte, error) { return append(dst, encrypted...), nil }}
	timed := commandtest.AppendBatch(nil, []command.Command{{Kind: command.Time, Value: 1}})
	wrote := commandtest.AppendBatch(nil, []command.Command{{Kind: command.Time, Value: 1}, {Kind: command.Put}})
	for i, step := range []struct {
		batch []byte
		want  uint64
	}{{timed, 0}, {timed, 1}, {wrote, 3}, {timed, 3}, {wrote, 5}, {timed, 5}, {timed, 6}, {nil, 8}, {timed, 8}} {
		if _, err := machine.Apply(uint64(i+1), step.batch); err != nil {
			t.Fatal(err)
		}
		if got := m.Written.Load(); got != step.want {
			t.Errorf("after entry %d: written up to %d, want %d", i+1, got, step.want)
		}
	}
	if err := machine.Restore(nil); err != nil || m.Written.Load() != 0 {
		t.Errorf("after a snapshot: written up to %d, %v", m.Written.Load(), err)
	}
}

// keepsNothing is a shard's state machine that discards all commands.
type keepsNothing struct{ local.Machine }

func (keepsNothing) Apply(_ uint64, _ []byte, r []command.Result) ([]command.Result, error) {
	return r, nil
}

func (keepsNothing) Restore(io.Reader) error { return nil }
