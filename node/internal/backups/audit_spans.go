package backups

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// spans finds the missing files and ends of logs, which the names of pieces do not show.
// Its key is the node and the file.
type spans map[[2]string]audit.SavedFile

func (all spans) add(p backup.Piece, data []byte) {
	key := [2]string{p.Node, p.File}
	file := all[key]
	file.Start = time.Unix(p.Start, 0)
	file.Add(data)
	if p.From > 0 && strings.HasSuffix(p.File, "z") { // only the first piece can be decompressed by itself
		file.Open = true
	}
	all[key] = file
}

// holes describes the entries that must exist according to the directory, and that the pieces lack.
func (all spans) holes(list sysapi.AuditHeadList) (warnings []string) {
	if len(all) == 0 {
		return nil
	}
	byNode := map[string][]audit.SavedFile{}
	for _, h := range list.Heads {
		byNode[h.Node] = nil
	}
	for key, file := range all {
		byNode[key[0]] = append(byNode[key[0]], file)
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		want, err := audit.Expect(node, list)
		if err != nil {
			return append(warnings, err.Error())
		}
		slices.SortFunc(byNode[node], oldestFirst)
		holes, end := want.Lacking(byNode[node])
		for _, loss := range holes {
			warnings = append(warnings, fmt.Sprintf("the saved audit log of %s lacks the %s", node, loss))
		}
		for _, loss := range end {
			warnings = append(warnings, fmt.Sprintf("the saved audit log of %s lacks its end, the %s", node, loss))
		}
	}
	return warnings
}

func oldestFirst(a, b audit.SavedFile) int {
	return cmp.Or(a.Start.Compare(b.Start), cmp.Compare(a.First.Seq, b.First.Seq), cmp.Compare(a.Last.Seq, b.Last.Seq))
}
