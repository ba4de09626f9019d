// Package directory is the state machine of the directory, the Raft group that holds a cluster's
// metadata: the schema, principals and grants, domains, settings, nodes, the replicas of each group,
// the shard map, the keyring's version and hash, the counter of subkey numbers, the ledger of
// erasures, the links of logins, budget usage and the heads of the audit logs.
//
// To change the directory, fill in one member of a [Command], encode it with [Command.Append] and
// propose it to the group. Every replica passes the committed entry to [Machine.ApplyKnown], which
// returns a [Result]. A refused command is a result, not an error. The first command must be [Init].
// [Machine.Snapshot] and [Machine.Restore] save and load the whole state.
//
// To read the directory, call [Machine.Load], which costs one atomic load. It returns an immutable
// [View]; use one view for a whole request. State that changes often is outside the view: see
// [Machine.Erasures], [Machine.Login], [Machine.Spending], [Machine.Holdings] and [Machine.AuditHeads].
//
// The machine is deterministic: it has no clock, randomness or goroutine. Only one goroutine at a time
// may call Apply, ApplyKnown, Applied, Snapshot, Restore or RecoverAlone. The methods that read the view
// and the state outside it are safe for concurrent use.
//
// The package never sees a value, a key or a bearer token. It stores only the HMAC of a token.
//
// An incarnation is one run of a node's process, and "level" means the cluster level (see [Level]).
package directory

import (
	"crypto/sha256"
	"encoding/binary"
	"sync/atomic"

	"cloakroom"
)

// Machine applies directory commands and publishes the resulting [View].
type Machine struct {
	view   atomic.Pointer[View] // never nil, never changed once stored
	ledger ledger
	logins loginTable
	heads  atomic.Pointer[[]AuditHead] // never changed once stored
	audit  atomic.Pointer[AuditState]  // never changed once stored

	holdings  atomic.Pointer[map[string]Holding] // never changed once stored
	decisions atomic.Uint64                      // see Decisions; not part of the replicated state
	changed   atomic.Uint64                      // see Changed; not part of the replicated state
	urgent    atomic.Uint64                      // see Urgent; not part of the replicated state
	undone    atomic.Uint64                      // see Undone; not part of the replicated state
	spending  Spending

	// Owned by the writer.
	index uint64
	hash  [sha256.Size]byte // rolling hash of all applied commands
}

// New returns a machine before its first command: the view of epoch 0, with an
// empty schema and no shards.
func New() *Machine {
	m := &Machine{spending: Spending{packed: map[string]*packedActors{}}}
	m.view.Store((&View{
		Schema:    newSchema(0, nil),
		SlotTable: new([cloakroom.Slots]cloakroom.ShardID),
	}).indexed())
	return m
}

// Load returns the newest view. It is immutable.
func (m *Machine) Load() *View { return m.view.Load() }

// Applied returns the index of the last command and the rolling hash of all of
// them; two replicas with equal index must have equal hashes.
func (m *Machine) Applied() (uint64, [sha256.Size]byte) { return m.index, m.hash }

// Decisions returns how many commands and snapshots this machine has received. It leaves out the nodes'
// routine reports: budget debits, boot numbers, positions and audit heads. It is safe for concurrent use.
func (m *Machine) Decisions() uint64 { return m.decisions.Load() }

// Changed returns a log index after which no command has changed anything that a backup must hold. It is safe for concurrent use.
func (m *Machine) Changed() uint64 { return m.changed.Load() }

// Undone returns the log index of the last [SetFlags] without flags, which announces an undo. It is safe for concurrent use.
func (m *Machine) Undone() uint64 { return m.undone.Load() }

// Urgent returns the log index of the last command that a restore must not undo. It is safe for concurrent use.
func (m *Machine) Urgent() uint64 { return m.urgent.Load() }

