package auditcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/node/audit"
)

// The rule of `audit verify`: whatever somebody does to the files, every entry that it counts as proven is the entry
// that was written, and it names every other entry as unproven, trimmed or lost.
func TestVerifyProvesOnlyWhatWasWrittenAndNamesTheRest(t *testing.T) {
	seeds := auditSeeds(t, testing.Short())
	synctest.Test(t, func(t *testing.T) { checkTamperedLogs(t, seeds) })
}

func checkTamperedLogs(t *testing.T, seeds uint64) {
	var passes, accepted int
	dir := t.TempDir()
	for seed := range seeds {
		m := runModel(t, seed, 2+int(seed%2))
		logs := m.store(dir)
		logs.checkRule()
		logs.checkRecentEntries()
		if logs.acceptProposedLosses() {
			accepted++
			logs.checkRule()
		}
		if verdict(logs.verifyCluster()) == nil {
			passes++
			logs.checkQueries()
		}
	}
	t.Logf("of %d changed logs, %d pass; in %d, a loss was accepted", seeds, passes, accepted)
	if accepted == 0 {
		t.Error("no loss was accepted, so the test has not checked that")
	}
}

func TestAnUneditedLogPassesAndOnlyLogrotateCausesUnconfirmedTrims(t *testing.T) {
	seeds := auditSeeds(t, testing.Short()) / 4
	synctest.Test(t, func(t *testing.T) { checkUneditedLogs(t, seeds) })
}

func checkUneditedLogs(t *testing.T, seeds uint64) {
	dir := t.TempDir()
	for seed := range seeds {
		m := runModel(t, seed, 0)
		logs := m.store(dir)
		logs.checkRule()
		lossy := slices.Contains(m.steps, "lose end") || slices.Contains(m.steps, "lose log")
		logs.checkRecentEntries()
		tooEarly := slices.Contains(m.steps, "logrotate") && time.Since(m.now) < month
		if logs.acceptProposedLosses() && !lossy && !tooEarly {
			m.fail("verify proposes to accept a loss")
		}
		r := logs.verifyCluster()
		if err := verdict(r); err != nil {
			m.fail("%v: %+v", err, r)
		}
		suspected := slices.ContainsFunc(r.Unproven, func(e audit.Range) bool { return e.Reason == audit.ReasonUnconfirmedTrim })
		if suspected && !slices.Contains(m.steps, "logrotate") {
			m.fail("a trim is not confirmed: %v", r.Unproven)
		}
		logs.checkQueries()
		if last := m.written[len(m.written)-1]; logs.hasGap(audit.Span{From: last.at.Add(2 * time.Hour)}) {
			m.fail("a query for the time after the last entry has a gap")
		}
	}
}

func auditSeeds(t *testing.T, short bool) uint64 {
	if text := os.Getenv("AUDIT_SEEDS"); text != "" {
		seeds, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return seeds
	}
	if short {
		return 8
	}
	return 2000
}

// runModel lets a cluster run for some steps. Somebody tampers with its files so many times: at the end, or before a
// step such as a restart or a restore.
func runModel(t *testing.T, seed uint64, tamperings int) *clusterModel {
	m := newClusterModel(t, seed)
	defer m.stop()
	m.steps = []string{fmt.Sprint("seed ", seed)}
	steps := 1 + m.rand.IntN(5)
	before := map[int]int{}
	for range tamperings {
		before[min(m.rand.IntN(2*steps), steps)]++
	}
	tamperBefore := func(step int) {
		for range before[step] {
			m.tamper()
		}
	}
	for step := range steps {
		m.step(func() { tamperBefore(step) })
	}
	m.serve()
	m.report()
	tamperBefore(steps)
	return m
}

func (m *clusterModel) fail(format string, args ...any) {
	m.Helper()
	m.Errorf("%s: %s", strings.Join(m.steps, ", "), fmt.Sprintf(format, args...))
}

// storedLogs are the files of a model on disk.
type storedLogs struct {
	*clusterModel
	dir     string
	paths   map[string][]string // by folder, oldest first
	content map[string][]string // the lines, by the name that a report gives their file
}

func (m *clusterModel) store(dir string) *storedLogs {
	s := &storedLogs{clusterModel: m, dir: dir, paths: map[string][]string{}, content: map[string][]string{}}
	var export []string
	for _, folder := range keepers {
		s.must(os.RemoveAll(s.fileSet(folder).Dir))
		s.must(os.Mkdir(s.fileSet(folder).Dir, 0o700))
		for i, f := range m.folders[folder] {
			s.writeFile(filepath.Join(s.fileSet(folder).Dir, fmt.Sprint("audit.log.", i)), f.lines)
		}
		handles, err := s.fileSet(folder).Files(m.Context())
		s.must(err)
		for _, handle := range handles {
			_, name, _ := strings.Cut(handle, ":")
			path := filepath.Join(s.fileSet(folder).Dir, name)
			s.paths[folder] = append(s.paths[folder], path)
			export = append(export, s.content[path]...)
		}
	}
	s.must(os.RemoveAll(s.export()))
	s.writeFile(s.export(), export)
	return s
}

