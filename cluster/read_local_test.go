package cluster

import (
	"sync"
	"sync/atomic"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/state"
)

// lateWatcher takes the changes of an entry only when it is released.
type lateWatcher struct {
	called, released chan struct{}
	release          func()
	told             atomic.Bool
}

func (w *lateWatcher) Applied(uint64, []state.Change) {
	close(w.called)
	<-w.released
	w.told.Store(true)
}

func (w *lateWatcher) Restored(uint64) {}

// releasingMachine releases its watcher once somebody waits for it.
type releasingMachine struct {
	stateMachine
	watcher *lateWatcher
}

func (m releasingMachine) AwaitEntry() {
	m.watcher.release()
	m.stateMachine.AwaitEntry()
}

// The watcher feeds the search index. A write that has ended a stored reservation must be in it before the search.
func TestALocalReadWaitsUntilTheWatcherHasWhatItCouldSee(t *testing.T) {
	w := &lateWatcher{called: make(chan struct{}), released: make(chan struct{})}
	w.release = sync.OnceFunc(func() { close(w.released) })
	defer w.release()
	memory := limitedMemory(t, 8<<20)
	r := open(t, func(cfg *Config, _ *rig) {
		cfg.Shards = 1
		cfg.Machine = func(cloakroom.ShardID) (Machine, error) {
			m, err := StateMachine(StateConfig{Slab: memory.Arena().NewSlab("shard"), Watch: w})
			if err != nil {
				return nil, err
			}
			return releasingMachine{m.(stateMachine), w}, nil
		}
	})
	write := subject(1, "unique")
	written := r.background(t.Context(), write)
	<-w.called

	var records command.Records
	parts := []Part{{Tokens: []cloakroom.RecordToken{write.Fields[0].Token}, Spans: records.Extend(1)}}
	r.ReadLocal(t.Context(), cloakroom.Linearizable, parts, &records)
	if parts[0].Err != nil || string(records.At(0)) != "unique" || !w.told.Load() {
		t.Errorf("got %q and %v, and the watcher was told: %v", records.At(0), parts[0].Err, w.told.Load())
	}
	w.release()
	if err := <-written; err != nil {
		t.Error(err)
	}
}
