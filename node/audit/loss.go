package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"time"
)

// actionLost is the action of the entry that ends a log from a backup. The entry has the time of the
// one before it, so that it sorts before the log of a new node with the same name.
const actionLost = "audit-lost"

// ActionEnd is the action of the last entry of a node that leaves. Without it, the trimmed log of a later node with
// the same name would look like the same log with entries taken out.
const ActionEnd = "audit-end"

// ActionResume is the action of the entry with which a node continues its log after an [ActionEnd].
const ActionResume = "audit-resume"

// hasAction reports whether a line belongs to no request, and has that action.
func hasAction(line []byte, action string) bool {
	return bytes.Contains(line[:min(len(line), 96)], []byte(`"request":"","action":"`+action+`"`))
}

// Loss is a time for which neither the backups nor a copy had the entries of a lost log.
type Loss struct {
	Seq  uint64    `json:"seq"` // number of the first entry that may be lost
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

func (l Loss) String() string {
	return fmt.Sprintf(
		"any entries between %s and %s are missing, because the log was restored from a backup or a copy",
		formatTime(l.From), formatTime(l.To))
}

// Covers reports whether the loss explains the absence of an entry that the node reported at that time.
func (l Loss) Covers(seq uint64, reported time.Time) bool {
	return seq >= l.Seq && !reported.Before(l.From) && !reported.After(l.To)
}

// parseLoss returns the loss that a line records, if it records one.
func parseLoss(covered []byte, head Head) (_ Loss, found bool) {
	if !hasAction(covered, actionLost) {
		return Loss{}, false
	}
	var line struct{ Since, Value time.Time }
	err := json.Unmarshal([]byte(string(covered)+"}"), &line)
	return Loss{head.Seq, line.Since, line.Value}, err == nil
}

// LossFile returns the name of the file for a [FileSet.LossLine].
func LossFile(restored time.Time) string { return fmt.Sprint("audit.log.end-", restored.UnixMilli()) }

// LossLine returns the line that ends a restored log, or nil if the log is empty or has ended. completeUntil returns a
// time before which the node wrote no entry after the given one, or the zero time.
func (s FileSet) LossLine(restored time.Time, completeUntil func(Head) time.Time) []byte {
	covered, head := s.lastLine()
	if _, ended := parseLoss(covered, head); ended || head.Seq == 0 || hasAction(covered, ActionEnd) {
		return nil
	}
	e := &Entry{Action: actionLost, Value: formatTime(restored.Add(time.Second - 1)), since: timeOf(covered)}
	if until := completeUntil(head); until.After(e.since) {
		e.since = until
	}
	c := newChain(head)
	return c.append(nil, new(encoder).line(timeOf(covered), e))
}

// Last returns the last entry of the files, or the zero value if there is none or it records a loss.
func (s FileSet) Last() Anchor { return writtenEntry(s.lastLine()) }

// LastIn is [FileSet.Last] for a piece of a file. Of a compressed file, it can read only the first piece.
func LastIn(piece []byte) (last Anchor) {
	text, _, err := Decompress(bytes.NewReader(piece))
	if err != nil {
		return Anchor{}
	}
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, maxLine)
	for lines.Scan() { // a piece may end anywhere, so an error only ends the search
		if covered, head, whole := splitLine(lines.Bytes()); whole {
			last = writtenEntry(covered, head)
		}
	}
	return last
}

// writtenEntry returns the number, hash and time of a line. It returns the zero value if the line has no time, or
// records a [Loss] and so was not written by the log's own node.
func writtenEntry(covered []byte, head Head) Anchor {
	at := timeOf(covered)
	if at.IsZero() || hasAction(covered, actionLost) {
		return Anchor{}
	}
	return Anchor{Head: head, At: at}
}
