package audit

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"cloakroom/internal/sysapi"
)

// extent describes a run of entries of one hash chain that a [Check] or a [Search] has read. It may have holes. The
// files under one name can hold several chains, because a node that reuses a name begins its own.
type extent struct {
	first, last uint64
	from, to    time.Time // the times of those two entries
	beganBy     time.Time // a limit for the true time of the first entry; only a search sets it
	line        uint64    // of the first entry
	written     Head      // the last entry that does not record a loss
	heads       []Head    // the stored heads that it has
	lastHead    uint64    // the number of the last of them
	kept        []Head    // those of its entries that the directory knows as the first after a trim
	holes       []hole
	folder      int  // counts the calls of [Check.Folder]
	copied      bool // see [Check.Folder]

	start     Head   // the first entry
	firstLine []byte // the part of its line that its hash covers

	// Only a check sets these four.
	marks     map[Head][sha256.Size]byte // see [extent.mark]
	continues []int                      // the extents that lead to it without a restart, nearest first
	secondAt  time.Time                  // the time of the second entry
	shared    []Head                     // those of its entries with which an extent that was read earlier begins or ends

	broken   bool // an entry does not follow from the one before it; only a check sets it
	atHead   bool // the last entry is a stored head
	closed   bool // the last entry records a loss, or is an [ActionEnd]
	lost     bool // the last entry records a loss
	loss     Loss
	unproven Fault // set if another extent follows, and no head vouches for this one's end
}

// hole is a jump in the numbers of the entries.
type hole struct {
	before, after Head
	line          uint64
	betweenFiles  bool
	endedBy       time.Time // a limit for the true time of after; only a search sets it
}

func (h hole) has(seq uint64) bool { return h.before.Seq < seq && seq < h.after.Seq }

func (h hole) loss() sysapi.AuditLoss { return lossAfter(h.before, h.after.Seq-1, h.after) }

// inHole reports whether an entry would be in a file that is missing.
func (e *extent) inHole(seq uint64) bool {
	return slices.ContainsFunc(e.holes, func(h hole) bool { return h.betweenFiles && h.has(seq) })
}

// has reports whether the extent has an entry with that number.
func (e *extent) has(seq uint64) bool {
	skipped := slices.ContainsFunc(e.holes, func(h hole) bool { return h.has(seq) })
	return e.first <= seq && seq <= e.written.Seq && !skipped
}

// contradicts reports whether the extent has another entry with the number of a stored head.
func (e *extent) contradicts(head Head) bool {
	return e.has(head.Seq) && !slices.Contains(e.heads, head)
}

// headUpTo returns the last stored head that the extent has up to that entry, or the zero value.
func (e *extent) headUpTo(seq uint64) (last Head) {
	for _, h := range e.heads {
		if last.Seq < h.Seq && h.Seq <= seq {
			last = h
		}
	}
	return last
}

// firstUnproven returns the first entry that no head vouches for, if the hash chain breaks after the entry seq.
func (e *extent) firstUnproven(seq uint64) uint64 { return max(e.headUpTo(seq).Seq+1, e.first) }

// lossIn returns the loss that a hole is, for [comparison.listLoss]. The entry after a hole is not proven either.
func (e *extent) lossIn(h hole) (gone, whole sysapi.AuditLoss) {
	gone = h.loss()
	return gone, e.withUnproven(gone, h.after.Seq)
}

// lossAtEnd returns the loss of the entries after the extent, up to next. A zero next is unknown.
func (e *extent) lossAtEnd(next Head) (gone, whole sysapi.AuditLoss) {
	gone = lossAfter(e.written, next.Seq, next)
	return gone, e.withUnproven(gone, next.Seq)
}

// withUnproven widens a loss by the entries before it that it leaves unproven, and up to the entry last.
func (e *extent) withUnproven(gone sysapi.AuditLoss, last uint64) sysapi.AuditLoss {
	first := min(e.firstUnproven(gone.First-1), gone.First)
	return sysapi.AuditLoss{First: first, Last: last, Hash: gone.Hash}
}

// lossOf returns the loss that includes an absent head.
func (e *extent) lossOf(head Head) (gone, whole sysapi.AuditLoss) {
	for _, h := range e.holes {
		if h.has(head.Seq) {
			return e.lossIn(h)
		}
	}
	if e.written.Seq >= head.Seq { // the head is of another chain
		return new(extent).lossAtEnd(head)
	}
	return e.lossAtEnd(head)
}

// lossAfter names the entries that follow before, up to last. Its hash changes with any earlier entry, and with next.
func lossAfter(before Head, last uint64, next Head) sysapi.AuditLoss {
	sum := sha256.Sum256(slices.Concat(before.Hash[:], next.Hash[:])) // not secret: hashes of the log
	return sysapi.AuditLoss{First: before.Seq + 1, Last: last, Hash: fmt.Sprintf("%x", sum)}
}
