package audit

import (
	"bytes"
	"time"

	"cloakroom/internal/sysapi"
)

// SavedFile describes the entries in the saved pieces of one file.
type SavedFile struct {
	Start       time.Time
	First, Last Head
	Open        bool // later entries may be absent: the file records a loss, or not all of it could be read
}

// Add reads the next piece.
func (f *SavedFile) Add(piece []byte) {
	check := NewCheck(nil)
	text, _, err := Decompress(bytes.NewReader(piece))
	if err == nil {
		err = check.Read(text)
	}
	report := check.Report()
	if f.First.Seq == 0 {
		f.First = check.first
	}
	if report.Last.Seq > f.Last.Seq {
		f.Last = report.Last
	}
	f.Open = err != nil || len(report.Lost) > 0
}

// Lacking returns the holes between saved files, which come oldest first, and what they lack up to the newest head.
// It leaves out the entries that need not exist, and accepted losses.
func (want Expected) Lacking(files []SavedFile) (holes, end []sysapi.AuditLoss) {
	var logs []extent
	var before SavedFile
	for _, f := range files {
		if len(logs) == 0 || before.Open || f.First.Seq <= before.Last.Seq {
			logs = append(logs, extent{first: f.First.Seq, from: f.Start, copied: true})
		} else if log := &logs[len(logs)-1]; f.First.Seq > before.Last.Seq+1 {
			log.holes = append(log.holes, hole{before: before.Last, after: f.First, betweenFiles: true})
		}
		log := &logs[len(logs)-1]
		log.last = f.Last.Seq
		log.written = f.Last
		log.to = f.Start.Add(time.Second) // Start is rounded down
		before = f
	}
	var newest Anchor
	for _, a := range want.Anchors {
		if a.At.After(newest.At) {
			newest = a
		}
	}
	want.Anchors = nil // a piece can end within a line, so only the numbers of heads can be compared
	holes = compare(want, logs, Report{}).Unaccepted
	if before.Open || newest.Head.Seq <= before.Last.Seq || newest.At.Before(before.Start) {
		return holes, nil
	}
	rest := comparison{Expected: want}
	rest.listLoss(lossAfter(before.Last, newest.Head.Seq, newest.Head))
	return holes, rest.report.Unaccepted
}
