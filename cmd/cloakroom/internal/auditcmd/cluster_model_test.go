package auditcmd

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/node/audit"
)

// clusterModel has the audit files of all nodes that have had the name n1, what the directory knows of them, and what
// was really written. The product's own writer makes the entries.
type clusterModel struct {
	*testing.T
	rand    *rand.Rand
	now     time.Time
	folders map[string][]*modelFile // by the node that keeps them; "" is the running node's own log
	list    client.AuditHeadList
	written []writtenEntry
	saved   []modelLine // as the backups got them
	steps   []string

	log     *audit.Log
	machine int
	life    int
	oldest  modelLine // as the running process has found it
	kept    modelLine
}

type modelFile struct{ lines []string }

type writtenEntry struct {
	modelLine
	machine, life int
}

// modelLine is a parsed line. It is the zero value for a line that is no entry.
type modelLine struct {
	audit.Head
	text  string
	front string // up to the number
	at    time.Time
}

func parseLine(text string) modelLine {
	front, rest, whole := strings.Cut(text, `,"seq":`)
	if !whole {
		return modelLine{}
	}
	seq, hash, _ := strings.Cut(rest, `,"hash":"`)
	at, _, _ := strings.Cut(strings.TrimPrefix(front, `{"v":2,"time":"`), `"`)
	l := modelLine{text: text, front: front}
	l.at, _ = time.Parse(time.RFC3339, at)
	l.Seq, _ = strconv.ParseUint(seq, 10, 64)
	hex.Decode(l.Hash[:], []byte(hash[:64]))
	return l
}

func formatLine(front string, head audit.Head) string {
	return fmt.Sprintf(`%s,"seq":%d,"hash":"%x"}`, front, head.Seq, head.Hash)
}

// lineAfter returns a line that continues a hash chain.
func lineAfter(before audit.Head, front string) string {
	next := audit.Head{Seq: before.Seq + 1}
	next.Hash = sha256.Sum256(fmt.Appendf(before.Hash[:], `%s,"seq":%d`, front, next.Seq))
	return formatLine(front, next)
}

// closingLine returns a line audit-lost or audit-end.
func closingLine(before modelLine, action string, until time.Time) string {
	return lineAfter(before.Head, fmt.Sprintf(`{"v":2,"time":%q,"request":"","action":%q,"since":%q,"value":%q`,
		before.at.Format(time.RFC3339Nano), action, before.at.Format(time.RFC3339), until.Format(time.RFC3339)))
}

func entriesOf(files ...*modelFile) (entries []modelLine) {
	for _, f := range files {
		for _, text := range f.lines {
			if l := parseLine(text); l.Seq > 0 {
				entries = append(entries, l)
			}
		}
	}
	return entries
}

func lastOf(files []*modelFile) modelLine {
	entries := append([]modelLine{{}}, entriesOf(files...)...)
	return entries[len(entries)-1]
}

func newClusterModel(t *testing.T, seed uint64) *clusterModel {
	m := &clusterModel{T: t, rand: rand.New(rand.NewPCG(seed, 117)), folders: map[string][]*modelFile{}}
	// In a bubble, the clock stands still, and some histories have entries on both sides of the 30 days.
	m.now = time.Now().UTC().Truncate(time.Hour).Add(-month - []time.Duration{month, 12 * time.Hour, -month / 2}[seed%3])
	m.start()
	return m
}

const month = 30 * 24 * time.Hour

// modelDisk is the [audit.File] of the running node.
type modelDisk struct{ *clusterModel }

func (modelDisk) Sync() error  { return nil }
func (modelDisk) Close() error { return nil }

func (d modelDisk) Write(lines []byte) (int, error) {
	if len(d.folders[""]) == 0 || d.rand.IntN(4) == 0 {
		d.folders[""] = append(d.folders[""], &modelFile{})
	}
	live := d.folders[""][len(d.folders[""])-1]
	text := strings.TrimSuffix(string(lines), "\n")
	live.lines = append(live.lines, text)
	d.written = append(d.written, writtenEntry{parseLine(text), d.machine, d.life})
	return len(lines), nil
}

// tick lets so much time pass that a query for one hour skips files.
func (m *clusterModel) tick() { m.now = m.now.Add(time.Duration(5+m.rand.IntN(90)) * time.Minute) }

// start starts a process on the files of the running node.
func (m *clusterModel) start() {
	m.stop()
	m.tick()
	m.life++
	m.kept = modelLine{}
	m.oldest = modelLine{Head: audit.Head{Seq: 1}, at: m.now}
	if entries := entriesOf(m.folders[""]...); len(entries) > 0 {
		m.oldest = entries[0]
	}
	if m.oldest.at.After(m.now) {
		m.oldest.at = m.now
	}
	log, err := audit.New(audit.Config{
		File: modelDisk{m}, After: lastOf(m.folders[""]).Head, Sync: audit.SyncEach, Now: func() time.Time { return m.now },
	})
	if err != nil {
		m.Fatal(err)
	}
	m.log = log
}

func (m *clusterModel) stop() {
	if m.log != nil {
		m.log.Close()
	}
}

func (m *clusterModel) write(action string) {
	m.tick()
	if err := m.log.Write(m.Context(), &audit.Entry{Action: action, Outcome: "ok"}); err != nil {
		m.Fatal(err)
	}
}

