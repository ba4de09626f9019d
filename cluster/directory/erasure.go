package directory

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"cloakroom"
)

// MaxRecorded bounds the erasures of one [RecordErasures]. The command stays within
// [MaxCommandBytes] even if every erasure lists every possible field.
const MaxRecorded = 256

// maxAt is the first time that the ledger can't hold, in milliseconds.
const maxAt = 1 << 48

// RecordErasures adds erasures to the ledger. It skips those already recorded, so a command may be
// repeated in whole or in part. It publishes no view and does not raise the epoch.
type RecordErasures struct {
	Entries []Erasure // 1 to MaxRecorded
}

// Erasure records that a subject or some of its fields were permanently removed at a position in the
// shard's log. Values that an older copy of the shard still holds must not be served again.
type Erasure struct {
	Subject    cloakroom.RecordToken   // record token of the subject's own record
	Fields     []cloakroom.FieldNumber // ascending; none: the whole subject
	Shard      cloakroom.ShardID
	Generation uint32 // generation of the shard, from 1
	Index      uint64 // log index of the erasure in the shard
	At         int64  // shard time, unix milliseconds
	// Version and Domain are copied from the subject's tombstone, the record that replaces an erased
	// subject in its shard. A receipt is built from them, so the same receipt can be issued again
	// after the shard has lost the tombstone. They are recorded from cluster level 1 on. Package tombstone decodes Version.
	Version cloakroom.Version
	Domain  cloakroom.Domain
	// Empty holds Fields, and the subject's other fields that have no value after the erasure. If it is set, the erased fields
	// share one row of the ledger instead of taking one each. It needs cluster level 4.
	Empty FieldSet
	// Revertible marks fields that a write has only cleared. A load after a loss in memory clears them again, but a revert or
	// a restore may bring their values back. It needs cluster level 11.
	Revertible bool
}

// recordJSON is the JSON form of RecordErasures.
type recordJSON struct {
	Entries []erasureJSON `json:"entries"`
}

type erasureJSON struct {
	Subject    ID                      `json:"subject"` // hex
	Fields     []cloakroom.FieldNumber `json:"fields,omitempty"`
	Shard      cloakroom.ShardID       `json:"shard"`
	Generation uint32                  `json:"generation"`
	Index      uint64                  `json:"index"`
	At         int64                   `json:"at"`
	Version    uint64                  `json:"version,omitempty,string"`
	Domain     cloakroom.Domain        `json:"domain,omitempty"`
	Empty      FieldSet                `json:"empty,omitempty,string"`
	Revertible bool                    `json:"revertible,omitempty"`
}

// MarshalJSON writes the subjects in hex.
func (c RecordErasures) MarshalJSON() ([]byte, error) {
	wire := recordJSON{make([]erasureJSON, len(c.Entries))}
	for i, e := range c.Entries {
		wire.Entries[i] = erasureJSON{ID(e.Subject), e.Fields, e.Shard, e.Generation, e.Index, e.At, binary.BigEndian.Uint64(e.Version[:]), e.Domain, e.Empty, e.Revertible}
	}
	return json.Marshal(wire)
}

// UnmarshalJSON reads what MarshalJSON wrote.
func (c *RecordErasures) UnmarshalJSON(text []byte) error {
	var wire recordJSON
	if err := json.Unmarshal(text, &wire); err != nil {
		return err
	}
	c.Entries = make([]Erasure, len(wire.Entries))
	for i, e := range wire.Entries {
		c.Entries[i] = Erasure{cloakroom.RecordToken(e.Subject), e.Fields, e.Shard, e.Generation, e.Index, e.At, cloakroom.Version{}, e.Domain, e.Empty, e.Revertible}
		binary.BigEndian.PutUint64(c.Entries[i].Version[:], e.Version)
	}
	return nil
}

// Fault returns what is wrong with e in view v, or "". An erasure that is valid in one view is valid
// in every later view.
func (e *Erasure) Fault(v *View) string {
	switch {
	case e.Subject == cloakroom.RecordToken{}:
		return "the subject is missing"
	case int(e.Shard) >= len(v.Shards):
		return "an unknown shard"
	case e.Generation == 0 || e.Generation > v.Shards[e.Shard].Generation:
		return "an unknown generation"
	case e.Index == 0:
		return "the index is missing"
	case e.At < 0 || e.At >= maxAt:
		return "the time is out of range"
	case e.Revertible && (len(e.Fields) == 0 || e.Empty != 0 || !v.Features().RevertibleRows()):
		return "only single fields are revertible, from level 11 on"
	case len(e.Fields) > cloakroom.MaxFields:
		return fmt.Sprintf("more than %d fields", cloakroom.MaxFields)
	}
	for i, f := range e.Fields {
		if i > 0 && f <= e.Fields[i-1] {
			return "the fields do not ascend"
		}
		if v.Schema.Number(f) == nil {
			return "a field that was never declared"
		}
	}
	return ""
}

// record adds all entries of cmd to the ledger, or none if one is refused.
func (m *Machine) record(cmd *RecordErasures) Result {
	v := m.Load()
	result := Result{Epoch: v.Epoch, SchemaEpoch: v.Schema.Epoch}
	refuse := func(code Code, detail string) Result {
		result.Code, result.Detail = code, detail
		return result
	}
	if n := len(cmd.Entries); n == 0 || n > MaxRecorded {
		return refuse(Invalid, fmt.Sprintf("erasures: want 1 to %d", MaxRecorded))
	}
	for i := range cmd.Entries {
		if fault := cmd.Entries[i].Fault(v); fault != "" {
			return refuse(Invalid, fmt.Sprintf("erasure %d: %s", i, fault))
		}
		if e := &cmd.Entries[i]; v.Features().ShardRecovery() && e.Generation < v.Shards[e.Shard].Generation {
			// The shard's newer generation has already applied the ledger to its state, and would miss this erasure.
			return refuse(Conflict, fmt.Sprintf("erasure %d: its shard has gone on from another state since", i))
		}
	}
	changed, full := m.ledger.record(v, cmd.Entries...)
	switch {
	case full:
		return refuse(Exhausted, fmt.Sprintf("the ledger holds %d erasures", v.LedgerLimit()))
	case !changed:
		result.Code = Already
	}
	for _, e := range cmd.Entries {
		if len(e.Fields) == 0 {
			m.logins.forget(ID(e.Subject))
		}
	}
	return result
}

// appendRows appends the rows of e to rows.
func (e *Erasure) appendRows(rows []row) []row {
	if len(e.Fields) == 0 {
		return append(rows, e.row(cloakroom.SubjectField))
	}
	rows = slices.Grow(rows, len(e.Fields))
	for _, f := range e.Fields {
		if e.Revertible {
			f |= revertibleBit
		}
		rows = append(rows, e.row(f))
	}
	return rows
}
