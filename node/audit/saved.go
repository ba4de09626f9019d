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

// Add extends First and Last by the next piece, and sets Open if entries after that piece may be absent.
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
	withoutHeads := Expected{outlines: want.outlines, accepted: want.accepted}
	return compare(withoutHeads, logs, Report{}).lacking, want.lackingAfter(before)
}

// lackingAfter compares the last saved file with the newest head.
func (want Expected) lackingAfter(f SavedFile) []sysapi.AuditLoss {
	var newest Anchor
	for _, a := range want.Anchors {
		if a.At.After(newest.At) {
			newest = a
		}
	}
	if f.Open || newest.At.Before(f.Start) {
		return nil // the end is unknown, or the file is newer than every head
	}
	log := extent{first: f.First.Seq, last: f.Last.Seq, written: f.Last, from: f.Start, to: f.Start, copied: true}
	if log.has(newest.Head.Seq) { // a piece can end within a line, so only the numbers of heads can be compared
		log.heads = []Head{newest.Head}
	}
	onlyNewest := Expected{Anchors: []Anchor{newest}, accepted: want.accepted}
	return compare(onlyNewest, []extent{log}, Report{}).lacking
}