func (s *storedLogs) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(s.steps, err)
	}
}

func (s *storedLogs) export() string { return filepath.Join(s.dir, "export") }

func (s *storedLogs) fileSet(folder string) audit.FileSet {
	if folder == "" {
		return audit.FileSet{Dir: filepath.Join(s.dir, "own"), Live: "audit.log"}
	}
	return audit.FileSet{Dir: filepath.Join(s.dir, folder)}
}

func textOf(lines []string) string { return strings.Join(append(slices.Clip(lines), ""), "\n") }

func (s *storedLogs) writeFile(path string, lines []string) {
	s.content[path] = lines
	s.must(os.WriteFile(path, []byte(textOf(lines)), 0o600))
}

type namedReader struct {
	io.Reader
	name string
}

func (r namedReader) Name() string { return r.name }

// clusterLogs returns the logs as a cluster serves them.
func (s *storedLogs) clusterLogs() (logs []client.AuditLog) {
	for _, folder := range keepers {
		log := client.AuditLog{Node: "n1", KeptBy: folder}
		for _, path := range s.paths[folder] {
			file := namedReader{strings.NewReader(textOf(s.content[path])), path}
			log.Files = append(log.Files, file)
			s.content[placeOf(log, file)] = s.content[path]
		}
		logs = append(logs, log)
	}
	return logs
}

func (s *storedLogs) verifyCluster() audit.Report {
	r, err := checkLogs("n1", s.clusterLogs(), s.list)
	s.must(err)
	return r
}

// acceptProposedLosses does what --accept-loss does, and reports whether that was anything.
func (s *storedLogs) acceptProposedLosses() bool {
	losses, err := lossesOf("n1", s.clusterLogs(), s.list)
	if errors.Is(err, errChanged) {
		return false
	}
	s.must(err)
	for _, loss := range losses {
		s.list.Accepted = append(s.list.Accepted, client.AcceptedAuditLoss{Node: "n1", Loss: loss})
	}
	if err := verdict(s.verifyCluster()); err != nil {
		s.fail("after accepting %v: %v", losses, err)
	}
	return len(losses) > 0
}

// checkRule checks the logs as a cluster serves them, as loose files, and as an export.
func (s *storedLogs) checkRule() {
	s.Helper()
	s.checkReport("cluster", s.verifyCluster())
	for form, paths := range map[string][]string{
		"files":  slices.Concat(s.paths[""], s.paths["n3"], s.paths["n2"]),
		"export": {s.export()},
	} {
		r, err := verifyLog(new(cli.Env), paths, "n1", s.list)
		s.must(err)
		s.checkReport(form, r)
	}
}

// provenLines returns the entries that a report neither ignores nor lists as unproven.
func (s *storedLogs) provenLines(r audit.Report) (proven []modelLine) {
	var current audit.Range
	var broken bool // a proven entry has ended the current range
	for number := uint64(1); ; number++ {
		file, line := r.LocateLine(number)
		if file == "" {
			return proven
		}
		for _, e := range r.Unproven {
			if e.Line == number && e.Reason != audit.ReasonTrimmed && e.Reason != audit.ReasonUnconfirmedTrim {
				current = e
				broken = false
			}
		}
		entry := parseLine(s.content[file][line-1])
		if entry.Seq == 0 || slices.Contains(r.Ignored, number) {
			continue
		}
		if broken || entry.Seq < current.First || entry.Seq > current.Last {
			broken = true
			proven = append(proven, entry)
		}
	}
}

func (s *storedLogs) checkReport(form string, r audit.Report) {
	s.Helper()
	proven := s.provenLines(r)
	for _, entry := range proven {
		if !s.wasWritten(entry.text) {
			s.fail("%s: entry %d was never written, and is in none of %v", form, entry.Seq, r.Unproven)
			return
		}
	}
	var genuine uint64
	for number := uint64(1); ; number++ {
		file, line := r.LocateLine(number)
		if file == "" {
			break
		}
		if s.wasWritten(s.content[file][line-1]) {
			genuine++
		}
	}
	if r.Proven > genuine || r.Proven < uint64(len(proven)) {
		s.fail("%s: %d entries count as proven; %d were written, and %d are not listed", form, r.Proven, genuine, len(proven))
	}
	if text := printed(r); strings.Contains(text, ": \n") {
		s.fail("%s: a reason lacks its text: %s", form, text)
	}
	for _, entry := range s.reported() {
		// A node that starts on a shortened log uses numbers again, and the directory does not learn which.
		provenNumber := slices.ContainsFunc(s.written, func(e writtenEntry) bool {
			return e.machine == entry.machine && e.life <= entry.life && e.Seq == entry.Seq && slices.Contains(proven, e.modelLine)
		})
		if !provenNumber && !isNamed(r, entry.Seq) {
			s.fail("%s: entry %d is neither proven nor named in %v, %v or %v", form, entry.Seq, r.Unproven, r.Unaccepted, r.Accepted)
			return
		}
	}
}

