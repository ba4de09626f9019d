package nodefile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Fault is one error in a configuration file.
type Fault struct {
	Line int    // from 1; 0 if the fault has no line
	Key  string // "" if the fault concerns no key
	Text string // what is wrong, and what is expected
}

// String formats the fault as in "line 7: api.listen: …".
func (f Fault) String() string {
	var b strings.Builder
	if f.Line > 0 {
		fmt.Fprintf(&b, "line %d: ", f.Line)
	}
	if f.Key != "" {
		b.WriteString(f.Key + ": ")
	}
	return b.String() + f.Text
}

// Faults is the error that lists all faults of a file.
type Faults struct {
	Path string
	List []Fault // sorted by line; faults without a line come last
	// LogFormat is log.format, as far as the file could be read.
	LogFormat string
	// Hint says where the keys are described. It is "" for a node's file.
	Hint string
}

// Error returns the number of faults. [Faults.Lines] lists them.
func (f Faults) Error() string {
	if len(f.List) == 1 {
		return f.Path + " has a fault"
	}
	return fmt.Sprintf("%s has %d faults", f.Path, len(f.List))
}

// Lines returns one text for each fault.
func (f Faults) Lines() []string {
	lines := make([]string, len(f.List))
	for i, fault := range f.List {
		lines[i] = fault.String()
	}
	return lines
}

func (p *reader) sorted() []Fault {
	slices.SortStableFunc(p.faults, func(a, b Fault) int {
		if (a.Line == 0) != (b.Line == 0) {
			return cmp.Compare(b.Line, a.Line)
		}
		return cmp.Compare(a.Line, b.Line)
	})
	return p.faults
}
