package audit

import (
	"cmp"
	"compress/flate"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// indexedSearch searches the files of a log for a person, in two passes. The first finds the lines of each
// section, newest first, in the index or else in the log. The second links the sections to each other and to the
// anchors, oldest first.
type indexedSearch struct {
	*Search
	files   FileSet
	aead    AEAD // nil: the index cannot be read
	inflate io.Reader
	next    []byte // in the first pass: the entry after the current section; nil if there is none
}

// searchedSection is what the first pass knows of a section.
type searchedSection struct {
	section
	file    *logFile
	number  int
	anchors []Head // those that it has
}

// searchPerson searches the files before list[end], and returns where it has ended. If they have an index, it goes on
// to the last file, which links that index to the newest anchor.
func (s *Search) searchPerson(ctx context.Context, files FileSet, list []logFile, end int) int {
	p := &indexedSearch{Search: s, files: files, inflate: flate.NewReader(nil)}
	if end == len(list) || slices.ContainsFunc(list[:end], func(v logFile) bool { return p.stored(&v, 0) }) {
		if aead, err := s.Index.cfg.Key(); err == nil {
			defer aead.Destroy()
			p.aead = aead
			end = len(list)
		}
	}
	var sections []searchedSection
	for i := end - 1; i >= 0 && ctx.Err() == nil; i-- {
		found, err := p.find(ctx, &list[i])
		if err != nil {
			s.unreadable(&list[i], err)
		}
		sections = append(sections, found...)
	}
	slices.Reverse(sections)
	p.linkAll(ctx, sections)
	if ctx.Err() != nil {
		s.gap("the search ran out of time, so older entries may be missing: " +
			"try again when the node has indexed its log")
		s.timedOut = true
	}
	return end
}

// stored reports whether the index has a file for a section.
func (s *indexedSearch) stored(v *logFile, number int) bool {
	_, err := os.Stat(filepath.Join(s.Index.cfg.Dir, sectionName(v, number)))
	return err == nil
}

// find is the first pass over one file. It returns the sections newest first.
func (s *indexedSearch) find(ctx context.Context, v *logFile) (sections []searchedSection, err error) {
	f, err := s.files.reopen(ctx, v.name, v.id())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	last := s.Index.sections(v) - 1
	if !v.plain {
		for last = 0; s.stored(v, last+1); {
			last++
		}
	}
	for n := last; n >= 0 && ctx.Err() == nil; n-- {
		p, ok := s.fromIndex(f, v, n)
		endsElsewhere := !v.plain && p.Final != (n == last) // the index and the file disagree on the last section
		if !ok || endsElsewhere {
			r, err := readSections(f, v.plain, n, s.Index.cfg.SectionBytes)
			if err != nil {
				return nil, err
			}
			p = s.fromLog(ctx, r, v)
			if !v.plain { // it can only be read from its start
				s.next = p.First
				sections = []searchedSection{p}
				for !sections[0].Final {
					sections = slices.Insert(sections, 0, s.fromLog(ctx, r, v))
				}
				return sections, nil
			}
		}
		if p.First != nil {
			s.next = p.First
		}
		sections = append(sections, p)
	}
	return sections, nil
}

// continues reports whether a line is the unchanged entry after a head.
func continues(before Head, line []byte) bool {
	covered, head, whole := splitLine(line)
	c := newChain(before)
	return whole && c.next(covered) == head
}

// fromLog searches the next section of r line by line.
func (s *indexedSearch) fromLog(ctx context.Context, r *sectionReader, v *logFile) searchedSection {
	p := searchedSection{file: v, number: r.number}
	p.section = r.summarize(ctx, func(covered []byte, head Head, at time.Time) {
		if s.isAnchor(head) {
			p.anchors = append(p.anchors, head)
		}
		s.last = at
		s.matchEntry(covered, head.Seq)
	})
	return p
}

// fromIndex searches a [section] in its index. It reports false if the caller must read the log instead, because the
// index is missing or damaged, or the section is [section.Irregular].
func (s *indexedSearch) fromIndex(f *os.File, v *logFile, number int) (p searchedSection, ok bool) {
	if s.aead == nil {
		return p, false
	}
	sound := s.Index.use(s.aead, f, v, number, func(r *indexReader) error {
		p = searchedSection{section: r.section, file: v, number: number}
		return s.readIndex(r, &p)
	})
	return p, sound && !p.Irregular
}

// readIndex finds the anchors and the person's lines in the index of p, or else marks p as irregular. The log may have
// been edited while it was indexed, so the section must end at an anchor, or lead to the entry after it.
func (s *indexedSearch) readIndex(r *indexReader, p *searchedSection) error {
	linked := p.First == nil || s.isAnchor(p.Last) || continues(p.Last, s.next)
	if !linked {
		p.Irregular = true
	}
	tokens := []EncryptedID{{}} // the zero token lists the entries that every search must see
	for _, at := range r.KeyTimes {
		s.last = at
		if !p.Irregular && s.switchKey() != nil {
			p.Irregular = true // reading the log reports the error
		}
		tokens = append(tokens, s.rawTokens...)
	}
	if p.Irregular {
		return nil
	}
	for _, a := range s.Anchors {
		has, err := r.has(a.Head)
		if err != nil {
			return err
		}
		if has {
			p.anchors = append(p.anchors, a.Head)
		}
	}
	for i := range tokens {
		err := r.lookup(&tokens[i], s.inflate, func(covered []byte, seq uint64) {
			s.last = timeOf(covered)
			s.matchEntry(covered, seq)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// linkAll is the second pass: it checks the hash chain across the sections, oldest first. It reads a
// [section] from the log again if that is [section.Irregular] or does not continue the one before it. So the
// gaps are those of a full scan.
func (s *indexedSearch) linkAll(ctx context.Context, sections []searchedSection) {
	for i := range sections {
		for before := max(i-repeatReach, 0); sections[i].Repeats && before < i; before++ {
			sections[before].Irregular = true // only their lines show which are repeated
		}
	}
	s.last = time.Time{}
	for i := 0; i < len(sections) && ctx.Err() == nil; i++ {
		p := &sections[i]
		covered, first, whole := splitLine(p.First)
		beginsTrimmedLog := i == 0 && first.Seq > 1 && first == p.file.first && timeOf(covered).Equal(p.file.at)
		breaksChain := whole && !beginsTrimmedLog && !continues(s.chain.head, p.First)
		switch {
		case p.Irregular || s.repeats.expected || breaksChain:
			counted := s.unnamed // by the first pass
			if err := s.rescan(ctx, p); err != nil && ctx.Err() == nil {
				s.unreadable(p.file, err)
			}
			s.unnamed = cmp.Or(counted, s.unnamed)
		case whole:
			s.linkSection(p)
		}
	}
}

// linkSection adds a regular section that has entries to the hash chain, from its summary.
func (s *Search) linkSection(p *searchedSection) {
	covered, first, _ := splitLine(p.First)
	s.link(covered, first)
	if p.Last != first {
		s.dateFirstEntry(p.file.secondAt)
		s.extendTo(p.Last, p.LastTime)
	}
	s.repeats.hashes = nil
	for _, head := range p.anchors {
		s.recordHead(head)
	}
}

// rescan links and matches each line of a section.
func (s *indexedSearch) rescan(ctx context.Context, p *searchedSection) error {
	f, err := s.files.reopen(ctx, p.file.name, p.file.id())
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := readSections(f, p.file.plain, p.number, s.Index.cfg.SectionBytes)
	for err == nil && r.number < p.number {
		_, err = r.eachLine(ctx, func([]byte) {})
	}
	if err == nil {
		_, err = r.eachLine(ctx, s.line)
	}
	return err
}
