package audit

import (
	"bytes"
	"compress/flate"
	"context"
	"os"
)

// scanFile reads one file. It skips the sections that the index shows to lie outside the span.
func (s *Search) scanFile(ctx context.Context, f *os.File, v *logFile) error {
	if skipped := s.sectionsToSkip(ctx, f, v); len(skipped) > 0 {
		return s.scanSections(ctx, f, v, skipped)
	}
	return s.read(ctx, progressReader{f, s.Progress})
}

// sectionsToSkip returns the sections of a file that a scan need not read, by their numbers. It goes through them newest
// first, because the index of each counts only if it leads to the entry after it.
func (s *Search) sectionsToSkip(ctx context.Context, f *os.File, v *logFile) map[int]*searchedSection {
	needsAll := s.Span == Span{} || len(s.People) > 0 // FirstCall may lie before the span
	if needsAll || s.Index == nil || !v.plain || s.Index.sections(v) <= repeatReach {
		return nil
	}
	aead, err := s.Index.cfg.Key()
	if err != nil {
		return nil
	}
	defer aead.Destroy()

	search := &indexedSearch{Search: s, aead: aead, inflate: flate.NewReader(nil)}
	skipped := map[int]*searchedSection{}
	withoutRepeats := 0 // how many sections in a row after this one are known to repeat no lines
	for n := s.Index.sections(v) - 1; n >= 0 && ctx.Err() == nil; n-- {
		p := &searchedSection{file: v, number: n}
		indexed := s.Index.use(aead, f, v, n, func(r *indexReader) error {
			p.section = r.section
			if withoutRepeats < repeatReach || !p.liesOutside(s.Span) {
				p.Irregular = true
				return nil
			}
			return search.readIndex(r, p)
		})
		if indexed && !p.Irregular {
			skipped[n] = p
			search.next = p.First
		} else {
			search.next = firstLineOf(f, n, s.Index.cfg.SectionBytes)
		}
		withoutRepeats++
		if !indexed || p.Repeats {
			withoutRepeats = 0
		}
	}
	return skipped
}

// firstLineOf returns the first line of a plain file from the start of a section on, or nil.
func firstLineOf(f *os.File, number int, sectionBytes int64) []byte {
	r, err := readSections(f, true, number, sectionBytes)
	if err != nil || !r.lines.Scan() {
		return nil
	}
	return bytes.Clone(r.lines.Bytes())
}

// scanSections reads a plain file, oldest first. It links the skipped sections into the hash chain without reading
// them, unless one does not continue the chain.
func (s *Search) scanSections(ctx context.Context, f *os.File, v *logFile, skipped map[int]*searchedSection) (err error) {
	var r *sectionReader // nil after a skipped section
	var done int64
	reach := func(offset int64) {
		s.Progress(offset-done, 0)
		done = offset
	}
	for n, final := 0, false; !final && err == nil; n++ {
		if p := skipped[n]; p != nil && !s.repeats.expected && continues(s.chain.head, p.First) {
			s.linkSection(p)
			reach(p.End)
			r = nil
			continue
		}
		if r == nil {
			if r, err = readSections(f, v.plain, n, s.Index.cfg.SectionBytes); err != nil {
				return err
			}
		}
		final, err = r.eachLine(ctx, func(line []byte) {
			s.line(line)
			reach(r.offset)
			if s.Yield != nil {
				s.Yield()
			}
		})
	}
	return err
}
