package rows

import "slices"

const reasonOtherHeader = "belongs to a second header with other columns: import that part as a separate file"

// laterHeaders detects further headers in a file that was concatenated from several exports.
type laterHeaders struct {
	names  []string        // of the first header, folded
	known  map[string]bool // the same as a set
	ends   [256][256]bool  // by first and last byte of each name; rules out most rows quickly
	needed string          // a header must have this name, because a form's data rows may repeat the names of its check boxes
	other  bool            // the latest header differs from the first
}

func newLaterHeaders(names []string, needed string) *laterHeaders {
	l := &laterHeaders{known: map[string]bool{}, needed: Fold(needed)}
	for _, name := range names {
		l.names = append(l.names, Fold(name))
		if name := string(trim([]byte(name))); name != "" {
			l.known[Fold(name)], l.ends[name[0]|0x20][name[len(name)-1]|0x20] = true, true
		}
	}
	return l
}

// observe examines the next record, and reports whether it repeats the first header.
func (l *laterHeaders) observe(cells [][]byte) (repeats bool) {
	likely := 0
	for _, cell := range cells {
		if cell = trim(cell); len(cell) > 0 && l.ends[cell[0]|0x20][cell[len(cell)-1]|0x20] {
			likely++
		}
	}
	if likely <= len(l.known)/2 {
		return false
	}
	return l.compare(cells)
}

func (l *laterHeaders) compare(cells [][]byte) (repeats bool) {
	if slices.EqualFunc(cells, l.names, func(cell []byte, name string) bool { return Fold(string(cell)) == name }) {
		l.other = false
		return true
	}
	shared := map[string]bool{}
	for _, cell := range cells {
		if name := Fold(string(cell)); l.known[name] {
			shared[name] = true
		}
	}
	l.other = l.other || shared[l.needed] && len(shared) > max(len(l.known)/2, 1)
	return false
}
