package auditcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/node/audit"
)

var keepers = []string{"n2", "n3", ""} // in the order in which a cluster lists its logs

// place is the position of an entry in a folder.
type place struct {
	file *modelFile
	line int
}

func (p place) entry() modelLine { return parseLine(p.file.lines[p.line]) }
func (p place) set(text string)  { p.file.lines[p.line] = text }

func placesOf(files []*modelFile) (places []place) {
	for _, f := range files {
		for i, text := range f.lines {
			if parseLine(text).Seq > 0 {
				places = append(places, place{f, i})
			}
		}
	}
	return places
}

// rewrite changes entries, and computes their hashes again. before is the entry that precedes them.
func rewrite(before audit.Head, places []place, change func(modelLine) string) {
	for _, p := range places {
		p.set(lineAfter(before, change(p.entry())))
		before = p.entry().Head
	}
}

func otherOutcome(l modelLine) string { return strings.Replace(l.front, `"ok"`, `"denied"`, 1) }

func withoutRestart(l modelLine) string { return strings.Replace(l.front, `,"restart":true`, "", 1) }

func shiftedBy(d time.Duration) func(modelLine) string {
	return func(l modelLine) string {
		_, rest, _ := strings.Cut(l.front, `Z"`)
		return fmt.Sprintf(`{"v":2,"time":%q%s`, l.at.Add(d).Format(time.RFC3339Nano), rest)
	}
}

// remove deletes entries. It leaves that line in place of the first, unless it is empty.
func remove(places []place, left string) {
	for i, p := range slices.Backward(places) {
		if i == 0 && left != "" {
			p.set(left)
		} else {
			p.file.lines = slices.Delete(p.file.lines, p.line, p.line+1)
		}
	}
}

var tamperings = []string{
	"edit", "edit and rehash", "edit before a hole", "edit before a hole", "edit before a cut", "times before a hole", "times",
	"renumber", "hole", "cut a file", "cut the log", "backdated start", "remove a file", "swap files", "append", "closing line",
	"remove the restarts", "prepend", "delete the start", "delete the start, and invent a copy",
}

// tamper does one thing that somebody with write access to the files could do.
func (m *clusterModel) tamper() {
	folder := keepers[m.rand.IntN(len(keepers))]
	if len(placesOf(m.folders[folder])) == 0 {
		folder = ""
	}
	places := placesOf(m.folders[folder])
	if len(places) == 0 {
		return
	}
	from := m.rand.IntN(len(places))
	to := from + 1 + m.rand.IntN(len(places)-from)
	how := tamperings[m.rand.IntN(len(tamperings))]
	m.steps = append(m.steps, fmt.Sprintf("<%s: %d to %d of %d in %q>", how, from, to, len(places), folder))

	before := audit.Head{Seq: places[from].entry().Seq - 1}
	if from > 0 && places[from-1].entry().Seq == before.Seq {
		before = places[from-1].entry().Head
	}
	chosen, rest := places[from:to], places[to:]
	shift := shiftedBy(time.Duration(m.rand.IntN(96)-60) * time.Hour)
	switch how {
	case "edit":
		chosen[0].set(formatLine(otherOutcome(chosen[0].entry()), chosen[0].entry().Head))
	case "edit and rehash":
		rewrite(before, places[from:], otherOutcome)
	case "remove the restarts":
		rewrite(before, places[from:], withoutRestart)
	case "edit before a hole":
		rewrite(before, chosen, otherOutcome)
		remove(chosen[len(chosen)-1:], "{")
	case "edit before a cut":
		rewrite(before, chosen, otherOutcome)
		remove(rest, "")
	case "times":
		rewrite(before, chosen, shift)
	case "times before a hole":
		rewrite(before, chosen, shift)
		if len(rest) > 0 {
			rest[0].set(formatLine(shift(rest[0].entry()), rest[0].entry().Head))
		}
		remove(chosen[len(chosen)-1:], "{")
	case "renumber":
		before.Seq = uint64(m.rand.IntN(40))
		rewrite(before, chosen, otherOutcome)
	case "hole":
		remove(chosen, []string{"", "{"}[m.rand.IntN(2)])
	case "cut a file":
		chosen[0].file.lines = chosen[0].file.lines[:chosen[0].line]
	case "cut the log":
		remove(places[from:], "")
	case "backdated start":
		chosen[0].set(formatLine(shiftedBy(-48*time.Hour)(chosen[0].entry()), chosen[0].entry().Head))
		remove(places[:from], "")
	case "delete the start":
		remove(places[:to], "")
	case "delete the start, and invent a copy":
		invented := &modelFile{}
		for _, p := range places[:to] {
			invented.lines = append(invented.lines, p.file.lines[p.line])
		}
		rewrite(audit.Head{}, placesOf([]*modelFile{invented}), otherOutcome)
		m.folders["n2"] = append(m.folders["n2"], invented)
		remove(places[:to], "")
	case "remove a file":
		chosen[0].file.lines = nil
	case "closing line":
		chosen[0].set(closingLine(places[max(from-1, 0)].entry(), []string{"audit-lost", "audit-end"}[m.rand.IntN(2)], m.now))
		remove(chosen[1:], "")
	default:
		m.addFiles(how, folder, chosen[0])
	}
}

// addFiles does the tamperings that move or invent files. They start from the entry at p.
func (m *clusterModel) addFiles(how, folder string, p place) {
	files := m.folders[folder]
	switch how {
	case "append":
		last := lastOf(files)
		m.folders[folder] = append(files, &modelFile{[]string{lineAfter(last.Head, otherOutcome(last))}})
	case "prepend":
		first := lineAfter(audit.Head{}, shiftedBy(-24*time.Hour)(p.entry()))
		forged := &modelFile{[]string{first, lineAfter(parseLine(first).Head, otherOutcome(parseLine(first)))}}
		m.folders[folder] = slices.Insert(files, 0, forged)
	case "swap files":
		other := keepers[m.rand.IntN(len(keepers))]
		if len(m.folders[other]) == 0 {
			m.folders[other] = []*modelFile{{}}
		}
		f := m.folders[other][m.rand.IntN(len(m.folders[other]))]
		f.lines, p.file.lines = p.file.lines, f.lines
	}
}
