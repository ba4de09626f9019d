package directory

import (
	"bytes"
	"encoding/json"
	"fmt"

	"cloakroom"
)

// Format is the number of the command encoding:
//
//	offset  bytes  what
//	0       1      format, 1
//	1       …      one JSON object, canonical: exactly what Append writes
//
// Commands are JSON because they are rare, hold no PII, and are read by people after a failure.
// They are canonical because two spellings of one command would give one history two hashes.
// A [Debit], by which a node charges a budget, is frequent and has a format of its own.
const Format = 1

// MaxCommandBytes bounds an encoded command.
const MaxCommandBytes = cloakroom.MaxEntryBytes

// Command changes the directory. Exactly one member is set.
type Command struct {
	Init            *Init            `json:"init,omitempty"`
	SetSchema       *SetSchema       `json:"set_schema,omitempty"`
	PutPrincipal    *Principal       `json:"put_principal,omitempty"` // proposed by the founder, or by custodians with their shares
	RevokePrincipal *RevokePrincipal `json:"revoke_principal,omitempty"`
	PutDomain       *PutDomain       `json:"put_domain,omitempty"`
	SetSettings     *Settings        `json:"set_settings,omitempty"`
	SetSlots        *SetSlots        `json:"set_slots,omitempty"`
	PutNode         *PutNode         `json:"put_node,omitempty"`
	AdmitNode       *AdmitNode       `json:"admit_node,omitempty"`
	DrainNode       *DrainNode       `json:"drain_node,omitempty"`
	RemoveNode      *RemoveNode      `json:"remove_node,omitempty"`
	SetStops        *SetStops        `json:"set_stops,omitempty"`
	PutJoinToken    *PutJoinToken    `json:"put_join_token,omitempty"`
	UseJoinToken    *UseJoinToken    `json:"use_join_token,omitempty"`
	AddReplica      *AddReplica      `json:"add_replica,omitempty"`
	SetReplica      *SetReplica      `json:"set_replica,omitempty"`
	DropReplica     *DropReplica     `json:"drop_replica,omitempty"`
	RefoundGroup    *RefoundGroup    `json:"refound_group,omitempty"`
	SetKeyring      *SetKeyring      `json:"set_keyring,omitempty"`
	SetRecovery     *Recovery        `json:"set_recovery,omitempty"`
	NextSealing     *NextSealing     `json:"next_sealing,omitempty"`
	RecordErasures  *RecordErasures  `json:"record_erasures,omitempty"`
	PutAuditHead    *PutAuditHead    `json:"put_audit_head,omitempty"`
	Debit           *Debit           `json:"claim,omitempty"`
	SetBudgets      *SetBudgets      `json:"set_budgets,omitempty"`
	PutCanary       *Canary          `json:"put_canary,omitempty"`
	DropCanary      *DropCanary      `json:"drop_canary,omitempty"`
	SetFlags        *SetFlags        `json:"set_flags,omitempty"`

	RequestPrincipal *Request          `json:"request_principal,omitempty"`
	ApprovePrincipal *ApprovePrincipal `json:"approve_principal,omitempty"`
	SuspendPrincipal *SuspendPrincipal `json:"suspend_principal,omitempty"`
	AskApproval      *Approval         `json:"ask_approval,omitempty"`
	DecideApproval   *DecideApproval   `json:"decide_approval,omitempty"`
	SpendApproval    *SpendApproval    `json:"spend_approval,omitempty"`
	ConfirmPrincipal *ConfirmPrincipal `json:"confirm_principal,omitempty"`
	UpdateGrant      *UpdateGrant      `json:"update_grant,omitempty"`

	RotateToken  *RotateToken  `json:"rotate_token,omitempty"`
	EndOldTokens *EndOldTokens `json:"end_old_tokens,omitempty"`
	ExchangeCode *ExchangeCode `json:"exchange_code,omitempty"`

	StepRotation *StepRotation `json:"step_rotation,omitempty"`
	BeginRekey   *Rekey        `json:"begin_rekey,omitempty"`
	ConfirmShare *ConfirmShare `json:"confirm_share,omitempty"`

	RaiseLevel    *RaiseLevel    `json:"raise_level,omitempty"`
	KeepReplica   *KeepReplica   `json:"keep_replica,omitempty"`
	RaiseBoot     *RaiseBoot     `json:"count_on,omitempty"`
	NotePositions *NotePositions `json:"note_positions,omitempty"`
	NoteWiped     *NoteWiped     `json:"note_wiped,omitempty"`
	ReviveGroup   *ReviveGroup   `json:"revive_group,omitempty"`
	Seeded        *Seeded        `json:"seeded,omitempty"`
	AcceptLoss    *AcceptLoss    `json:"accept_loss,omitempty"`

	NoteExpiry *NoteExpiry `json:"note_expiry,omitempty"`

	NoteBackup     *NoteBackup    `json:"note_backup,omitempty"`
	PutBackupStore *BackupStore   `json:"put_backup_store,omitempty"`
	SetLoader      *SetLoader     `json:"set_loader,omitempty"`
	AcceptRestore  *AcceptRestore `json:"accept_restore,omitempty"`

	NoteMemoryOnly *NoteMemoryOnly `json:"note_memory_only,omitempty"`
	SetLogins      *SetLogins      `json:"set_logins,omitempty"`

	NoteAuditSaved  *NoteAuditSaved  `json:"note_audit_saved,omitempty"`
	NoteAuditTime   *NoteAuditTime   `json:"note_audit_time,omitempty"`
	AcceptAuditLoss *AcceptAuditLoss `json:"accept_audit_loss,omitempty"`

	PutPlatform     *PutPlatform     `json:"put_platform,omitempty"`
	RemovePlatform  *RemovePlatform  `json:"remove_platform,omitempty"`
	SetPlatformKeys *SetPlatformKeys `json:"set_platform_keys,omitempty"`
}

