package directory

import (
	"errors"
	"math"
	"slices"

	"cloakroom"
)

// Backup describes a backup that was written and read back.
type Backup struct {
	At    int64  `json:"at_ms"` // when it began, in Unix milliseconds
	Began uint64 `json:"began"` // the view's epoch then; every part of the backup was taken later
	Hash  Digest `json:"hash"`  // SHA-256 of its manifest
	// KeyringVersion and Epoch are the version of its keyring, and the newest key epoch in it.
	KeyringVersion uint64          `json:"keyring_version"`
	Epoch          cloakroom.Epoch `json:"epoch"`
	// Indexes has, by [GroupID], a log index up to which the backup has every entry. It needs level 4.
	Indexes []uint64 `json:"indexes,omitempty"`
	// Overdue means that the next backup is late. It makes that warning outlast a restart, and needs level 5.
	Overdue bool `json:"overdue,omitempty"`
}

// BackedUp returns the log index up to which the last backup has every entry of g, or 0.
func (v *View) BackedUp(g GroupID) uint64 {
	return v.Backup.Index(g)
}

// Index returns the log index up to which b has every entry of g, or 0. b may be nil.
func (b *Backup) Index(g GroupID) uint64 {
	if b == nil || int(g) >= len(b.Indexes) {
		return 0
	}
	return b.Indexes[g]
}

// NoteBackup sets [View.Backup] or [View.DirectoryBackup], unless a later backup is recorded. It can also mark the
// recorded backup as overdue.
type NoteBackup struct {
	Backup        Backup `json:"backup"`
	DirectoryOnly bool   `json:"directory_only,omitempty"`
	Lineage       ID     `json:"lineage,omitzero"` // the lineage in which the backup was taken
}

func noteBackup(next *View, cmd *NoteBackup) Result {
	last := &next.Backup
	if cmd.DirectoryOnly {
		last = &next.DirectoryBackup
	}
	switch b := &cmd.Backup; {
	case b.Hash == Digest{} || b.At <= 0 || b.Began == 0:
		return invalid("the backup has no hash or no time")
	case b.Overdue && (*last == nil || (*last).Hash != b.Hash || (*last).Overdue):
		return already()
	case b.Overdue:
	case cmd.Lineage != next.Lineage.ID || b.Began >= next.Epoch:
		return conflict("the backup was taken before a recovery, or after another restore")
	case *last != nil && ((*last).Began > b.Began || (*last).Began == b.Began && (*last).At >= b.At):
		return already()
	}
	*last = &cmd.Backup
	return Result{}
}

// Restore describes the last restore of the cluster from backups. Times are Unix milliseconds.
type Restore struct {
	At int64 `json:"at_ms"`
	// Known is the time of the newest backup. Later erasures, revocations and flags are unknown.
	Known    int64 `json:"known_ms"`
	Accepted bool  `json:"accepted,omitempty"` // custodians have accepted that these are unknown
	// Earlier is the history of the cluster whose backup was restored. It needs level 10.
	Earlier *RestoreHistory `json:"earlier,omitempty"`
}

// Restarts counts how often any shard has begun a new generation. It grows with each loss, recovery and restore.
func (v *View) Restarts() (n uint64) {
	for i := range v.Shards {
		n += uint64(v.Shards[i].Generation) - 1
	}
	return n
}

// AcceptRestore sets [Restore.Accepted].
type AcceptRestore struct {
	At int64 `json:"at_ms"` // the [Restore.At] that the custodians saw
}

// AwaitsAcceptance reports whether the cluster was restored, and may not show or store values yet.
func (v *View) AwaitsAcceptance() bool { return v.Restore != nil && !v.Restore.Accepted }

// BackupFile is the [Seed.Copy] of a shard whose state is in a backup file.
const BackupFile = "backup-file"

// InBackup reports whether the shard has yet to load its state from a backup file.
func (s *ShardInfo) InBackup() bool { return s.Seed != nil && s.Seed.Copy == BackupFile }

// Unloaded counts the shards that have yet to load their state from a backup file.
func (v *View) Unloaded() (n int) {
	for i := range v.Shards {
		if v.Shards[i].InBackup() {
			n++
		}
	}
	return n
}

// Restoring reports whether a restore has yet to load some shards. Unlike a later recovery of single shards, it has given every shard a loss.
func (v *View) Restoring() bool {
	notOfRestore := func(s ShardInfo) bool { return s.Loss == nil || s.Loss.InMemory() }
	return v.Restore != nil && v.Unloaded() > 0 && !slices.ContainsFunc(v.Shards, notOfRestore)
}

