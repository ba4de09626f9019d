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
	line        uint64    // of the first entry
	written     Head      // the last entry that does not record a loss
	heads       []Head    // the stored heads that it has
	lastHead    uint64    // the number of the last of them
	holes       []hole
	folder      int  // counts the calls of [Check.Folder]
	copied      bool // see [Check.Folder]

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
	when          Span // the times of before and after; only a search sets it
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

// lossOf returns the range of missing entries that includes an absent head.
func (e *extent) lossOf(head Head) sysapi.AuditLoss {
	for _, h := range e.holes {
		if h.has(head.Seq) {
			return h.loss()
		}
	}
	if e.written.Seq >= head.Seq { // the head is of another chain
		return lossAfter(Head{}, head.Seq, head)
	}
	return lossAfter(e.written, head.Seq, head)
}

// lossAfter names the entries that follow before, up to last. Its hash changes with any earlier entry, and with next.
func lossAfter(before Head, last uint64, next Head) sysapi.AuditLoss {
	sum := sha256.Sum256(slices.Concat(before.Hash[:], next.Hash[:])) // not secret: hashes of the log
	return sysapi.AuditLoss{First: before.Seq + 1, Last: last, Hash: fmt.Sprintf("%x", sum)}
}
