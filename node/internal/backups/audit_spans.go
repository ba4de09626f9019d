package backups

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/node/audit"
)

// span has the numbers of the first and the last entry in the pieces of one file.
type span struct {
	node        string
	start       int64
	first, last uint64
	open        bool // later entries may be absent: the file records a loss, or is compressed and longer than one piece
}

// spans finds the missing files and ends of logs, which the names of pieces do not show. Its key is the node and the file.
type spans map[[2]string]span

func (all spans) add(p backup.Piece, data []byte) {
	check := audit.NewCheck(nil)
	text, _, err := audit.Decompress(bytes.NewReader(data))
	if err == nil {
		err = check.Read(text)
	}
	key, r := [2]string{p.Node, p.File}, check.Report()
	all[key] = span{p.Node, p.Start, cmp.Or(all[key].first, r.First), max(all[key].last, r.Last.Seq),
		err != nil || len(r.Lost) > 0 || p.From > 0 && strings.HasSuffix(p.File, "z")}
}

// holes compares each file with the one before it, and the last with the heads that the directory has.
func (all spans) holes(heads []directory.AuditHead) (holes []string) {
	newest := map[string]span{}
	for _, s := range slices.SortedFunc(maps.Values(all), func(a, b span) int {
		return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(a.first, b.first), cmp.Compare(a.last, b.last))
	}) {
		if before, found := newest[s.node]; found && !before.open && s.first > before.last+1 {
			holes = append(holes, fmt.Sprintf("the saved audit log of %s lacks the entries %d to %d", s.node, before.last+1, s.first-1))
		}
		newest[s.node] = s
	}
	for _, h := range slices.Backward(heads) {
		if s := newest[h.Node]; len(all) > 0 && !s.open && h.Seq > s.last && h.At/1000 >= s.start {
			holes = append(holes, fmt.Sprintf("the saved audit log of %s lacks its end, the entries %d to %d", h.Node, s.last+1, h.Seq))
		}
		newest[h.Node] = span{open: true} // only its latest head counts
	}
	return holes
}