// Apply executes one encoded [Command]. A command that is malformed or refused changes only the applied
// index and hash, and does so identically on every replica.
func (m *Machine) Apply(index uint64, data []byte) Result {
	m.advance(index, data)
	var cmd Command
	if err := Decode(data, &cmd); err != nil {
		return Result{Code: Malformed, Epoch: m.Load().Epoch, Detail: err.Error()}
	}
	m.Load().maskNewerValues(&cmd)
	auditReport := cmd.PutAuditHead != nil || cmd.NoteAuditTime != nil
	if cmd.SetLogins != nil { // a login is no decision
		m.changed.Store(index)
	} else if cmd.Debit == nil && cmd.RaiseBoot == nil && cmd.NotePositions == nil && !auditReport {
		m.decisions.Add(1)
		if f := cmd.SetFlags; f != nil && len(f.Lift) == 0 && len(f.Place) == 0 {
			m.undone.Store(index)
		} else if cmd.NoteBackup == nil && cmd.PutBackupStore == nil && cmd.SetLoader == nil && cmd.SetStops == nil && cmd.NextSealing == nil {
			m.changed.Store(index)
		}
		if cmd.RecordErasures != nil || cmd.SetFlags != nil && len(cmd.SetFlags.Place) > 0 || cmd.UpdateGrant != nil || cmd.SetBudgets != nil ||
			cmd.RevokePrincipal != nil || cmd.SuspendPrincipal != nil || cmd.RotateToken != nil || cmd.EndOldTokens != nil ||
			cmd.PutPlatform != nil || cmd.RemovePlatform != nil || cmd.SetPlatformKeys != nil || cmd.ConfirmShare != nil {
			m.urgent.Store(index)
		}
	}
	if v := m.Load(); v.Epoch > 0 && v.allows(&cmd) {
		switch {
		case cmd.NotePositions != nil:
			return m.notePositions(v, cmd.NotePositions).withEpochs(v)
		case cmd.Debit != nil:
			return m.spending.debit(v, cmd.Debit).withEpochs(v)
		case cmd.NoteWiped != nil:
			return m.noteWiped(v, cmd.NoteWiped).withEpochs(v)
		case cmd.RecordErasures != nil:
			return m.record(cmd.RecordErasures)
		case cmd.SetLogins != nil:
			return m.setLogins(v, cmd.SetLogins).withEpochs(v)
		case cmd.PutAuditHead != nil:
			return m.putAuditHead(v, cmd.PutAuditHead).withEpochs(v)
		case cmd.NoteAuditSaved != nil:
			return m.noteAuditSaved(cmd.NoteAuditSaved).withEpochs(v)
		case cmd.NoteAuditTime != nil:
			return m.noteAuditTime(v, cmd.NoteAuditTime).withEpochs(v)
		case cmd.AcceptAuditLoss != nil:
			return m.acceptAuditLoss(cmd.AcceptAuditLoss).withEpochs(v)
		}
	}
	old := m.Load()
	next := *old // shallow: a command replaces the parts that it changes
	next.Epoch++
	result := change(&next, &cmd)
	if result.Code != Done {
		return result.withEpochs(old)
	}
	next.endOutdated(old)
	next.endJoinTokens(old)
	if cmd.SetBudgets != nil {
		m.spending.applyBudgetChange(&next, cmd.SetBudgets)
	} else if u := cmd.UpdateGrant; u != nil {
		for _, kind := range BudgetKinds() {
			m.spending.applyBudgetChange(&next, &SetBudgets{Name: kind.Account(u.Name), Budgets: u.Grant.BudgetsOf(kind)})
		}
	}
	m.noteLeavingChain(old, &cmd)
	if cmd.RaiseBoot != nil && next.Features().LargeGroups() {
		// It changes no holding. With 64 nodes and 4,096 holdings it comes 32 times a second, and an update takes 3 ms.
		m.view.Store(&next)
	} else {
		m.publish(&next)
	}
	return result.withEpochs(&next)
}

// publish makes v the current view, after updating the holdings to match it.
func (m *Machine) publish(v *View) {
	m.syncHoldings(v)
	m.view.Store(v)
}

// withEpochs returns r with the epoch and schema epoch of v.
func (r Result) withEpochs(v *View) Result {
	r.Epoch, r.SchemaEpoch = v.Epoch, v.Schema.Epoch
	return r
}

// advance adds index and data to the rolling hash of applied commands.
func (m *Machine) advance(index uint64, data []byte) {
	sum := sha256.Sum256(data)
	var link [sha256.Size + 8 + sha256.Size]byte
	copy(link[:], m.hash[:])
	binary.BigEndian.PutUint64(link[sha256.Size:], index)
	copy(link[sha256.Size+8:], sum[:])
	m.index, m.hash = index, sha256.Sum256(link[:])
}