func acceptRestore(next *View, cmd *AcceptRestore) Result {
	switch {
	case next.Restore == nil || next.Restore.At != cmd.At:
		return conflict("the cluster was not restored at that time")
	case next.Restore.Accepted:
		return already()
	}
	accepted := *next.Restore
	accepted.Accepted = true
	next.Restore = &accepted
	return Result{}
}

// RestoreAlone is [Machine.RecoverAlone] for the state in a backup that was taken at known. The result is a
// cluster of its own: it never calls the former nodes, which may still run. Budgets keep their usage.
func (m *Machine) RestoreAlone(s *Survivor, known int64) error {
	next, err := m.aloneView(s)
	if err != nil {
		return err
	}
	if next.AwaitsAcceptance() {
		known = min(known, next.Restore.Known)
	}
	next.Lineage.Left, next.Restore = nil, &Restore{At: s.At, Known: known}
	if next.Features().RestoreHistory() {
		next.Restore.Earlier = new(m.Load().Restores())
	}
	next.Loader = nil             // the restored node has a configuration of its own
	next.Keys.restart(next.Epoch) // the restored shards may hold records from before the last key rotation
	next.BackupStores = slices.Clone(next.BackupStores)
	for i, s := range next.BackupStores { // nothing saves to these folders or deletes from them, until they are reported again
		next.BackupStores[i] = BackupStore{ID: s.ID, Name: s.Name, MaxAgeSec: s.MaxAgeSec, Oldest: s.Oldest, Unbounded: true, Saved: s.Saved}
	}
	m.loseChains("", s.At)
	m.publish(next)
	return nil
}

// Origin is the state from which a cluster was restored.
type Origin struct {
	Lineage ID     `json:"lineage"`
	Epoch   uint64 `json:"epoch"`
}

// RestoredFrom returns the origin of the present lineage, or nil if that did not begin with a restore.
func (v *View) RestoredFrom() *Origin {
	if l := &v.Lineage; v.Restore != nil && v.Restore.At == l.At && len(l.Before) > 0 {
		return &Origin{l.Before[len(l.Before)-1], l.Epoch - epochGap}
	}
	return nil
}

// ReplaceToken gives a principal a new credential, and ends all its earlier ones. Like RestoreAlone it is not a command.
func (m *Machine) ReplaceToken(name string, credential Digest) {
	next := *m.Load()
	if at, there := next.principalAt(name); there {
		p := *next.Principals[at]
		p.Credential, p.Old, p.Wrap = credential, nil, Wrap{}
		p.Workload = Workload{}
		next.replacePrincipal(at, &p)
		m.publish(&next)
	}
}

// NoteFormerWiped is [NoteWiped] for every node that was a member before RestoreAlone. Like that, it is not a command. Call it
// after the shards have their new generations.
func (m *Machine) NoteFormerWiped() {
	v := m.Load()
	for _, n := range v.Nodes {
		if n.Active() || n.Removed == v.Lineage.Epoch {
			m.noteWiped(v, &NoteWiped{Node: n.Name}) // it refuses the new node if no former one had its name
		}
	}
}

// RestoredGeneration returns the lowest generation for the shards of a restore at a time in Unix milliseconds: the seconds since
// the start of 2026. The backup's generation plus one would not do. The original cluster and other restores of the same backup
// could use it too, and a cursor or index from one of them would be taken for a position in another.
func RestoredGeneration(at int64) uint32 {
	const start = 1_767_225_600
	return uint32(min(max(at/1000-start, 0), math.MaxInt32))
}

// MergeLedger adds the erasures that only other has. other is the state of an earlier lineage. Log indexes of two lineages cannot
// be compared, so the erasure of a field is recorded at the start of the shard's new generation, where it applies to all older
// ones. Like RestoreAlone it is not a command. Call it after the shards have their new generations.
func (m *Machine) MergeLedger(other *Machine) error {
	view := m.Load()
	for e := range other.Erasures() {
		if e.Revertible || m.ledger.has(e.appendRows(nil)[0]) {
			continue
		}
		if len(e.Fields) > 0 && int(e.Shard) < len(view.Shards) {
			e.Generation, e.Index, e.Empty = view.Shards[e.Shard].Generation, 1, FieldSetOf(e.Fields...)
		}
		if e.Fault(view) != "" {
			continue // a field that this schema never had
		}
		if _, full := m.ledger.record(view, e); full {
			return errors.New("the backups together have more erasures than the ledger holds")
		}
	}
	return nil
}
