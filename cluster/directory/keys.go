package directory

import (
	"fmt"
	"slices"

	"cloakroom"
)

// Phase is a step of the rotation of the data key. It ends when every active node has done its part.
type Phase string

// The phases, in order.
const (
	Idle   Phase = ""
	Stage  Phase = "stage"  // nodes store the keyring with the new epoch
	Switch Phase = "switch" // nodes encrypt under the new epoch
	Rewrap Phase = "rewrap" // leaders encrypt the stored records again
	Forget Phase = "forget" // replicas replace their logs and snapshots
	Retire Phase = "retire" // nodes store the keyring without the old epochs
)

var phases = [...]Phase{Idle, Stage, Switch, Rewrap, Forget, Retire, Idle}

// Next returns the phase that follows p.
func (p Phase) Next() Phase { return phases[slices.Index(phases[:], p)+1] }

// Keys is the state of the rotation of the data key, and of the replacement of the shares. Since cluster level 2.
type Keys struct {
	Step    uint64 `json:"step,omitempty"` // the view's epoch at the last [StepRotation]
	Phase   Phase  `json:"phase,omitempty"`
	Since   int64  `json:"since,omitempty"`   // when the phase began, in Unix seconds
	Started int64  `json:"started,omitempty"` // when the latest rotation began
	Staged  Digest `json:"staged,omitzero"`   // in the phase Stage, the hash of the next version, once there is one
	// Lowest is the key epoch that the last rotation kept. The key epochs below it are retired.
	Lowest cloakroom.Epoch `json:"lowest,omitempty"`
	// Due means that a rotation must begin as soon as none is under way.
	Due     bool   `json:"due,omitempty"`
	Rekey   *Rekey `json:"rekey,omitempty"`   // new shares that wait for their custodians
	Rekeyed int64  `json:"rekeyed,omitempty"` // when the shares were last replaced, in Unix seconds
}

// StepRotation moves the rotation to its next phase. It may also repeat Stage with another hash, and go
// from Idle to Switch if the committed keyring has several epochs.
type StepRotation struct {
	From uint64 `json:"from"` // [Keys.Step] as the proposer saw it
	To   Phase  `json:"to"`
	At   int64  `json:"at"` // Unix seconds
	// Hash is the hash of the keyring's next version, when Stage is repeated and for Retire.
	Hash   Digest          `json:"hash,omitzero"`
	Lowest cloakroom.Epoch `json:"lowest,omitempty"` // for Retire, the epoch that stays
	// Incarnations lists the nodes' incarnations that have finished the current phase, each with a view of epoch Seen or later.
	Incarnations []string `json:"lives,omitempty"`
	Seen         uint64   `json:"seen,omitempty"`
}

func stepRotation(next *View, cmd *StepRotation) Result {
	keys := &next.Keys
	begins, restages := keys.Phase == Idle && (cmd.To == Stage || cmd.To == Switch), keys.Phase == Stage && cmd.To == Stage
	switch {
	case cmd.From != keys.Step || !begins && !restages && cmd.To != keys.Phase.Next():
		return conflict("the rotation has moved on")
	case (restages || cmd.To == Retire) && cmd.Hash == Digest{}, keys.Phase == Stage && !restages && keys.Staged == Digest{}:
		return invalid("the keyring hash is empty")
	case !begins && !restages && !slices.Equal(cmd.Incarnations, next.ActiveIncarnations()):
		return conflict("another node has come since the nodes were asked")
	case cmd.To == Retire && (next.replicasChanged(cmd.Seen) || next.AwaitsBackup()):
		return conflict("a replica is new, or a backup is missing")
	case begins:
		keys.Started, keys.Due = cmd.At, keys.Due && cmd.To != Stage
	case restages:
		keys.Staged = cmd.Hash
	case cmd.To == Switch:
		next.KeyringVersion, next.KeyringHash, keys.Staged = next.KeyringVersion+1, keys.Staged, Digest{}
	case cmd.To == Retire:
		next.KeyringVersion, next.KeyringHash, keys.Lowest = next.KeyringVersion+1, cmd.Hash, cmd.Lowest
	}
	if !restages {
		keys.Phase, keys.Since = cmd.To, cmd.At
	}
	keys.Step = next.Epoch
	return Result{}
}

// restart abandons the rotation, because a recovery has replaced the keyring. epoch is that of the view, not of a key.
func (k *Keys) restart(epoch uint64) {
	if k.Step != 0 {
		k.Step, k.Due = epoch, k.Due || k.Phase == Stage
		k.Phase, k.Staged, k.Lowest = Idle, Digest{}, 0
	}
}

// repeatRewrap begins the phase Rewrap again, because restarted shards may hold and accept old records. A backup from
// before they refuse those would end the wait for one, and then need the retired key. The new step also voids what the
// nodes have reported about the former shards.
func (k *Keys) repeatRewrap(epoch uint64) {
	if k.Phase == Rewrap || k.Phase == Forget {
		k.Phase = Rewrap
		k.Step = epoch
	}
}

