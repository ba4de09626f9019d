package audit

import (
	"crypto/sha256"
	"slices"
)

// Start is the first entry of a log whose earlier entries are not in the same folder.
type Start struct {
	Head Head
	Line []byte // the part that its hash covers
}

// Follows reports whether the entry continues the hash chain that ends with before.
func (s Start) Follows(before Head) bool {
	if before.Seq+1 != s.Head.Seq {
		return false
	}
	c := newChain(before)
	return c.next(s.Line) == s.Head
}

// endIsLinked reports whether a hash covers the text of the last entry. Anybody can invent a line for a given hash if
// the entry before it is gone.
func (e *extent) endIsLinked() bool {
	afterHole := slices.ContainsFunc(e.holes, func(h hole) bool { return h.after.Seq == e.last })
	return !afterHole && (e.last > e.first || e.last == 1)
}

// leadsTo reports whether a hash shows that the extent has the entry just before log.
func (e *extent) leadsTo(log extent) bool {
	if e.first >= log.first || !e.endIsLinked() {
		return false
	}
	overlaps := slices.Contains(log.shared, e.written) || slices.Contains(e.shared, log.start)
	return overlaps || Start{log.start, log.firstLine}.Follows(e.written)
}

// mark remembers an entry by which another copy of the log can be recognised.
func (e *extent) mark(entry Head, covered []byte) {
	e.marks[entry] = sha256.Sum256(covered) // not secret: a line of the log
}

// markEnd is [extent.mark] for the last entry of a file, whose text is no longer at hand.
func (e *extent) markEnd(entry Head) {
	if _, marked := e.marks[entry]; !marked {
		e.mark(entry, nil)
	}
}

// commonEntries returns the entries that two extents both have, as their hashes show. Without any, First is
// above Last.
func commonEntries(a, b *extent) Range {
	if a.folder == b.folder || a.broken || b.broken {
		return Range{First: 1}
	}
	start := a.start
	if b.first > a.first {
		start = b.start
	}
	common := Range{First: start.Seq}
	if a.marks[start] != b.marks[start] { // no hash covers the text of a first entry
		common.First++
	}
	for entry := range a.marks {
		if _, inBoth := b.marks[entry]; inBoth {
			common.Last = max(common.Last, entry.Seq)
		}
	}
	return common
}

// countOnce sets what a report says about the proof. An entry that several folders have counts once, and as proven if
// any of its copies is.
func (c *Check) countOnce(r *Report) {
	all := slices.Concat(c.proof.proven, c.proof.ranges)
	for i, entries := range all {
		rest := []countedRange{entries}
		for _, earlier := range all[:i] {
			same := commonEntries(&c.logs[earlier.log], &c.logs[entries.log])
			rest = without(rest, max(same.First, earlier.First), min(same.Last, earlier.Last))
		}
		r.Entries -= entries.entries
		for _, part := range rest {
			r.Entries += part.entries
			if i < len(c.proof.proven) {
				r.Proven += part.entries
				continue
			}
			r.Unproven = append(r.Unproven, part.Range)
		}
	}
}

// without takes the entries from first to last out of unbroken ranges.
func without(ranges []countedRange, first, last uint64) (rest []countedRange) {
	if first > last {
		return ranges
	}
	for _, r := range ranges {
		before := r
		before.Last = min(r.Last, first-1)
		after := r
		after.First = max(r.First, last+1)
		after.Line += after.First - r.First
		for _, part := range []countedRange{before, after} {
			if part.First <= part.Last {
				part.entries = part.Last - part.First + 1
				rest = append(rest, part)
			}
		}
	}
	return rest
}

// awaitsHead reports whether a node may still report a head for entries that are not proven yet.
func (c *comparison) awaitsHead(unproven []countedRange) bool {
	return slices.ContainsFunc(unproven, func(r countedRange) bool {
		log := c.logs[r.log]
		outlines := c.outlinesOf(log)
		open := len(outlines) == 0 || outlines[len(outlines)-1].IsOpen()
		return r.Reason == ReasonNoHead && open && !log.copied && !log.closed
	})
}
