package audit

import (
	"bufio"
	"cmp"
	"context"
	"slices"
)

// sortFiles sorts files in the order in which they were written. A clock can be wrong, so it sorts
// by the number of the first entry. If the chain has restarted, numbers repeat, and it sorts by time.
func sortFiles(list []logFile) {
	byNumber := func(a, b logFile) int {
		return cmp.Or(cmp.Compare(a.first.Seq, b.first.Seq), cmp.Compare(a.blanks, b.blanks))
	}
	// While a file is being compressed, it exists twice. The complete original has the shorter name, and so sorts first.
	slices.SortFunc(list, func(a, b logFile) int {
		longer := 0 // of two copies of a file, the longer sorts first, because listFiles keeps only the first
		if a.plain && b.plain {
			longer = cmp.Compare(b.size, a.size)
		}
		return cmp.Or(byTime(a, b), byNumber(a, b), longer, cmp.Compare(len(a.name), len(b.name)))
	})
	if !slices.ContainsFunc(list, func(v logFile) bool { return v.first.Seq == 1 && v.first != list[0].first }) {
		slices.SortStableFunc(list, byNumber)
	}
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
	sortFiles(list)
	for _, v := range list {
		sorted = append(sorted, v.name)
	}
	return append(sorted, empty...)
}

// lastHead returns the head of the newest file that has entries. It returns the zero Head if
// there is none, or if it cannot be read.
func (s FileSet) lastHead() (head Head) {
	list, _ := s.listFiles(context.Background())
	if len(list) == 0 {
		return Head{}
	}
	f, newest, err := s.open(list[len(list)-1].name)
	if err != nil {
		return Head{}
	}
	defer f.Close()
	if newest.plain {
		head, _ = lastHead(f)
		return head
	}
	text, _, err := Decompress(f)
	if err != nil {
		return Head{}
	}
	lines := bufio.NewScanner(text)
	for lines.Buffer(nil, maxLine); lines.Scan(); {
		if _, stated, whole := splitLine(lines.Bytes()); whole {
			head = stated
		}
	}
	if lines.Err() != nil {
		return Head{}
	}
	return head
}
