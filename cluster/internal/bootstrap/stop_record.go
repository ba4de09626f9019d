package bootstrap

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/state"
	"cloakroom/internal/wait"
)

// stopRecord says where a node's replicas in memory have ended. The file has one line of JSON, and one with the CRC-32 of
// that line in hex. "Stopping without a loss" in cluster/RECOVERY.md has the rules.
type stopRecord struct {
	Format  int          `json:"format"`
	Lineage directory.ID `json:"lineage,omitzero"`
	// Replicas is keyed by replica ID. A replica in memory runs only once, so no later start can match an old record.
	Replicas map[string]endPosition `json:"replicas"`
}

const stopRecordFormat = 1

// endPosition is the end of one replica's log.
type endPosition struct {
	Applied uint64 `json:"applied"` // the log is committed at least up to this index
	Changed uint64 `json:"changed"` // no later entry changes a person, whether it is committed or not
}

func (r *stopRecord) encode() []byte {
	line, err := json.Marshal(r)
	if err != nil {
		panic(err) // cannot happen: r has only strings and numbers
	}
	return fmt.Appendf(line, "\n%08x\n", crc32.ChecksumIEEE(line))
}

// decodeStopRecord returns an empty record for a damaged file, which therefore proves nothing.
func decodeStopRecord(data []byte) (r stopRecord) {
	line, _, _ := bytes.Cut(data, []byte("\n"))
	if json.Unmarshal(line, &r) != nil || r.Format != stopRecordFormat || !bytes.Equal(r.encode(), data) {
		return stopRecord{}
	}
	return r
}

// StopRecorder keeps the record of this node's last orderly stop, and writes the next one.
type StopRecorder struct {
	local    *local.Node
	groups   *groups.Table
	question *network.Question[struct{}, stopRecord]
	last     stopRecord  // as this start has found it; immutable
	ended    atomic.Bool // the folder no longer has last
}

func newStopRecorder(cfg Config) *StopRecorder {
	sr := &StopRecorder{local: cfg.Local, groups: cfg.Groups}
	if d := cfg.Local.Config.Disk; d != nil && d.Stopped != "" {
		data, _ := d.FS.ReadFile(d.Stopped) // without the file, a load reports a loss
		sr.last = decodeStopRecord(data)
	}
	sr.question = network.NewQuestion(cfg.Net, "last-stop", func(context.Context, struct{}) (stopRecord, error) {
		return sr.last, nil
	})
	return sr
}

// End durably deletes the record of the last stop. Call it before the shards start.
func (sr *StopRecorder) End() error {
	d := sr.local.Config.Disk
	if d == nil || d.Stopped == "" {
		return nil
	}
	_, err := d.FS.Stat(d.Stopped)
	if !errors.Is(err, fs.ErrNotExist) {
		if err := errors.Join(d.FS.Remove(d.Stopped), d.FS.SyncDir(filepath.Dir(d.Stopped))); err != nil {
			return fmt.Errorf("delete the record of the last stop: %w", err)
		}
	}
	sr.ended.Store(true)
	return nil
}

// Save stops the shards' replicas in memory, and records where they have ended. Nothing may start a replica afterwards.
func (sr *StopRecorder) Save() {
	view := sr.local.Directory()
	if !sr.ended.Load() || !view.LoadsBackups() {
		return
	}
	record := stopRecord{Format: stopRecordFormat, Lineage: view.Lineage.ID, Replicas: map[string]endPosition{}}
	if sr.last.Lineage == record.Lineage { // this run may end before the shards are loaded
		maps.Copy(record.Replicas, sr.last.Replicas)
		maps.DeleteFunc(record.Replicas, func(id string, _ endPosition) bool {
			_, _, listed := view.Replica(id)
			return !listed
		})
	}
	maps.Copy(record.Replicas, sr.endReplicas())
	if len(record.Replicas) == 0 {
		return
	}
	d := sr.local.Config.Disk
	if err := disk.Replace(d.FS, d.Stopped, record.encode()); err != nil {
		sr.local.Logger.Warn("the stop cannot be recorded, so a load from the backups will report a loss", "error", err)
	}
}

// endReplicas stops the shards' replicas in memory in parallel, because each may take a second.
func (sr *StopRecorder) endReplicas() map[string]endPosition {
	ends := map[string]endPosition{}
	var mu sync.Mutex
	var ending sync.WaitGroup
	for _, s := range sr.groups.AllShards() {
		m := s.Member()
		if m == nil || m.Store != nil {
			continue
		}
		ending.Go(func() { // ends when the replica has stopped
			if end, ok := endReplica(m); ok {
				mu.Lock()
				defer mu.Unlock()
				ends[m.Self.ID] = end
			}
		})
	}
	ending.Wait()
	return ends
}

// endReplica stops m, and applies the rest of its log, because a leader may have acknowledged that.
func endReplica(m *groups.Member) (end endPosition, ok bool) {
	machine, ok := m.Machine.(interface{ Activity() state.Activity })
	if !ok || !m.InService() {
		return end, false
	}
	end.Applied = machine.Activity().Applied
	if m.Replica.Salvage() != nil {
		return end, false
	}
	end.Changed = machine.Activity().Changed
	return end, true
}

// collectTimeout is how long a load waits for the record of a member, which may have started a moment ago.
const collectTimeout = 5 * time.Second

// collect returns the positions at which the members' replicas have ended, by replica ID. It leaves out a member that does not answer.
func (sr *StopRecorder) collect(ctx context.Context, view *directory.View) map[string]endPosition {
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	records := network.AskAll(view, func(node string) (record stopRecord, ok bool) {
		ok = wait.Until(ctx, collectTimeout, func() bool {
			var err error
			record, err = sr.question.Ask(ctx, node, struct{}{})
			return err == nil || errors.Is(err, cloakroom.ErrMalformed) // the last release has no records
		})
		return record, ok
	})
	ends := map[string]endPosition{}
	for _, record := range records {
		if record.Lineage == view.Lineage.ID { // a recovery may have continued from an old copy of the directory
			maps.Copy(ends, record.Replicas)
		}
	}
	return ends
}

// backupHasAll reports whether a backup with the log of the lost shard s up to that index has every acknowledged write.
// Indexes grow from one generation to the next, so the backup may be of an earlier one.
func backupHasAll(view *directory.View, s *directory.ShardInfo, ends map[string]endPosition, saved uint64) bool {
	var lastChange uint64
	unchangedUntil := saved
	recorded := false
	for _, r := range s.Replicas {
		if r.State != directory.Voter && view.LogSurvives(&r) {
			continue // it was added after the stop, and is empty
		}
		end, ok := ends[r.ID]
		if !ok {
			return false
		}
		recorded = true
		lastChange = max(lastChange, end.Changed)
		if end.Changed <= saved {
			// A replica that began with a snapshot takes that for a change. This one knows better.
			unchangedUntil = max(unchangedUntil, end.Applied)
		}
	}
	return recorded && lastChange <= unchangedUntil
}
