package rows

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxFooterRows is how many records are held back as a possible footer.
	maxFooterRows = 30
	// minFramedNotices is how many notices in a row make the lines above and below them part of the footer.
	minFramedNotices = 3
)

const reasonNoPerson = "may be a total, a heading or a notice, and no person: remove the line" + orAsJSON

// rowCount matches a footer's number of rows, as in "(2 rows affected)".
var rowCount = regexp.MustCompile(`(?i)(\d[\d.,]*) (rows?|records?)\b`)

// footer is the state of a table's search for the totals and notices below it. Whether a record is one depends on
// what follows it, so such records are held back until a person or the end of the file comes.
type footer struct {
	queue   []tableRecord // read ahead, and to be returned
	rows    int           // how many records were returned or queued
	leftOut int           // how many totals and notices were left out
}

// nextRecord returns the next record that is not part of a footer.
func (t *table) nextRecord() *tableRecord {
	for len(t.footer.queue) == 0 {
		r := t.read()
		if t.classify(r, r.afterGap) == person {
			t.footer.rows++
			return r
		}
		t.footer.queue = t.readAhead(r)
		t.footer.rows += len(t.footer.queue)
	}
	r := &t.footer.queue[0]
	t.footer.queue = t.footer.queue[1:]
	return r
}

// readAhead reads from the first record of a possible footer to the record after it, and returns those to keep.
func (t *table) readAhead(first *tableRecord) []tableRecord {
	held := []tableRecord{first.clone()}
	for {
		r := t.read()
		if r.err == io.EOF {
			return append(t.dropFooter(held), *r)
		}
		if t.classify(r, true) == person {
			return append(t.dropSubtotals(held), *r)
		}
		held = append(held, r.clone())
		if len(held) > maxFooterRows {
			return t.dropSubtotals(held)
		}
	}
}

// LeftOut returns how many totals and notices a reader of [File.Rows] has left out so far.
func LeftOut(source Reader) int {
	if t, ok := source.(*table); ok {
		return t.footer.leftOut
	}
	return 0
}

// dropFooter returns the last records of a file without their footer.
func (t *table) dropFooter(held []tableRecord) (kept []tableRecord) {
	inFooter := findFooter(held)
	rows := t.footer.rows
	for i, r := range held {
		if !inFooter[i] && r.shape != subtotal {
			rows++
		}
	}
	for i := range held {
		if r := &held[i]; inFooter[i] && r.rejectOtherCount(rows) {
			inFooter[i] = false
		}
	}
	for start := 0; start < len(held); {
		end := start + 1
		for end < len(held) && inFooter[end] == inFooter[start] {
			end++
		}
		if inFooter[start] {
			t.leaveOut(held[start:end])
		} else {
			kept = append(kept, t.dropSubtotals(held[start:end])...)
		}
		start = end
	}
	return kept
}

// leaveOut counts and names adjacent lines of the footer.
func (t *table) leaveOut(lines []tableRecord) {
	const ifPerson = "If a person is there, move that row up."
	t.footer.leftOut += len(lines)
	if len(lines) == 1 {
		t.cfg.Note(fmt.Sprintf("Line %d is a total or a notice below the table, and is left out. %s",
			lines[0].line, ifPerson))
		return
	}
	t.cfg.Note(fmt.Sprintf("Lines %d to %d are totals or notices below the table, and are left out. %s",
		lines[0].line, lines[len(lines)-1].line, ifPerson))
}

// findFooter reports for each of the last records of a file whether it is plainly no person.
func findFooter(held []tableRecord) []bool {
	frame := frameStart(held)
	start := frame
	for start > 0 && held[start-1].shape != loneText {
		start--
	}
	inFooter := make([]bool, len(held))
	afterGap := false // no row is imported between an empty row and this one
	for i := start; i < len(held); i++ {
		s := held[i].shape
		afterGap = afterGap || held[i].afterGap
		isNoticeApart := s == notice && afterGap
		inFooter[i] = i >= frame || s == total || s == subtotal || s == count || isNoticeApart
		afterGap = afterGap && inFooter[i]
	}
	return inFooter
}

// frameStart returns the position of the last paragraph if it is a footer like Salesforce's, and else len(held).
// That has several notices, with the report's name above them and the company's name below them.
func frameStart(held []tableRecord) int {
	start := len(held) - 1
	for start >= 0 && !held[start].afterGap {
		start--
	}
	if start < 0 {
		return len(held)
	}
	notices := 0
	for i := start; i < len(held); i++ {
		isOutermost := i == start || i == len(held)-1
		switch {
		case held[i].shape == notice, held[i].shape == count:
			notices++
		case held[i].shape != loneText, !isOutermost:
			return len(held)
		}
	}
	if notices < minFramedNotices {
		return len(held)
	}
	return start
}

// rejectOtherCount makes a fault of a footer's line if it states another number of rows than the table has.
func (r *tableRecord) rejectOtherCount(rows int) bool {
	stated, ok := statedRows(r.cells)
	if !ok || stated == rows {
		return false
	}
	r.doubt = fmt.Sprintf("counts %d rows, but the table has %d: export all rows again, "+
		"or if the table is right, remove the line", stated, rows)
	r.err = &Fault{Line: r.line, Reason: r.doubt}
	return true
}

// statedRows returns the number of rows that a line of a footer states.
func statedRows(cells [][]byte) (rows int, ok bool) {
	for _, cell := range cells {
		if m := rowCount.FindSubmatch(cell); m != nil {
			digits := strings.NewReplacer(",", "", ".", "").Replace(string(m[1]))
			rows, err := strconv.Atoi(digits)
			return rows, err == nil
		}
	}
	return 0, false
}

// dropSubtotals returns records that are not part of the footer. It leaves out subtotals, and doubts the others.
func (t *table) dropSubtotals(held []tableRecord) (kept []tableRecord) {
	for _, r := range held {
		if r.shape == subtotal && r.doubt == "" {
			t.footer.leftOut++
			continue
		}
		if r.err == nil {
			r.doubt = reasonNoPerson
		}
		kept = append(kept, r)
	}
	return kept
}

// clone returns a copy that stays valid while further records are read.
func (r *tableRecord) clone() tableRecord {
	c := *r
	c.typed = slices.Clone(r.typed) // their texts are not reused
	c.cells = make([][]byte, len(r.cells))
	for i, cell := range r.cells {
		c.cells[i] = bytes.Clone(cell)
	}
	return c
}
