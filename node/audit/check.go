package audit

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"time"

	"cloakroom/internal/sysapi"
)

// maxLine bounds a line that is checked. Names are bounded, so no entry comes
// near it.
const maxLine = 1 << 20

// maxFaults bounds the faults that a [Report] lists.
const maxFaults = 20

// maxHoles bounds the holes of an extent. Further ones count as edits.
const maxHoles = 10_000

// minReplacement is less than the time in which a node can be replaced, and its successor can fill a file.
const minReplacement = time.Second

// Check verifies the files of one node's log against their hash chain and against heads that
// were stored elsewhere. It is not safe for concurrent use.
type Check struct {
	chain  chain
	heads  map[Head]bool // the stored heads; true once found in the files
	known  bool          // a stored head was found since the chain last started
	since  uint64        // entries read since the last stored head or fault; the next stored head proves them
	first  Head          // the first entry that was read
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

// Report is the result of a [Check].
type Report struct {
	Entries uint64 // number of whole lines
	First   uint64 // number of the first entry; if above 1, earlier files are missing
	Last    Head   // number and chain hash of the latest entry
	Proven  uint64 // entries that a stored head shows to be unchanged
	Torn    int    // lines cut short, by a crash or a full disk: never acknowledged
	Begun   int    // times the chain restarted, because the node started without its file
	Absent  []Head // heads kept outside the log that match no entry in the files
	Faults  []Fault
	More    int // faults beyond those listed
	Between int // faults that are only entries missing between two files

	Lost    []Loss   // the losses that restores have recorded
	Unknown int      // faults that are only an earlier log whose heads were lost
	Trimmed []uint64 // the first entry of each later log whose oldest entries are gone

	// Changed has the absent heads that the files contradict, and Missing those whose files were not there.
	// A restore has lost the other absent heads.
	Changed, Missing []Head

	// Accepted has the losses that somebody has accepted, and that are therefore neither faults nor absent.
	// Unaccepted has the other losses. An edit is in neither.
	Accepted   []sysapi.AcceptedAuditLoss
	Unaccepted []sysapi.AuditLoss

	// For queries: all that the files lack, even if it was trimmed or its loss was accepted.
	gaps        []gap
	absentHeads []absentHead

	files []namedFile
}

// namedFile says which of all lines are those of one file.
type namedFile struct {
	name        string
	first, last uint64
}

// Locate returns the file of a fault, and its line in that file. Both are zero if the file has no name.
func (r Report) Locate(f Fault) (file string, line uint64) {
	for _, named := range r.files {
		if named.first <= f.Line && f.Line <= named.last {
			return named.name, f.Line - named.first + 1
		}
	}
	return "", 0
}

// Edited reports whether the files show a change that no missing file or lost disk explains.
func (r Report) Edited() bool {
	return len(r.Faults)+r.More > r.Between+r.Unknown || len(r.Changed) > 0
}

// Fault is a place where entries were changed, removed or inserted.
type Fault struct {
	Line uint64 // line number in all files together, from 1
	Text string
}

// NewCheck returns a Check. kept holds any of the log's stored heads, in any order.
func NewCheck(kept []Head) *Check {
	c := &Check{chain: newChain(Head{}), heads: make(map[Head]bool, len(kept))}
	for _, head := range kept {
		c.heads[head] = false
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

// line checks the next line, and adds its entry to the current [extent]. If the entry is a stored [Head], the unbroken
// run of entries up to it counts as proven.
func (c *Check) line(number uint64, line []byte) {
	covered, stated, ok := splitLine(line)
	if !ok {
		c.report.Torn++
		c.opening = c.opening || string(line) == "{" // a restore marks a missing piece like this
		return
	}
	loss, lost := parseLoss(covered, stated)
	if lost && stated.Seq <= c.chain.head.Seq && !c.apart {
		return // somebody has put the lost entries back
	}
	c.link(number, covered, stated)
	c.report.Entries++
	if c.report.Entries == 1 {
		c.first = stated
		c.report.First = stated.Seq
	}
	c.chain.head = stated
	c.opening = false
	c.apart = false

	log := c.log()
	log.last = stated.Seq
	log.to = timeOf(covered)
	log.loss = loss
	log.lost = lost && !c.live // a restore writes that line only into a copy
	log.closed = log.lost || hasAction(covered, ActionEnd)
	if !log.lost {
		log.written = stated
	}
	_, log.atHead = c.heads[stated]
	if log.atHead {
		log.heads = appendNew(log.heads, stated)
		log.lastHead = stated.Seq
		c.heads[stated] = true
		c.known = c.known || c.since > 0
		c.report.Proven += c.since
		c.since = 0
	}
}

// link checks that an entry continues the hash chain, or begins a new one.
func (c *Check) link(number uint64, covered []byte, stated Head) {
	c.since++
	expected := c.chain.next(covered)
	switch {
	case len(c.logs) == 0, c.apart:
		c.beginLog(number, covered, stated)
	case stated == expected:
		return
	case stated.Seq == 1, c.mayBeginTrimmedLog(stated, timeOf(covered)):
		c.beginLog(number, covered, stated)
	case stated.Seq > expected.Seq && len(c.log().holes) < maxHoles:
		c.since = 0
		skipped := hole{before: c.chain.head, after: stated, line: number, betweenFiles: c.opening}
		c.log().holes = append(c.log().holes, skipped)
	default:
		c.fault(number, "the entry, or the one before it, was changed")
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
		first:  first.Seq,
		from:   timeOf(covered),
		line:   number,
		folder: c.folders,
		copied: c.copied,
	})
	c.chain.head = Head{}
	c.known = false
	c.since = 1
	if first.Seq > 1 {
		c.since = 0 // it cannot be verified without the entry before it
	} else if c.chain.next(covered) != first {
		c.fault(number, "the entry was changed")
	}
}

// endLog judges the current hash chain when another begins, at the line number and with the entry next. The hashes use
// no key, so anybody could have written the current chain, unless a stored [Head] was found in it.
func (c *Check) endLog(number, next uint64) {
	log := c.log()
	provenByHead := c.known && (next == 1 || log.atHead)
	endExplained := log.lost || c.apart || provenByHead
	switch {
	case log.lost && !c.known:
		log.unproven = Fault{number,
			"the entries before this one come from a backup, and the heads that would prove them were lost"}
	case !endExplained && log.closed:
		log.unproven = Fault{number, "the log of a drained node ends before this entry, and no head proves its end"}
	case !endExplained:
		c.fault(number, "the log begins here, and the cluster remembers nothing of what stands before it")
	}
	if next > 1 {
		c.report.Trimmed = append(c.report.Trimmed, next)
	}
	if !c.apart || log.lost { // two folders may have the same log
		c.report.Begun++
	}
}

// fault records that an entry differs from what was written. A later head proves neither this entry
// nor earlier ones, because the chain is broken here.
func (c *Check) fault(line uint64, text string) {
	c.since = 0
	c.report.addFault(line, text)
}

func (r *Report) addFault(line uint64, text string) {
	if len(r.Faults) == maxFaults {
		r.More++
		return
	}
	r.Faults = append(r.Faults, Fault{line, text})
}

// Report returns the result so far. It does not list heads from before the first entry as absent,
// because their files were not given.
func (c *Check) Report() Report {
	r := c.Compare(Expected{})
	for head, found := range c.heads {
		if !found && (head.Seq >= r.First || r.Begun > 0) {
			r.Absent = append(r.Absent, head)
		}
	}
	return r
}
