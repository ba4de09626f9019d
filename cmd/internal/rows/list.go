package rows

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"cloakroom/internal/idtext"
)

// ErrNoIDColumn means that a list does not say where its pseudonyms are.
var ErrNoIDColumn = errors.New("the first line is neither a pseudonym nor a header with the column pseudonym")

// List reads a table that names people by their pseudonyms. It returns cells, and knows no fields.
type List struct {
	Names []string // of the columns, or nil if the list has no header
	ID    int      // the column of the pseudonyms
	Width int      // how many cells the header has, or else the first row

	src        records
	headerLine int
	later      *laterHeaders
	warnings   []string
}

// OpenList detects the format of a table as [Open] does, and finds its column of pseudonyms. Without a header, that is
// the first column. The only JSON that it reads is that of `audit query`.
func OpenList(src io.Reader) (*List, error) {
	f, err := newFile(src, Config{})
	if err != nil {
		return nil, err
	}
	f.isList = true
	h, open, err := f.findIDTable()
	switch {
	case err != nil:
		return nil, err
	case h.matches == 0:
		return nil, h.broken
	}
	l := &List{Width: len(h.names), src: open(f.in.whole()), headerLine: h.line}
	if h.matches != rankNoHeader {
		l.Names = h.names
		l.ID, _ = idColumn(h.names)
		l.later = newLaterHeaders(h.names, h.names[l.ID])
	}
	if h.titled {
		l.warnings = append(l.warnings, fmt.Sprintf("line %d is the header, and the lines above it are left out", h.line))
	}
	if f.cfg.Backslash == BackslashEscape {
		l.warnings = append(l.warnings, "backslashes are read as the escapes of MySQL or PostgreSQL")
	}
	return l, nil
}

func (f *File) findIDTable() (header, opener, error) {
	if f.workbook {
		h, open, err := f.findSheet(findIDHeader, func(h *header) bool { return h.matches > 0 })
		if errors.Is(err, errSeveralSheets) {
			err = fmt.Errorf("%w: save the right one as a file of its own", err)
		}
		return h, open, err
	}
	if open := f.auditOpener(); open != nil {
		return findIDHeader(open(f.in.preview())), open, nil
	}
	return f.findDelimited(findIDHeader)
}

var (
	// idName matches what a database calls the only column of a list, after [Fold].
	idName = regexp.MustCompile(`^\w*(id|pseudonym|subject|marker)s?$`)
	// idStart matches a cell that begins like a pseudonym, even if that is mistyped or the separator is the wrong one.
	idStart = regexp.MustCompile(`(?i)(^|[` + separators + `])\W*(urn:uuid:|0?x)?` +
		`([0-9a-f]{8}(-?[0-9a-f]{4}){3}|ck[a-z0-9]{20})`)
)

// The values of header.matches in a list. The highest wins.
const (
	rankNoHeader = iota + 1
	rankOnlyColumn
	rankMarker
	rankID
	rankPseudonym
)

// idColumn returns the column of the pseudonyms and the rank of its name, which is 0 if there is no such column.
func idColumn(names []string) (column, rank int) {
	ranks := map[string]int{PseudonymColumn: rankPseudonym, "id": rankID, "marker": rankMarker}
	for i, name := range names {
		if r := ranks[Fold(name)]; r > rank {
			column = i
			rank = r
		}
	}
	if rank == 0 && len(names) == 1 && idName.MatchString(Fold(names[0])) && !idStart.MatchString(names[0]) {
		rank = rankOnlyColumn
	}
	return column, rank
}

// findIDHeader returns the best header above the first pseudonym, so that no person is skipped as a title.
// If the list begins with a pseudonym, the result has the cells of that row, and the number of the line above it.
func findIDHeader(src records) header {
	best := header{broken: ErrEmpty}
	skipped := false // a title with a stray quote
	for h := range topRecords(src) {
		h.titled = h.titled || skipped
		if h.broken != nil {
			if !h.titled {
				best.broken = h.broken
			}
			if text, ok := src.(*CSV); !ok || text.err != nil || idStart.Match(text.feed.latest) {
				break
			}
			skipped = true
			continue
		}
		_, err := ParseID([]byte(h.names[0]))
		switch {
		case h.titled:
		case err == nil:
			return header{names: h.names, line: h.line - 1, matches: rankNoHeader}
		case len(h.names) == 1 && errors.As(err, new(idtext.MarkerError)):
			best.broken = fmt.Errorf("the first line of the list: %w", err)
		default:
			best.broken = ErrNoIDColumn
		}
		hasPerson := slices.ContainsFunc(h.names, idStart.MatchString)
		_, h.matches = idColumn(h.names)
		if h.matches > best.matches && !(hasPerson && h.titled) {
			best = h
		}
		if hasPerson {
			break
		}
	}
	return best
}

// Next returns the cells and the line of the next record below the header, or io.EOF. It skips repeated headers, but
// not rows of empty cells. The cells are valid until the next call.
func (l *List) Next() (cells [][]byte, line int, err error) {
	for {
		cells, line, _, err = l.src.Record()
		for i, cell := range cells {
			cells[i] = unguardFormulas(cell)
		}
		_, bad := err.(*Fault)
		switch {
		case line <= l.headerLine && (err == nil || bad):
		case err != nil:
			return nil, line, err
		case l.Names == nil:
			return cells, line, nil
		case line == l.headerLine+1 && isUnderline(cells) && !Blank(cells):
		case !l.later.observe(cells):
			return cells, line, nil
		}
	}
}

// Altered says why a workbook may have altered a cell of the last record, or returns "".
func (l *List) Altered(column int) string {
	if s, ok := l.src.(*sheet); ok {
		return s.fault(column)
	}
	return ""
}

// Warnings says after the last record what was assumed about the file, and what it may lack.
func (l *List) Warnings() []string {
	warnings := slices.Clone(l.warnings)
	if j, ok := l.src.(*auditJSON); ok && j.gaps {
		warnings = append(warnings, "the audit query has reported gaps, so the list may lack people")
	}
	return warnings
}