// Init is the first command of a cluster. It is refused at any later time.
type Init struct {
	ClusterID ID          `json:"cluster_id"`
	Settings  Settings    `json:"settings"`
	Nodes     []NodeInfo  `json:"nodes"`     // sorted by name
	Directory GroupInfo   `json:"directory"` // the directory's replicas; the founder's is a voter
	Shards    []ShardInfo `json:"shards"`    // IDs 0…n-1; slots are divided evenly among them
}

// SetSchema replaces the live fields; see the rules in DESIGN.md.
type SetSchema struct {
	ExpectedEpoch uint32  `json:"expected_epoch"`
	Fields        []Field `json:"fields"`
	At            uint32  `json:"at,omitempty"`    // the shards' time in Unix seconds, for a changed retention; since cluster level 1
	Clock         uint32  `json:"clock,omitempty"` // the proposer's time; [Notice] counts from the later of At and Clock
}

// RevokePrincipal disables a principal permanently; its name and credential cannot be reused.
// If Name has only a pending request, the command withdraws the request.
type RevokePrincipal struct {
	Name string `json:"name"`
	By   string `json:"by,omitempty"` // the requester; empty: the cluster itself
}

// PutDomain creates a domain. Its number is returned in [Result.Domain].
type PutDomain struct {
	Name string `json:"name"`
}

// SetSlots replaces the shard map, the owner of each slot.
type SetSlots struct {
	Slots []cloakroom.ShardID `json:"slots"` // 4096 of them
}

// SetKeyring records which keyring is in force. Versions only go up, by one. It ends a rotation.
type SetKeyring struct {
	Version uint64 `json:"version"`
	Hash    Digest `json:"hash"`
}

// Recovery identifies the key to which keyring files are encrypted, and the shares that decrypt them;
// see package recovery. Nothing in it is secret.
type Recovery struct {
	Recipient string   `json:"recipient"` // an age recipient, "age1pq1…"
	Threshold int      `json:"threshold"` // number of shares needed
	Shares    []Digest `json:"shares"`    // SHA-256 of each, by index
	// Others holds the fingerprints of the cluster's other sets of shares, oldest first. Since cluster level 2.
	Others []string `json:"others,omitempty"`
}

