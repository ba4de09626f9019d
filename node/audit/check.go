package audit

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// maxLine bounds a line that is checked. Names are bounded, so no entry comes
// near it.
const maxLine = 1 << 20

// maxHoles bounds the holes of an extent. Further ones count as edits.
const maxHoles = 10_000

// minReplacement is less than the time in which a node can be replaced, and its successor can fill a file.
const minReplacement = time.Second

// Check verifies the files of one node's log against their hash chain and against heads that
// were stored elsewhere. It is not safe for concurrent use.
type Check struct {
	chain  chain
	stored map[Head]roles // the entries that the directory knows
	edges  map[Head]bool  // the first and the last entry of each earlier extent
	known  bool           // a stored head was found since the chain last started
	first  Head           // the first entry that was read
	proof  proof
	report Report

	repeats repeats
	logs    []extent // one for each hash chain so far
	folders int      // calls of Folder so far
	apart   bool     // the next entry is the first of another folder
	copied  bool     // the folder has a copy, which may end early
	live    bool     // the folder is known to have the files that a node is still writing
	lines   uint64   // lines read so far
	opening bool     // the file has had no entry yet
}

// roles says as what the directory knows an entry. Only a reported one comes from a node's memory. A node has read the
// others from files, so they reveal a later change, but prove nothing.
type roles struct {
	reported bool // a head
	saved    bool // the last entry that came back from the backups
	kept     bool // the first entry that audit.keep has left
}

// NewCheck returns a Check. kept holds any of the log's stored heads, in any order.
func NewCheck(kept []Head) *Check {
	c := &Check{chain: newChain(Head{}), stored: make(map[Head]roles, len(kept)), edges: map[Head]bool{}}
	c.proof.runs = map[Head]uint64{}
	for _, head := range kept {
		c.stored[head] = roles{reported: true}
	}
	return c
}

// Folder says that the next files do not continue those before. copied is false for the files that a node is still
// writing.
func (c *Check) Folder(copied bool) {
	c.folders++
	c.apart = true
	c.copied = copied
	c.live = !copied
	c.repeats = repeats{}
}

// Read checks one file. Several are read in the order in which they were
// written.
func (c *Check) Read(r io.Reader) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 64<<10), maxLine)
	c.opening = true
	for lines.Scan() {
		c.lines++
		if !c.repeats.skip(&c.chain, lines.Bytes()) {
			c.line(c.lines, lines.Bytes())
		}
	}
	if len(c.logs) > 0 {
		c.log().markEnd(c.chain.head)
	}
	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return fmt.Errorf("check audit log: line %d has more than %d bytes: this is no audit log", c.lines+1, maxLine)
	} else if err != nil {
		return fmt.Errorf("check audit log: %w", err)
	}
	return nil
}

// ReadNamed is like [Check.Read], and remembers the file's name for [Report.Locate], unless it is empty.
func (c *Check) ReadNamed(name string, r io.Reader) error {
	first := c.lines + 1
	err := c.Read(r)
	if name != "" {
		c.report.files = append(c.report.files, namedFile{name: name, first: first, last: c.lines})
	}
	return err
}

// line checks the next line, and adds its entry to the current [extent].
func (c *Check) line(number uint64, line []byte) {
	covered, stated, ok := splitLine(line)
	if !ok || bytes.ContainsAny(line[len(covered):], "ABCDEF") { // a node writes its hashes in lower case
		c.report.Torn++
		c.report.ignoreLine(number)
		c.opening = c.opening || string(line) == "{" // a restore marks a missing piece like this
		return
	}
	loss, lost := parseLoss(covered, stated)
	if lost && stated.Seq <= c.chain.head.Seq && !c.apart {
		c.report.ignoreLine(number) // somebody has put the lost entries back
		return
	}
	c.link(number, covered, stated)
	c.report.Entries++
	if c.report.Entries == 1 {
		c.first = stated
		c.report.First = stated.Seq
	}
	log := c.log()
	if c.opening || stated == log.start || c.edges[stated] || c.stored[stated] != (roles{}) {
		log.mark(stated, covered)
	}
	c.chain.head = stated
	c.opening = false
	c.apart = false

	log.last = stated.Seq
	log.to = timeOf(covered)
	log.loss = loss
	log.lost = lost && !c.live // a restore writes that line only into a copy
	log.closed = log.lost || hasAction(covered, ActionEnd)
	if !log.lost {
		log.written = stated
	}
	if log.secondAt.IsZero() && stated != log.start {
		log.secondAt = log.to
	}
	if c.edges[stated] {
		log.shared = appendNew(log.shared, stated)
	}
	c.noteStored(stated)
}

// noteStored handles the last entry, if the directory knows it.
func (c *Check) noteStored(entry Head) {
	log := c.log()
	role := c.stored[entry]
	if role.kept {
		log.kept = appendNew(log.kept, entry)
	}
	log.atHead = role.reported || role.saved
	if !log.atHead {
		return
	}
	log.heads = appendNew(log.heads, entry)
	log.lastHead = entry.Seq
	c.known = c.known || c.proof.hasRun()
	if role.reported {
		c.proof.prove(entry)
	} else {
		c.proof.markSaved()
	}
}

