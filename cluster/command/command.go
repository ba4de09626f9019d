// Package command defines the entries of a shard's log, and their encoding.
//
// A proposer fills in a [Command], calls [Command.SortFields], and encodes one or more commands with
// [AppendItem]. The batch becomes one log entry. Each replica reads it with [OpenBatch] and [Decode],
// and answers every command with a [Result]. [Result.Err] turns a result into an error for the caller.
//
// A read returns [Records]. The record under a subject's own token is a [SubjectRecord]. After an
// erasure it is a tombstone, a subject record with Erased set.
//
// "Level n" in a comment is the lowest cluster level at which the feature may be used.
//
// The package sees record tokens and encrypted records, never a value or a key. Its functions have
// no state and are safe for concurrent use; its types are plain values.
package command

import (
	"bytes"
	"slices"

	"cloakroom"
	"cloakroom/internal/feature"
)

// Kind says what a command does. The numbers are stored in logs and must never change.
type Kind uint8

// The kinds of format 1. A shard answers [Unsupported] to a kind that it does not implement.
const (
	// Put writes a whole subject. It lists every declared field, or with [CreateOnly] only the
	// fields that have a value.
	Put Kind = 1
	// Merge changes the listed fields of an existing subject.
	Merge Kind = 2
	// Erase permanently removes the listed fields, and replaces the subject record by a tombstone.
	Erase Kind = 3
	// Expire wipes a subject whose expiry has passed, and leaves no tombstone. With [HasExpected] it
	// wipes only the listed fields, which expired before their subject. The subject must then be at
	// the expected version, and keeps its record (but see [NewVersion]).
	Expire Kind = 4
	// Touch notifies watchers that a subject at the expected version, or one of its fields, has
	// expired. If the command's Expiry has passed, it becomes the subject's expiry. Since cluster level 1.
	Touch Kind = 5
	// Reseal replaces records of a subject at the expected version by new encryptions of the same
	// values. The subject gets the later of its own expiry and the command's. Since cluster level 1.
	Reseal Kind = 6
	// Bind is a put that also adds links to the subject: handles of its sources, and secondary pseudonyms.
	// The tokens of the links must be free.
	Bind Kind = 7
	// Slice is unused. Its number is reserved for slices, the parts of a budget that a node may spend.
	Slice Kind = 8
	// Level tells the shard the schema epoch, so that nodes with an older schema notice the new one. A Value other than 0 also
	// raises the shard's cluster level to Value; that use exists since cluster level 2.
	Level Kind = 9
	// Time moves the shard's clock forward to Value, in unix milliseconds.
	Time Kind = 10
	// Forward stores a forward: an encrypted record that points from one handle to another, which may
	// be in another shard. The command's only link gives the token and the record. If the token is
	// taken, the result is [Bound]. No subject lists a forward among its links. Since cluster level 1.
	Forward Kind = 11
	// Unforward removes the forward with the same token and record, or answers [NotFound]. Since cluster level 1.
	Unforward Kind = 12
	// Hold puts a subject under a legal hold if Value is 1, and ends the hold if it is 0. Since cluster level 1.
	Hold Kind = 13
	// Announce changes nothing, and tells watchers that the subject has changed. Since cluster level 1.
	Announce Kind = 14
	// Rewind sets the shard's clock back to Value, in unix milliseconds. Since cluster level 1.
	Rewind Kind = 15
	// Rewrap replaces encrypted records by encryptions under a newer key epoch; see [AppendRewrap].
	// It names no subject, changes no version and notifies no watcher. Since cluster level 2.
	Rewrap Kind = 16
	// RaiseEpoch makes Value the lowest key epoch of the shard, which then refuses records encrypted under older epochs. It
	// answers [OldEpoch] while the shard still holds such a record. Since cluster level 2.
	RaiseEpoch Kind = 17
	// Release gives a subject a new version, and frees its unique values or sources so that another subject can take them: it
	// removes the listed fields, and with the Value [ReleaseHandles] all handles. An Expiry postpones the subject's expiry, even
	// if that has passed. Since cluster level 4.
	Release Kind = 18

	lastKind = Release
)

// The cluster levels that a [Level] command can name. Shards below FirstLevel store no level.
const (
	FirstLevel = feature.FirstOfShards
	LastLevel  = feature.Newest
)

// String returns the kind's name, for logs and metrics.
func (k Kind) String() string {
	if k < Put || k > lastKind {
		return "unknown"
	}
	return kindNames[k]
}