func (m *clusterModel) serve() {
	for range 2 + m.rand.IntN(5) {
		m.write("status")
	}
}

// openOutline returns the outline of the running node, and begins one if there is none.
func (m *clusterModel) openOutline() *client.AuditChain {
	if n := len(m.list.Chains); n == 0 || !m.list.Chains[n-1].IsOpen() {
		m.list.Chains = append(m.list.Chains, client.AuditChain{Node: "n1", End: "open", First: 1})
	}
	return &m.list.Chains[len(m.list.Chains)-1]
}

// report stores the head, and changes the outlines as the directory does.
func (m *clusterModel) report() {
	head, _ := m.log.Head()
	if head.Seq == 0 {
		return
	}
	m.now = m.now.Add(5 * time.Second)
	life := strconv.Itoa(m.life)
	outline := m.openOutline()
	if n := len(m.list.Heads); n > 0 && slices.Contains(outline.Lives, m.list.Heads[n-1].Life) {
		previous := m.list.Heads[n-1]
		if previous.Life == life {
			m.list.Heads = m.list.Heads[:n-1]
			outline.Lives = outline.Lives[:len(outline.Lives)-1]
		} else if m.oldest.at.After(previous.At) && m.oldest.Seq <= previous.Seq {
			outline.End = "lost"
			outline.Until = m.oldest.at
			outline = m.openOutline()
		}
	}
	if outline.Began.IsZero() {
		outline.Began = m.oldest.at
		outline.FromStart = m.oldest.Seq == 1
	}
	if m.kept.Seq > outline.First && m.kept.Seq <= head.Seq {
		outline.First = m.kept.Seq
		outline.FirstHash = hex.EncodeToString(m.kept.Hash[:])
	}
	outline.Seen = m.now
	outline.Lives = append(outline.Lives, life)
	m.list.Heads = append(m.list.Heads, client.AuditHead{Node: "n1", Life: life, Seq: head.Seq, Hash: hex.EncodeToString(head.Hash[:]), At: m.now})
}

// trim deletes the oldest files, and reports whether any entry is left.
func (m *clusterModel) trim() bool {
	own := m.folders[""]
	kept := own[max(0, len(own)-1-m.rand.IntN(3)):]
	if len(entriesOf(kept...)) == 0 {
		return false
	}
	m.folders[""] = kept
	return true
}

// replace ends the running node's outline, gives these of its files to another node, and starts a
// node with an empty disk.
func (m *clusterModel) replace(end string, files []*modelFile) {
	outline := m.openOutline()
	outline.End = end
	outline.Until = m.now.Add(time.Minute)
	keeper := fmt.Sprint("n", 2+m.rand.IntN(2))
	m.folders[keeper] = append(m.folders[keeper], files...)
	m.folders[""] = nil
	m.machine++
	m.start()
}

// restore replaces the running node, whose last entries the backups may lack.
func (m *clusterModel) restore(unsaved int) {
	saved := m.folders[""]
	for _, f := range slices.Backward(saved) {
		n := min(unsaved, len(f.lines))
		f.lines = f.lines[:len(f.lines)-n]
		unsaved -= n
	}
	m.saved = append(m.saved, entriesOf(saved...)...)
	last := lastOf(saved)
	if last.Seq > 0 {
		outline := m.openOutline()
		outline.Saved = last.Seq
		outline.SavedHash = hex.EncodeToString(last.Hash[:])
		if last.at.After(outline.Seen) && last.at.Before(m.now) {
			outline.Seen = last.at
		}
		saved = append(saved, &modelFile{[]string{closingLine(last, "audit-lost", m.now.Add(time.Minute))}})
	}
	m.replace("lost", saved)
}

var honestSteps = []string{"restart", "restart", "crash", "idle restart", "audit.keep", "audit.keep", "logrotate", "drain", "restore", "lose end", "lose log"}

// step serves requests, and ends with something that happens to an honest cluster. It calls between just before that.
func (m *clusterModel) step(between func()) {
	step := honestSteps[m.rand.IntN(len(honestSteps))]
	m.serve()
	m.report()
	if step == "crash" || step == "restore" {
		m.serve()
	}
	between()
	m.steps = append(m.steps, step)
	switch step {
	case "restart", "crash":
		m.start()
	case "idle restart":
		m.start()
		m.report()
		m.start()
	case "logrotate":
		m.trim()
	case "audit.keep":
		if m.trim() {
			m.kept = entriesOf(m.folders[""]...)[0]
			m.report()
		}
	case "drain":
		m.openOutline().Copied = true
		m.write(audit.ActionEnd)
		m.report()
		m.replace("drained", m.folders[""])
	case "restore":
		m.restore(0)
	case "lose end":
		m.restore(1 + m.rand.IntN(2))
	case "lose log":
		m.replace("lost", nil)
	}
}

// reported returns the entries that the cluster knows to exist.
func (m *clusterModel) reported() (entries []writtenEntry) {
	for _, e := range m.written {
		covers := func(h client.AuditHead) bool { return h.Life == strconv.Itoa(e.life) && e.Seq <= h.Seq }
		if slices.ContainsFunc(m.list.Heads, covers) {
			entries = append(entries, e)
		}
	}
	return entries
}
