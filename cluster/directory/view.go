package directory

import (
	"cmp"
	"encoding/hex"
	"sort"
	"time"

	"cloakroom"
)

// View is the state of the directory at one epoch. Nothing reachable from it ever changes, so it can be
// used without a lock for any length of time.
type View struct {
	Epoch     uint64  `json:"epoch"` // counts accepted commands, from 1
	ClusterID ID      `json:"cluster_id"`
	Lineage   Lineage `json:"lineage,omitzero"`

	Settings   Settings     `json:"settings"`
	Schema     *Schema      `json:"schema"`
	Domains    []DomainInfo `json:"domains"`             // indexed by number; 0 is "default"
	Principals []*Principal `json:"principals"`          // sorted by name, revoked ones included
	Requests   []*Request   `json:"requests,omitempty"`  // requests for new principals, sorted by name; some may have expired
	Approvals  []*Approval  `json:"approvals,omitempty"` // approvals of actions, oldest first; some may have expired
	Ended      []Ended      `json:"ended,omitempty"`     // why requests and approvals have ended early, oldest first; since level 10
	Platforms  []Platform   `json:"platforms,omitempty"` // sorted by name
	// RemovedPlatforms has the name, audience and JWT claim of removed platforms that had principals, unless both
	// were the default.
	RemovedPlatforms []Platform `json:"removed_platforms,omitempty"`

	Nodes     []NodeInfo                          `json:"nodes"`     // sorted by name
	Directory GroupInfo                           `json:"directory"` // the directory's own Raft group
	Shards    []ShardInfo                         `json:"shards"`    // indexed by ID
	SlotTable *[cloakroom.Slots]cloakroom.ShardID `json:"slot_table"`

	JoinTokens []JoinToken `json:"join_tokens,omitempty"` // tokens in the order they were made
	Stops      []Stop      `json:"stops,omitempty"`       // some may have ended; since cluster level 11
	Canaries   []*Canary   `json:"canaries,omitempty"`

	Flags Flags `json:"flags,omitzero"` // restrictions, holds and blocked sources; since cluster level 1

	Minting Minting `json:"minting,omitzero"` // ends browser grants after changes of the schema, for all principals

	KeyringVersion uint64                  `json:"keyring_version"`
	KeyringHash    Digest                  `json:"keyring_hash"`
	Recovery       *Recovery               `json:"recovery,omitempty"`
	SealingNumber  cloakroom.SealingNumber `json:"sealing_number"` // the last subkey number handed to a node
	Keys           Keys                    `json:"keys,omitzero"`

	// Backup is the last full backup, DirectoryBackup the last one of the directory alone, and Restore the last restore from a
	// backup. Each is nil if there was none. They need cluster level 2.
	Backup          *Backup  `json:"backup,omitempty"`
	DirectoryBackup *Backup  `json:"directory_backup,omitempty"`
	Restore         *Restore `json:"restore,omitempty"`

	BackupStores []BackupStore `json:"backup_stores,omitempty"` // since cluster level 4
	Starts       Starts        `json:"starts,omitempty"`        // since cluster level 5
	Loader       *Loader       `json:"loader,omitempty"`        // since cluster level 10

	// MemoryOnly says that a node has run with `up --memory-only`, and LossAccepted that an operator has
	// accepted a loss since then. Both need cluster level 10, and are never cleared.
	MemoryOnly   bool `json:"memory_only,omitempty"`
	LossAccepted bool `json:"loss_accepted,omitempty"`

	// ExpiredSlots has a bit for each slot in which a subject has expired. It is nil, for unknown, unless the cluster
	// was founded at level 8 or above.
	ExpiredSlots []byte `json:"expired_slots,omitempty"`
	// FoundingLevel is the cluster's first level, if that was 9 or above.
	FoundingLevel uint32 `json:"founding_level,omitempty"`

	byCredential map[Digest]*Principal
	byDomain     map[string]cloakroom.Domain
	byReplica    map[string]replicaRef // keyed by Raft server ID
	byAddress    map[string]replicaRef // keyed by virtual address
}

// Settings apply to the whole cluster. A node whose configuration file disagrees is refused.
type Settings struct {
	Replication  int    `json:"replication"`   // voters per group: 1 or 3
	RecoveryMode string `json:"recovery_mode"` // "continuous", "periodic" or "none"
	LeaseMillis  uint32 `json:"lease_ms"`      // length of a read lease
	RetentionSec uint64 `json:"retention_s"`   // how long recovery files are kept, in seconds
	// DeadAfterSec is how many seconds a node may be silent before its replicas are rebuilt on other
	// nodes; 0: [DefaultDeadAfter].
	DeadAfterSec uint32 `json:"dead_after_s,omitempty"`
	// HandoverSec is for how many seconds after its last incarnation ended a node still receives the keys
	// without a person's approval; 0: [DefaultHandover].
	HandoverSec uint32 `json:"handover_s,omitempty"`
	// SinglePerson means that nothing needs a second person's approval, and that an operator may let
	// nodes receive the keys. From level 4 on, DualControl ends it for good.
	SinglePerson bool `json:"single_person,omitempty"`
	// Level is the cluster level; see [Level].
	Level uint32 `json:"level,omitempty"`
	// ForgetSec is the number of seconds within which erased data is removed from files; 0: [DefaultForget].
	ForgetSec uint32 `json:"forget_s,omitempty"`
	// Strict is access.strict: irreversible actions need two people. It needs level 1.
	Strict bool `json:"strict,omitempty"`
	// DualControl is the setting access.dual_control. It adds two rules. A custodian may not approve
	// requests, even if fewer than two approvers are left. A second person must approve a new canary
	// that suspends whoever reads it. DualControl needs Strict and level 2.
	DualControl bool `json:"dual_control,omitempty"`
	// RotateSec is the setting keys.rotate_every in seconds; 0: never. It needs level 2.
	RotateSec uint32 `json:"rotate_s,omitempty"`
	// RemoveDead is the setting cluster.remove_dead: a dead member is removed once its replicas are rebuilt.
	// It needs level 4.
	RemoveDead bool `json:"remove_dead,omitempty"`
	// ReadReplicas is the setting cluster.read_replicas: each node keeps a replica of every shard, as far as it has
	// room. It needs level 8.
	ReadReplicas bool `json:"read_replicas,omitempty"`
}

