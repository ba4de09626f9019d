package audit

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"slices"
)

// sortFiles sorts files in the order in which they were written. A clock can be wrong, so it sorts
// by the number of the first entry. If the chain has restarted, numbers repeat, and it sorts by time.
func (s FileSet) sortFiles(list []logFile) {
	// While a file is being compressed, it exists twice. The complete original has the shorter name, so it sorts first.
	slices.SortFunc(list, func(a, b logFile) int {
		longer := 0 // of two copies of a file, the longer sorts first, because listFiles keeps only the first
		if a.plain && b.plain {
			longer = cmp.Compare(b.size, a.size)
		}
		return cmp.Or(byTime(a, b), byNumber(a, b), longer, cmp.Compare(len(a.name), len(b.name)))
	})
	if !s.chainRestarts(list) {
		slices.SortStableFunc(list, byNumber)
	}
}

// chainRestarts reports whether files that are sorted by time hold more than one hash chain.
func (s FileSet) chainRestarts(list []logFile) bool {
	isCopy := s.Live == ""
	for i := 1; i < len(list); i++ {
		if first := list[i].first; first.Seq == 1 && first != list[0].first {
			return true
		}
		numbersGoBack := byNumber(list[i-1], list[i]) > 0
		if isCopy && numbersGoBack && s.endsLog(list[i-1].name) {
			return true
		}
	}
	return false
}

func byNumber(a, b logFile) int {
	return cmp.Or(cmp.Compare(a.first.Seq, b.first.Seq), cmp.Compare(a.blanks, b.blanks))
}

// endsLog reports whether a file ends with a loss or an [ActionEnd].
func (s FileSet) endsLog(name string) bool {
	covered, _ := s.lastLineOf(name)
	return hasAction(covered, actionLost) || hasAction(covered, ActionEnd)
}

// End returns the head of the last entry if that is an [ActionEnd], and otherwise the zero Head.
func (s FileSet) End() Head {
	if covered, head := s.lastLine(); hasAction(covered, ActionEnd) {
		return head
	}
	return Head{}
}

func byTime(a, b logFile) int { return a.at.Compare(b.at) }

// InOrder returns the files of one log oldest first, whatever their names. It keeps the given
// order if one of them cannot be read, or is a pipe and can be read only once.
func InOrder(paths []string) []string {
	var list []logFile
	var empty, sorted []string
	for _, path := range paths {
		f, v, err := FileSet{}.open(path)
		switch {
		case err != nil || f.Close() != nil:
			return paths
		case v.first.Seq == 0:
			empty = append(empty, path)
		default:
			list = append(list, v)
		}
	}
	FileSet{}.sortFiles(list)
	for _, v := range list {
		sorted = append(sorted, v.name)
	}
	return append(sorted, empty...)
}

// lastHead returns the head of the newest file that has entries. It returns the zero Head if
// there is none, or if it cannot be read.
func (s FileSet) lastHead() Head {
	_, head := s.lastLine()
	return head
}

// lastLine is lastHead that also returns the entry, up to its hash.
func (s FileSet) lastLine() (covered []byte, head Head) {
	list, _ := s.listFiles(context.Background())
	if len(list) == 0 {
		return nil, Head{}
	}
	covered, head = s.lastLineOf(list[len(list)-1].name)
	if len(list) > 1 && hasAction(covered, actionLost) && head == list[len(list)-1].first {
		line, before := s.lastLineOf(list[len(list)-2].name)
		if before.Seq >= head.Seq { // somebody has put the lost entries back
			return line, before
		}
	}
	return covered, head
}

func (s FileSet) lastLineOf(name string) (covered []byte, head Head) {
	f, newest, err := s.open(name)
	if err != nil {
		return nil, Head{}
	}
	defer f.Close()
	var text io.Reader = io.NewSectionReader(f, max(newest.size-4*maxLine, 0), newest.size)
	if !newest.plain {
		if text, _, err = Decompress(f); err != nil {
			return nil, Head{}
		}
	}
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, 5*maxLine)
	for lines.Scan() {
		if line, stated, whole := splitLine(lines.Bytes()); whole {
			covered = append(covered[:0], line...)
			head = stated
		}
	}
	if lines.Err() != nil {
		return nil, Head{}
	}
	return covered, head
}