// link checks that an entry continues the hash chain, or begins a new one.
func (c *Check) link(number uint64, covered []byte, stated Head) {
	expected := c.chain.next(covered)
	switch {
	case len(c.logs) == 0, c.apart:
		c.beginLog(number, covered, stated)
	case stated == expected:
		if followsRestart(covered) {
			c.proof.endRun(ReasonBeforeStart)
		}
		c.proof.add(stated.Seq, number)
	case stated.Seq == 1, c.mayBeginTrimmedLog(stated, timeOf(covered)):
		c.beginLog(number, covered, stated)
	case stated.Seq > expected.Seq && len(c.log().holes) < maxHoles:
		c.addUnlinked(number, stated, ReasonBreak)
		skipped := hole{before: c.chain.head, after: stated, line: number, betweenFiles: c.opening}
		c.log().holes = append(c.log().holes, skipped)
	default:
		c.addUnlinked(number, stated, ReasonBreak)
		c.report.addFault(FaultEdit, number, "the entry, or the one before it, was changed")
	}
}

// addUnlinked adds an entry whose hash does not follow from the one before it. No head proves this entry or the run
// before it.
func (c *Check) addUnlinked(number uint64, entry Head, why Reason) {
	c.proof.add(entry.Seq, number)
	c.proof.endRun(why)
	if why == ReasonBreak {
		c.log().broken = true
	}
}

// mayBeginTrimmedLog reports whether an entry that breaks the chain can be the oldest that a later node with the same
// name has kept. Anybody can write the line that closes a log, so that line alone is not enough.
func (c *Check) mayBeginTrimmedLog(entry Head, at time.Time) bool {
	log := c.log()
	switch {
	case !log.closed, entry == c.chain.head:
		return false
	case log.atHead:
		return true // a head proves the closing line
	case c.live:
		return false
	case entry.Seq <= log.lastHead:
		return true // the closed log has a proven entry with this number
	case log.lost && log.loss.To.Before(log.to):
		return false // the restore would be older than what it restored
	}
	return at.Sub(log.to).Abs() >= minReplacement
}

func (c *Check) log() *extent { return &c.logs[len(c.logs)-1] }

// beginLog handles the first entry of a hash chain.
func (c *Check) beginLog(number uint64, covered []byte, first Head) {
	if len(c.logs) > 0 {
		c.endLog(number, first.Seq)
	}
	c.logs = append(c.logs, extent{
		first:     first.Seq,
		start:     first,
		firstLine: bytes.Clone(covered),
		from:      timeOf(covered),
		line:      number,
		folder:    c.folders,
		copied:    c.copied,
		marks:     map[Head][sha256.Size]byte{},
	})
	c.chain.head = Head{}
	c.known = false
	c.proof.endLog()
	c.proof.log = len(c.logs) - 1
	before := slices.IndexFunc(c.logs, func(log extent) bool {
		return !log.lost && Start{first, covered}.Follows(log.written)
	})
	switch {
	case before >= 0 && first.Seq > 1:
		c.continueLog(before, number)
	case first.Seq > 1:
		c.addUnlinked(number, first, ReasonFirst)
	case c.chain.next(covered) != first:
		c.addUnlinked(number, first, ReasonBreak)
		c.report.addFault(FaultEdit, number, "the entry was changed")
	default:
		c.proof.add(first.Seq, number)
	}
}

// continueLog handles a first entry that follows the last one of an earlier [extent], as if one folder had both.
func (c *Check) continueLog(before int, number uint64) {
	log := c.log()
	if !followsRestart(log.firstLine) {
		log.continues = append([]int{before}, c.logs[before].continues...)
	}
	for _, earlier := range log.continues {
		c.proof.resume(earlier)
	}
	c.proof.add(log.first, number)
}

// endLog judges the current hash chain when another begins, at the line number and with the entry next. The hashes use
// no key, so anybody could have written the current chain, unless a stored [Head] was found in it.
func (c *Check) endLog(number, next uint64) {
	log := c.log()
	c.edges[log.start] = true
	c.edges[log.written] = true
	provenByHead := c.known && (next == 1 || log.atHead)
	endExplained := log.lost || c.apart || provenByHead
	switch {
	case log.lost && !c.known:
		log.unproven = Fault{Line: number,
			Text: "the entries before this one come from a backup, and the heads that would prove them were lost"}
	case !endExplained && log.closed:
		log.unproven = Fault{Line: number,
			Text: "the log of a drained node ends before this entry, and no head proves its end"}
	case !endExplained:
		c.report.addFault(FaultEdit, number,
			"the log begins here, and the cluster remembers nothing of what stands before it")
	}
	if next > 1 {
		c.report.Trimmed = append(c.report.Trimmed, next)
	}
	isSecondCopy := slices.ContainsFunc(c.logs, func(other extent) bool {
		return other.folder != log.folder && other.written == log.written && other.lost == log.lost
	})
	if (!c.apart || log.lost) && !isSecondCopy { // two folders may have the same log
		c.report.Begun++
	}
}

// Report returns the result so far. It does not list heads from before the first entry as absent,
// because their files were not given.
func (c *Check) Report() Report {
	r := c.Compare(Expected{})
	for head, role := range c.stored {
		if !role.reported && !role.saved {
			continue
		}
		found := slices.ContainsFunc(c.logs, func(log extent) bool { return slices.Contains(log.heads, head) })
		if !found && (head.Seq >= r.First || r.Begun > 0) {
			r.Absent = append(r.Absent, head)
		}
	}
	return r
}
