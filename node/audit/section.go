package audit

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"math"
	"os"
	"time"
)

// section summarizes the lines that start within one stretch of a file's text. Section n begins at
// n × [IndexConfig.SectionBytes], so the sections of a plain file can be read in any order.
type section struct {
	First    []byte // the first entry; nil if there is none
	Last     Head
	LastTime time.Time
	// Earliest and Latest bound the times of the entries, also if the clock has jumped. Older releases have stored neither.
	Earliest time.Time `json:",omitzero"`
	Latest   time.Time `json:",omitzero"`
	// Irregular says that the entries do not simply follow each other: the section has a gap, a loss or repeated lines, or
	// cannot be read. A search reads such a section from the log.
	Irregular bool
	Repeats   bool  // lines may be copies of those in an earlier section
	Final     bool  // the file ends with this section
	End       int64 // offset after the last line, in the file's text
}

// repeatReach is how many sections before a repeated line its original may lie.
const repeatReach = 2

// liesOutside reports whether all entries of the section are known to lie outside the span.
func (p *section) liesOutside(span Span) bool {
	return !p.Earliest.IsZero() && !span.Overlaps(p.Earliest, p.Latest)
}

// sectionReader reads the sections of a file one after the other.
type sectionReader struct {
	lines        *bufio.Scanner
	sectionBytes int64
	number       int   // of the next section
	offset       int64 // of the next line
}

// readSections starts at the section with that number, or at section 0 if the file is compressed.
func readSections(f *os.File, plain bool, number int, sectionBytes int64) (r *sectionReader, err error) {
	if !plain {
		number = 0
	}
	r = &sectionReader{sectionBytes: sectionBytes, number: number, offset: max(int64(number)*sectionBytes-1, 0)}
	var text io.Reader = io.NewSectionReader(f, r.offset, math.MaxInt64)
	if !plain {
		if text, _, err = Decompress(text); err != nil {
			return nil, err
		}
	}
	r.lines = bufio.NewScanner(text)
	r.lines.Buffer(make([]byte, min(128<<10, sectionBytes)), maxLine)
	r.lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		n, line, err := bufio.ScanLines(data, atEOF)
		r.offset += int64(n)
		return n, line, err
	})
	if number > 0 {
		r.lines.Scan() // the end of a line of the section before
	}
	return r, nil
}

// eachLine passes the lines of the next section to visit, and reports whether the file ended within it.
func (r *sectionReader) eachLine(ctx context.Context, visit func(line []byte)) (final bool, err error) {
	r.number++
	for r.offset < int64(r.number)*r.sectionBytes {
		if ctx.Err() != nil || r.lines.Err() != nil || !r.lines.Scan() {
			if err := ctx.Err(); err != nil {
				return true, err
			}
			return true, r.lines.Err()
		}
		visit(r.lines.Bytes())
	}
	return false, nil
}

// summarize verifies the hash chain within the next section, and passes its entries to visit.
func (r *sectionReader) summarize(ctx context.Context, visit func(covered []byte, head Head, at time.Time)) (p section) {
	c := newChain(Head{})
	final, err := r.eachLine(ctx, func(line []byte) {
		covered, head, whole := splitLine(line)
		if !whole {
			p.Repeats = p.Repeats || len(line) == 0
			return
		}
		_, lost := parseLoss(covered, head)
		breaksChain := p.First != nil && c.next(covered) != head
		if lost || breaksChain {
			p.Irregular = true
		}
		p.LastTime = timeOf(covered)
		if p.First == nil || p.LastTime.Before(p.Earliest) {
			p.Earliest = p.LastTime
		}
		p.Latest = later(p.Latest, p.LastTime)
		if p.First == nil {
			p.First = bytes.Clone(line)
		}
		c.head = head
		visit(covered, head, p.LastTime)
	})
	p.Last = c.head
	p.Final = final
	p.End = r.offset
	p.Irregular = p.Irregular || p.Repeats || err != nil
	return p
}
