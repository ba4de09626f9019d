package rows

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
)

// maxTitleRows is how many records may precede the header.
const maxTitleRows = 30

// header is the record of a table that names its columns. In a file without a header
// it is a person, so only [header.describeUnused] quotes it.
type header struct {
	names   []string
	line    int
	matches int      // how many wanted columns it has
	above   []string // the record on the line before
	titled  bool     // there is text above it
	broken  error    // the fault of the first record
}

// topRecords yields the records that could be the header, with their cells untrimmed. For one that cannot be read,
// it sets broken instead of names.
func topRecords(src records) iter.Seq[header] {
	return func(yield func(header) bool) {
		titled := false
		for n := range maxTitleRows + 1 {
			cells, line, _, err := src.Record()
			h := header{line: line, titled: titled, broken: unlessEnd(err)}
			if h.broken != nil && !yield(h) {
				return
			}
			if err != nil || Blank(cells) || (n == 0 && sepLine.Match(trim(cells[0]))) {
				continue
			}
			for _, cell := range cells {
				h.names = append(h.names, string(cell))
			}
			if !yield(h) {
				return
			}
			titled = true
		}
	}
}

// findHeader returns the earliest of the top records that has the most wanted columns. It stops once
// a record with two or more wanted columns is followed by a row of the same width.
func (cfg *Config) findHeader(src records) (best header) {
	var last header
	for h := range topRecords(src) {
		if h.broken != nil {
			if !h.titled && best.broken == nil {
				best.broken = h.broken
			}
			continue
		}
		folded := map[string]bool{}
		for i, name := range h.names {
			h.names[i] = string(trim([]byte(name)))
			folded[Fold(name)] = true
		}
		for _, s := range newMapping(cfg, h.names).slots {
			if folded[Fold(s.name)] {
				h.matches++
			}
		}
		if last.line == h.line-1 {
			h.above = last.names
		}
		if h.matches > best.matches || best.line == 0 && best.broken == nil {
			best = h
		} else if best.matches > 1 && len(h.names) == len(best.names) {
			break
		}
		last = h
	}
	return best
}

// find returns the indexes of the columns with that name. If none matches exactly, it compares the names after [Fold].
func (h *header) find(name string) []int {
	var exact, similar []int
	folded := Fold(name)
	for i, have := range h.names {
		if have == name {
			exact = append(exact, i)
		} else if Fold(have) == folded {
			similar = append(similar, i)
		}
	}
	if exact != nil {
		return exact
	}
	return similar
}

// check returns all faults of the header together.
func (h *header) check(cfg *Config) error {
	switch {
	case h.broken != nil:
		return fmt.Errorf("read header: %w", h.broken)
	case h.line == 0:
		return ErrEmpty
	case h.personAbove():
		return fmt.Errorf("line %d is the header, but the line above it looks like a person: move the header to the top", h.line)
	}
	var faults []error
	used, fields := make([]bool, len(h.names)), false
	for _, s := range newMapping(cfg, h.names).slots {
		at := h.find(s.name)
		for _, i := range at {
			used[i], fields = true, fields || s.field != ""
		}
		if len(at) > 1 {
			faults = append(faults, fmt.Errorf("the header has the column %s twice: rename one, or give its exact spelling with --field", s.name))
		} else if at == nil && s.named {
			faults = append(faults, fmt.Errorf("the header has no column %s", s.describe()))
		}
	}
	var unknown []string
	for i, name := range h.names {
		if !used[i] && name != "" && !cfg.IgnoreUnknown {
			unknown = append(unknown, fmt.Sprint(i+1))
		}
	}
	if err := unknownColumns(unknown); err != nil {
		faults = append(faults, fmt.Errorf("%w%s", err, strings.TrimRight("\n"+h.describeUnused(cfg), "\n")))
	}
	if !fields && cfg.Subject == "" {
		faults = append(faults, fmt.Errorf("no column of the header is a field of the schema (%s): name one with --field FIELD=COLUMN; is the first line a header, and is the separator right (--delimiter)",
			strings.Join(cfg.Fields, ", ")))
	}
	return errors.Join(faults...)
}

// columnLike matches the names that databases give to columns.
var columnLike = regexp.MustCompile(`^[a-z][A-Za-z_]{0,39}[0-9]?$`)

// describeUnused lists the unused columns and the fields that no column fills, or returns "". It quotes
// the record only if it has two wanted columns, which proves that it is a header and not a person.
func (h *header) describeUnused(cfg *Config) string {
	columns, fields := slices.Clone(h.names), slices.Clone(cfg.Fields)
	for _, s := range newMapping(cfg, h.names).slots {
		for _, i := range h.find(s.name) {
			columns[i], fields = "", slices.DeleteFunc(fields, func(name string) bool { return name == s.field })
		}
	}
	fields = slices.DeleteFunc(fields, func(name string) bool {
		column, given := cfg.Columns[name]
		return given && column == "" // left out on purpose
	})
	columns = slices.DeleteFunc(columns, func(name string) bool { return !columnLike.MatchString(name) })
	if h.matches < 2 || len(columns) == 0 {
		return ""
	}
	text := "Columns that fill no field: " + strings.Join(columns, ", ") + "."
	if len(fields) > 0 {
		text += " Fields that no column fills: " + strings.Join(fields, ", ") + "."
	}
	return text
}

func unknownColumns(numbers []string) error {
	const advice = "name a column's field with --field FIELD=COLUMN, or leave such columns out with --ignore-unknown"
	const shown = 12
	switch n := len(numbers); {
	case n == 0:
		return nil
	case n == 1:
		return fmt.Errorf("column %s of the header is not a field of the schema: %s", numbers[0], advice)
	case n > shown:
		numbers = append(numbers[:shown], "…")
	}
	return fmt.Errorf("columns %s of the header are not fields of the schema: %s", strings.Join(numbers, ", "), advice)
}

// personAbove reports whether the line above the header looks like a person. That happens when a table
// was sorted together with its header.
func (h *header) personAbove() bool {
	filled := slices.DeleteFunc(slices.Clone(h.above), func(cell string) bool { return cell == "" })
	return len(h.above) == len(h.names) && len(filled) > cmp.Or(len(h.names)/2, 1) && strings.ContainsAny(strings.Join(filled, ""), "@0123456789")
}

// Blank reports whether no cell has more than spaces.
func Blank(cells [][]byte) bool {
	for _, cell := range cells {
		if len(trim(cell)) > 0 {
			return false
		}
	}
	return true
}