const (
	// DefaultDeadAfter is the default of [Settings.DeadAfterSec].
	DefaultDeadAfter = 60
	// DefaultHandover is the default of [Settings.HandoverSec].
	DefaultHandover = 600
	// DefaultForget is the default of [Settings.ForgetSec].
	DefaultForget = 24 * 3600
)

// Forget returns ForgetSec, or its default, as a duration.
func (s *Settings) Forget() time.Duration {
	return time.Duration(cmp.Or(s.ForgetSec, DefaultForget)) * time.Second
}

// DeadAfter returns DeadAfterSec, or its default, as a duration.
func (s *Settings) DeadAfter() time.Duration {
	return time.Duration(cmp.Or(s.DeadAfterSec, DefaultDeadAfter)) * time.Second
}

// Handover returns HandoverSec, or its default, as a duration.
func (s *Settings) Handover() time.Duration {
	return time.Duration(cmp.Or(s.HandoverSec, DefaultHandover)) * time.Second
}

// DomainInfo is one pseudonymisation domain.
type DomainInfo struct {
	Number cloakroom.Domain `json:"number"`
	Name   string           `json:"name"`
}

// ID is a 128-bit identifier, such as a cluster ID or a record token. Its text form is hex.
type ID [16]byte

// MarshalText returns 32 hex digits.
func (id ID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText reads what MarshalText wrote.
func (id *ID) UnmarshalText(text []byte) error { return unhex(id[:], text) }

// String returns 32 hex digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Digest is a SHA-256 or HMAC-SHA-256 output; its text form is hex.
type Digest [32]byte

// MarshalText returns 64 hex digits.
func (d Digest) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, d[:]), nil }

// UnmarshalText reads what MarshalText wrote.
func (d *Digest) UnmarshalText(text []byte) error { return unhex(d[:], text) }

// unhex decodes exactly len(dst) bytes.
func unhex(dst, text []byte) error {
	if len(text) != 2*len(dst) {
		return cloakroom.ErrMalformed
	}
	if _, err := hex.Decode(dst, text); err != nil {
		return cloakroom.ErrMalformed
	}
	return nil
}

// Principal returns the live principal with this credential, or nil. It does not allocate.
// The look-up is not constant-time, but its timing reveals nothing: credentials are HMACs under a key
// that API callers do not have.
func (v *View) Principal(credential *Digest) *Principal {
	if p := v.byCredential[*credential]; p != nil && p.Live() && p.Credential == *credential && !p.Wrapped() {
		return p
	}
	return nil
}

// Holder returns the principal that has or had a credential, or nil.
func (v *View) Holder(credential Digest) *Principal { return v.byCredential[credential] }

// PrincipalNamed returns the principal of that name, live or not, or nil.
func (v *View) PrincipalNamed(name string) *Principal {
	if i, ok := v.principalAt(name); ok {
		return v.Principals[i]
	}
	return nil
}

// principalAt returns the index of name in Principals, or its insertion index, and whether it was found.
func (v *View) principalAt(name string) (int, bool) {
	i := sort.Search(len(v.Principals), func(i int) bool { return v.Principals[i].Name >= name })
	return i, i < len(v.Principals) && v.Principals[i].Name == name
}

// Domain returns the number of the domain called name. It does not allocate.
func (v *View) Domain(name []byte) (cloakroom.Domain, bool) {
	n, ok := v.byDomain[string(name)]
	return n, ok
}

// ShardOf returns the shard that owns slot.
func (v *View) ShardOf(slot cloakroom.Slot) cloakroom.ShardID { return v.SlotTable[slot] }

// indexed builds all look-up tables and returns v. A command rebuilds only the tables that it affects.
func (v *View) indexed() *View {
	v.indexPrincipals()
	v.indexDomains()
	v.indexReplicas()
	return v
}

func (v *View) indexPrincipals() {
	v.byCredential = make(map[Digest]*Principal, len(v.Principals))
	for _, p := range v.Principals {
		v.byCredential[p.Credential] = p
		for _, old := range p.Old {
			v.byCredential[old.Credential] = p
		}
		if p.Wrap != (Wrap{}) {
			v.byCredential[p.Wrap.Credential] = p
		}
	}
}

func (v *View) indexDomains() {
	v.byDomain = make(map[string]cloakroom.Domain, len(v.Domains))
	for _, d := range v.Domains {
		v.byDomain[d.Name] = d.Number
	}
}