// checkRecentEntries checks that verify fails if the files lack the start of a log, unless audit.keep has deleted it or
// it is 30 days old. The oldest entry that is left may have been changed, and so may those that no head follows.
func (s *storedLogs) checkRecentEntries() {
	s.Helper()
	if verdict(s.verifyCluster()) != nil {
		return
	}
	there := entriesOf(&modelFile{s.content[s.export()]})
	for _, e := range s.reported() {
		life := strconv.Itoa(e.life)
		outline := slices.IndexFunc(s.list.Chains, func(c client.AuditChain) bool { return slices.Contains(c.Lives, life) })
		trimmed := slices.ContainsFunc(s.list.Chains[outline:], func(c client.AuditChain) bool { return e.Seq < c.First })
		found := slices.ContainsFunc(there, func(l modelLine) bool { return l.Head == e.Head })
		if !found && !trimmed && time.Since(e.at) < month && !s.isReplaced(e) {
			s.fail("verify passes, although entry %d is gone after %s", e.Seq, time.Since(e.at))
			return
		}
	}
}

// isReplaced reports whether a node has found another entry with that number in its files, or has written one, and
// has gone on from there.
func (s *storedLogs) isReplaced(e writtenEntry) bool {
	there := entriesOf(&modelFile{s.content[s.export()]})
	return s.life > e.life && slices.ContainsFunc(there, func(l modelLine) bool { return l.Seq == e.Seq })
}

func (s *storedLogs) wasWritten(text string) bool {
	return slices.ContainsFunc(s.written, func(e writtenEntry) bool { return e.text == text })
}

func isNamed(r audit.Report, seq uint64) bool {
	inLoss := func(l client.AuditLoss) bool { return l.First <= seq && (seq <= l.Last || l.Last == 0) }
	return slices.ContainsFunc(r.Unproven, func(e audit.Range) bool { return e.First <= seq && seq <= e.Last }) ||
		slices.ContainsFunc(r.Unaccepted, inLoss) ||
		slices.ContainsFunc(r.Accepted, func(a client.AcceptedAuditLoss) bool { return inLoss(a.Loss) })
}

// checkQueries checks that a query for the hour of an entry reports a gap, if the files lack that entry as it was written.
// Queries trust what the backups have signed, so it leaves out an entry that was replaced before it was saved.
func (s *storedLogs) checkQueries() {
	s.Helper()
	gone := slices.DeleteFunc(s.reported(), func(e writtenEntry) bool {
		replaces := func(saved modelLine) bool { return saved.Seq == e.Seq && !s.wasWritten(saved.text) }
		return slices.Contains(s.content[s.export()], e.text) || slices.ContainsFunc(s.saved, replaces)
	})
	s.rand.Shuffle(len(gone), func(i, j int) { gone[i], gone[j] = gone[j], gone[i] })
	for _, e := range gone[:min(len(gone), 3)] {
		if !s.hasGap(audit.Span{From: e.at, To: e.at.Add(time.Second)}.WholeHours()) {
			s.fail("a query for the time of entry %d, %s, has no gap", e.Seq, e.at)
			return
		}
	}
}

// hasGap searches each folder, and joins the results as the node that is asked does.
func (s *storedLogs) hasGap(span audit.Span) bool {
	want, err := audit.Expect("n1", s.list)
	s.must(err)
	var times []audit.Span
	absent := slices.Clone(want.Anchors)
	for _, folder := range keepers {
		if folder != "" && len(s.paths[folder]) == 0 {
			continue
		}
		search := audit.Search{Query: audit.Query{Span: span, Principal: "web"}, Anchors: slices.Clone(want.Anchors), Expected: want}
		search.Files(s.Context(), s.fileSet(folder))
		if len(search.Gaps) > 0 {
			return true
		}
		for _, loss := range search.Lost {
			times = append(times, audit.Span{From: loss.From, To: loss.To})
		}
		absent = slices.DeleteFunc(absent, func(a audit.Anchor) bool { return !slices.Contains(search.Anchors, a) })
	}
	for _, a := range absent {
		var ended client.AuditChain
		for _, chain := range s.list.Chains {
			if !chain.IsOpen() && !a.At.Before(chain.Began) && !a.At.After(chain.Until) {
				ended = chain
			}
		}
		times = append(times, audit.Unread(ended, a)...)
	}
	return slices.ContainsFunc(times, func(when audit.Span) bool { return span.Overlaps(when.From, when.To) })
}