var kindNames = [...]string{
	Put: "put", Merge: "merge", Erase: "erase", Expire: "expire", Touch: "touch",
	Reseal: "reseal", Bind: "bind", Slice: "slice", Level: "level", Time: "time",
	Forward: "forward", Unforward: "unforward", Hold: "hold", Announce: "announce", Rewind: "rewind",
	Rewrap: "rewrap", RaiseEpoch: "raise-epoch", Release: "release",
}

// Flags refine a command.
type Flags uint8

const (
	// CreateOnly makes a put answer [Exists] if the subject exists.
	CreateOnly Flags = 1 << 0
	// HasExpected makes a write answer [VersionMismatch] unless the subject is at version Expected.
	HasExpected Flags = 1 << 1
	// ReplaceOnly makes a put or bind answer [NotFound] if the subject does not exist. An expired
	// subject exists until it is wiped. A caller that found a subject through a link uses the flag
	// so that it cannot recreate the subject without that link.
	ReplaceOnly Flags = 1 << 5
	// LaterExpiry makes a put or bind keep the subject's expiry if that is later than the command's.
	// A write of only some fields must not shorten the retention of the others.
	LaterExpiry Flags = 1 << 6
	// LinkTombstones makes the tombstones of an erase refer to each other: the subject's tombstone lists the secondary
	// pseudonyms, and each of theirs lists the subject. A repeated erase by any pseudonym then finds all the person's
	// pseudonyms, and can enter them in the ledger. Since cluster level 1.
	LinkTombstones Flags = 1 << 7
)

// NewVersion, as the Value of an [Expire] of fields, gives the subject the command's
// version. Since cluster level 1.
const NewVersion = 1

// ReleaseHandles is the Value of a [Release] that removes the handles.
const ReleaseHandles = 1

// KeyTag identifies a request's Idempotency-Key: a keyed hash of the principal and that header. It is zero without the header.
type KeyTag [8]byte

// Command is one request to a shard. Two commands with the same meaning have the same encoding,
// so fields must be in strictly ascending order of their tokens.
type Command struct {
	Kind        Kind
	Flags       Flags
	Domain      cloakroom.Domain
	SchemaEpoch uint32 // epoch of the schema that the proposer used
	Subject     cloakroom.RecordToken
	Version     cloakroom.Version // version of the subject after this command
	Expected    cloakroom.Version // only with HasExpected
	KeyTag      KeyTag
	Expiry      uint32 // unix seconds; 0: none
	// Value depends on Kind. Time and Rewind: unix milliseconds. Level: the cluster level. Hold: 0 or 1.
	// Expire: 0 or NewVersion. Put, Merge, Bind and Reseal: an upcoming expiry, for watchers.
	// RaiseEpoch: the key epoch. Release: 0 or ReleaseHandles.
	Value  uint64
	Fields []Field
	Links  []Link // a bind has some, a forward or unforward one handle, others none

	// Reserved lists the reservations that a put, merge or bind needs. The shard removes them even
	// if it refuses the command. Since cluster level 2.
	Reserved []Reservation

	// Provisional says that the subject is provisional (not claimed yet), or that a put creates it so. With this flag, a [Reseal]
	// claims the subject, and an [Expire] of fields takes unique values away from it. Since cluster level 3.
	Provisional bool
}

// Field is one field of a subject: its record token and its new encrypted record. A nil Record
// removes the field.
type Field struct {
	Token  cloakroom.RecordToken
	Record []byte
}

const (
	// MaxFields limits the fields of one command: as many as a schema may declare, plus one for [cloakroom.AliasField].
	MaxFields = cloakroom.MaxFields + 1
	// MaxRecordBytes limits one encrypted record: the largest subject, plus padding and header.
	MaxRecordBytes = cloakroom.MaxSubjectBytes + 4<<10
)

// SortFields sorts the fields, links and reservations into the order that [Decode] requires.
func (c *Command) SortFields() {
	slices.SortFunc(c.Reserved, func(a, b Reservation) int {
		return bytes.Compare(a.Token[:], b.Token[:])
	})
	slices.SortFunc(c.Links, func(a, b Link) int {
		return bytes.Compare(a.Token[:], b.Token[:])
	})
	slices.SortFunc(c.Fields, func(a, b Field) int {
		return bytes.Compare(a.Token[:], b.Token[:])
	})
}