// replicasChanged reports whether the replicas of any group have changed since the view of that epoch.
func (v *View) replicasChanged(epoch uint64) bool {
	return v.Directory.Changed > epoch || slices.ContainsFunc(v.Shards, func(s ShardInfo) bool { return s.Changed > epoch })
}

// Lists reports whether group g has a replica or a read replica on the node, not counting replicas that are leaving.
func (v *View) Lists(g GroupID, node string) bool {
	group, _ := v.Group(g)
	return group.contains(func(r ReplicaInfo) bool { return r.Node == node && r.State != Leaving })
}

// AwaitsBackup reports whether the rotation must keep the old key epochs until a new backup is taken, because the cluster's last
// backup, or the one that it would load, may have records that are encrypted under them.
func (v *View) AwaitsBackup() bool {
	return v.needsOldKey(v.Backup) || v.LoadedBackupNeedsOldKey()
}

// LoadedBackupNeedsOldKey reports whether the rotation waits for a new backup in the folder of [View.Loader].
func (v *View) LoadedBackupNeedsOldKey() bool {
	return v.LoadsBackups() && v.needsOldKey(v.Loader.Backup)
}

func (v *View) needsOldKey(b *Backup) bool {
	return b != nil && v.RotationOutdates(b.Began)
}

// RotationOutdates reports whether the rotation is ready to retire a key that a backup with that [Backup.Began] may need.
func (v *View) RotationOutdates(began uint64) bool {
	return v.Keys.Phase == Forget && began < v.Keys.Step
}

// Rekey is a new set of shares. It replaces [View.Recovery] once each of its custodians has confirmed.
type Rekey struct {
	Order    Digest   `json:"order"`    // hash of the request for new shares that the old custodians approved
	Replaces string   `json:"replaces"` // fingerprint of the shares that they approved it with
	Recovery Recovery `json:"recovery"`
	// Fingerprint identifies the new shares.
	Fingerprint string   `json:"fingerprint"`
	Deliveries  [][]byte `json:"deliveries"`          // each share, encrypted to its custodian
	Revoke      []string `json:"revoke,omitempty"`    // principals that are revoked with the old shares
	Confirmed   []int    `json:"confirmed,omitempty"` // numbers of the confirmed shares, ascending
}

// ConfirmShare records that a custodian has shown a share of [Keys.Rekey], or cancels that set.
type ConfirmShare struct {
	Fingerprint string `json:"fingerprint"`
	Number      int    `json:"number,omitempty"`
	Cancel      bool   `json:"cancel,omitempty"`
	At          int64  `json:"at"` // Unix seconds
}

// maxOtherSets bounds [Recovery.Others].
const maxOtherSets = 64

// withOther returns a copy of r with fingerprint appended to Others. Beyond maxOtherSets, the oldest is dropped.
func (r Recovery) withOther(fingerprint string) *Recovery {
	r.Others = append(slices.Clone(r.Others[max(len(r.Others)+1-maxOtherSets, 0):]), fingerprint)
	return &r
}

func beginRekey(next *View, cmd *Rekey) Result {
	switch fault := cmd.Recovery.fault(); {
	case fault != "":
		return invalid(fault)
	case len(cmd.Deliveries) != len(cmd.Recovery.Shares) || len(cmd.Confirmed) > 0:
		return invalid("rekey: want one delivery for each share, and no confirmation")
	case next.Keys.Rekey != nil && next.Keys.Rekey.Order == cmd.Order:
		return already()
	case next.Keys.Rekey != nil:
		return conflict("other new shares wait for their custodians: confirm them, or run `cloakroom keys rekey --cancel`")
	case next.Recovery == nil || slices.Contains(next.Recovery.Others, cmd.Replaces):
		return conflict("the shares that approved this have been replaced")
	}
	next.Keys.Rekey, next.Recovery = cmd, next.Recovery.withOther(cmd.Fingerprint)
	return Result{}
}

func confirmShare(next *View, cmd *ConfirmShare) Result {
	if next.Keys.Rekey == nil || next.Keys.Rekey.Fingerprint != cmd.Fingerprint {
		return conflict("these new shares no longer wait: `cloakroom keys show` says which shares are in force")
	}
	rekey := *next.Keys.Rekey
	at, confirmed := slices.BinarySearch(rekey.Confirmed, cmd.Number)
	switch {
	case cmd.Cancel:
		next.Keys.Rekey = nil
		return Result{}
	case cmd.Number < 1 || cmd.Number > len(rekey.Deliveries):
		return invalid(fmt.Sprintf("there is no share %d", cmd.Number))
	case confirmed:
		return already()
	}
	rekey.Confirmed = slices.Insert(slices.Clone(rekey.Confirmed), at, cmd.Number)
	if len(rekey.Confirmed) < len(rekey.Deliveries) {
		next.Keys.Rekey = &rekey
		return Result{}
	}
	rekey.Recovery.Others = slices.DeleteFunc(slices.Clone(next.Recovery.Others), func(f string) bool { return f == rekey.Fingerprint })
	next.Recovery = rekey.Recovery.withOther(rekey.Replaces)
	next.Keys.Rekey, next.Keys.Rekeyed, next.Keys.Due = nil, cmd.At, true
	next.revokeLeavers(&rekey)
	return Result{}
}