// NextSealing takes the next subkey number. Every number is handed out once.
type NextSealing struct{}

// Append appends the encoding of c to dst.
func (c *Command) Append(dst []byte) ([]byte, error) {
	if c.members() != 1 {
		return dst, fmt.Errorf("encode directory command: want one member, have %d", c.members())
	}
	out, err := c.encode(dst)
	if err == nil && len(out)-len(dst) > MaxCommandBytes {
		err = cloakroom.ErrTooLarge
	}
	if err != nil {
		return dst, fmt.Errorf("encode directory command: %w", err)
	}
	return out, nil
}

func (c *Command) encode(dst []byte) ([]byte, error) {
	if c.Debit != nil && c.Debit.Binary {
		return c.Debit.appendBinary(append(dst, debitFormat))
	}
	body, err := json.Marshal(c)
	return append(append(dst, Format), body...), err
}

// Decode decodes one command into c. It rejects any encoding other than that of [Command.Append].
func Decode(data []byte, c *Command) (err error) {
	*c = Command{}
	switch {
	case len(data) < 2:
		return fmt.Errorf("decode directory command: %w", cloakroom.ErrMalformed)
	case len(data) > MaxCommandBytes:
		return fmt.Errorf("decode directory command: %w", cloakroom.ErrTooLarge)
	case data[0] == Format:
		err = json.Unmarshal(data[1:], c)
	case data[0] == debitFormat:
		c.Debit, err = decodeDebit(data[1:])
	default:
		return fmt.Errorf("decode directory command: unknown format %d", data[0])
	}
	if err != nil {
		return fmt.Errorf("decode directory command: %w", cloakroom.ErrMalformed)
	}
	again, err := c.Append(nil)
	if err != nil || !bytes.Equal(again, data) {
		return fmt.Errorf("decode directory command: not canonical: %w", cloakroom.ErrMalformed)
	}
	return nil
}

// members returns how many members of c are set.
func (c *Command) members() int {
	n := 0
	for _, set := range []bool{c.Init != nil, c.SetSchema != nil, c.PutPrincipal != nil,
		c.RevokePrincipal != nil, c.SuspendPrincipal != nil, c.RequestPrincipal != nil,
		c.ApprovePrincipal != nil, c.PutDomain != nil, c.SetSettings != nil, c.SetFlags != nil,
		c.AskApproval != nil, c.DecideApproval != nil, c.SpendApproval != nil, c.ConfirmPrincipal != nil, c.UpdateGrant != nil,
		c.Debit != nil, c.SetBudgets != nil, c.SetSlots != nil, c.PutNode != nil, c.AdmitNode != nil, c.DrainNode != nil, c.RemoveNode != nil,
		c.PutCanary != nil, c.DropCanary != nil, c.NoteBackup != nil, c.PutBackupStore != nil, c.SetLoader != nil, c.AcceptRestore != nil,
		c.NoteAuditSaved != nil, c.NoteAuditTime != nil, c.AcceptAuditLoss != nil,
		c.NoteExpiry != nil, c.NoteMemoryOnly != nil, c.SetLogins != nil, c.StepRotation != nil, c.BeginRekey != nil, c.ConfirmShare != nil,
		c.RotateToken != nil, c.EndOldTokens != nil, c.ExchangeCode != nil,
		c.PutPlatform != nil, c.RemovePlatform != nil, c.SetPlatformKeys != nil,
		c.SetStops != nil, c.PutJoinToken != nil, c.UseJoinToken != nil, c.AddReplica != nil, c.SetReplica != nil,
		c.DropReplica != nil, c.RefoundGroup != nil, c.SetKeyring != nil, c.SetRecovery != nil, c.NextSealing != nil,
		c.RecordErasures != nil, c.PutAuditHead != nil, c.RaiseLevel != nil, c.KeepReplica != nil, c.RaiseBoot != nil,
		c.NotePositions != nil, c.NoteWiped != nil, c.ReviveGroup != nil, c.Seeded != nil, c.AcceptLoss != nil} {
		if set {
			n++
		}
	}
	return n
}
