package auditcmd

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/node/audit"
)

// history is a model of the logs and heads of all nodes that have had the name n1.
type history struct {
	*testing.T
	*rand.Rand
	dir   string
	now   time.Time
	logs  []*modelLog // the last is the running node's
	heads []client.AuditHead
	life  int
	steps []string
	lossy bool // a head was lost, or all that would prove a log

	confirmed bool // the cluster has level 7
	accepted  []client.AcceptedAuditLoss
}

type modelLog struct {
	folder  string
	entries []modelEntry
	outline client.AuditChain
}

type modelEntry struct {
	audit.Head
	file int
	text string // up to the number
	at   time.Time
}

func (e *modelEntry) link(before audit.Head) {
	e.Seq = before.Seq + 1
	e.Hash = sha256.Sum256(fmt.Appendf(before.Hash[:], `%s,"seq":%d`, e.text, e.Seq))
}

func (h *history) own() *modelLog { return h.logs[len(h.logs)-1] }

func (h *history) last() (e modelEntry) {
	if all := h.own().entries; len(all) > 0 {
		e = all[len(all)-1]
	}
	return e
}

func (h *history) tick() time.Time {
	h.now = h.now.Add(time.Duration(1+h.IntN(9)) * time.Second)
	return h.now
}

func (h *history) add(at time.Time, rotate bool, action, more string) {
	e := modelEntry{file: h.last().file, at: at, text: fmt.Sprintf(`{"v":2,"time":%q,"request":"","action":%q%s`, at.Format(time.RFC3339), action, more)}
	if rotate {
		e.file++
	}
	e.link(h.last().Head)
	h.own().entries = append(h.own().entries, e)
}

func (h *history) serve() {
	for range 2 + h.IntN(5) {
		h.add(h.tick(), h.IntN(5) == 0, "status", "")
	}
}

func (h *history) report() {
	head := client.AuditHead{Node: "n1", Life: fmt.Sprint(h.life), Seq: h.last().Seq, Hash: fmt.Sprintf("%x", h.last().Hash), At: h.tick()}
	h.heads = append(slices.DeleteFunc(h.heads, func(o client.AuditHead) bool { return o.Life == head.Life }), head)
	if outline := &h.own().outline; h.confirmed {
		if outline.Node == "" {
			*outline = client.AuditChain{Node: "n1", End: "open", Began: h.own().entries[0].at}
		}
		outline.Lives = append(outline.Lives, head.Life)
		outline.Seen = head.At
	}
}

func (h *history) list() client.AuditHeadList {
	list := client.AuditHeadList{Heads: h.heads, Accepted: h.accepted}
	for _, log := range h.logs {
		if log.outline.Node != "" {
			list.Chains = append(list.Chains, log.outline)
		}
	}
	return list
}

func (h *history) isHead(e modelEntry) bool {
	hash := fmt.Sprintf("%x", e.Hash)
	saved := slices.ContainsFunc(h.list().Chains, func(c client.AuditChain) bool { return c.SavedHash == hash })
	return saved || slices.ContainsFunc(h.heads, func(o client.AuditHead) bool { return o.Hash == hash })
}

// replace hands the log to one of two other nodes, and starts a new node.
func (h *history) replace() {
	h.own().outline.End = "lost"
	if h.own().outline.Copied {
		h.own().outline.End = "drained"
	}
	h.own().folder = fmt.Sprint("n", 2+h.IntN(2))
	h.logs = append(h.logs, &modelLog{})
	h.life++
}

func (h *history) step() {
	steps := []string{"restart", "restart", "crash", "trim", "trim", "trim", "trim", "drain", "drain", "restore", "restore", "lose head", "lose log"}
	step, log := steps[h.IntN(len(steps))], h.own()
	h.steps = append(h.steps, step)
	switch step {
	case "crash":
		h.serve()
		h.life++
	case "restart":
		h.life++
	case "trim":
		keep := h.last().file - h.IntN(2)
		log.entries = slices.DeleteFunc(log.entries, func(e modelEntry) bool { return e.file < keep })
		if len(h.steps)%2 == 0 { // otherwise it was logrotate
			log.outline.First = log.entries[0].Seq
		}
	case "drain":
		log.outline.Copied = true
		h.add(h.tick(), false, "audit-end", "")
		h.report()
		h.replace()
	case "lose log":
		log.entries, h.lossy = nil, true
		h.replace()
	default: // a restore, or the return of a dead node's saved log
		if step == "lose head" {
			log.entries, h.lossy = log.entries[:len(log.entries)-1], true
		} else if h.IntN(2) == 0 {
			h.serve()
		}
		log.outline.Saved = h.last().Seq
		log.outline.SavedHash = fmt.Sprintf("%x", h.last().Hash)
		log.outline.Seen = h.now
		h.add(h.last().at, true, "audit-lost", fmt.Sprintf(`,"since":%q,"value":%q`, h.last().at.Format(time.RFC3339), h.tick().Format(time.RFC3339)))
		h.replace()
	}
	h.serve()
	h.report()
}

// edit changes one entry up to the last head of a log. It spares a log's first entry, whose loss looks like trimming.
func (h *history) edit() string {
	log := h.logs[h.IntN(len(h.logs))]
	last := len(log.entries) - 1
	for last > 0 && !h.isHead(log.entries[last]) {
		last--
	}
	if last < 1 {
		return h.edit()
	}
	at, kind := 1+h.IntN(last), []string{"change", "rehash", "remove", "insert"}[h.IntN(4)]
	switch kind {
	case "remove":
		log.entries = slices.Delete(log.entries, at, at+1)
	case "insert":
		log.entries = slices.Insert(log.entries, at, log.entries[at])
	default:
		log.entries[at].text += `,"found":1`
		for i := at; kind == "rehash" && i < len(log.entries); i++ {
			log.entries[i].link(log.entries[i-1].Head)
		}
	}
	return fmt.Sprint(kind, " at ", at, " of ", last, " in log ", slices.Index(h.logs, log))
}

func (h *history) must(err error) {
	if h.Helper(); err != nil {
		h.Fatal(err)
	}
}

// verify checks the logs as an export, as files in any order, and as a cluster serves them.
func (h *history) verify() map[string]audit.Report {
	var export []byte
	var paths []string
	files, folders := map[string][]byte{}, map[string][]string{}
	for _, log := range h.logs {
		for i, e := range log.entries {
			if i == 0 || e.file != log.entries[i-1].file {
				paths = append(paths, filepath.Join(h.dir, fmt.Sprint(len(paths))))
				folders[log.folder] = append(folders[log.folder], paths[len(paths)-1])
			}
			path, line := paths[len(paths)-1], fmt.Appendf(nil, `%s,"seq":%d,"hash":"%x"}`+"\n", e.text, e.Seq, e.Hash)
			files[path], export = append(files[path], line...), append(export, line...)
		}
	}
	files[filepath.Join(h.dir, "export")] = export
	for path, text := range files {
		_ = os.Remove(path) // truncating a file is slow
		h.must(os.WriteFile(path, text, 0o600))
	}
	var logs []client.AuditLog
	for _, folder := range []string{"n2", "n3", ""} {
		log := client.AuditLog{KeptBy: folder}
		for _, path := range audit.InOrder(folders[folder]) {
			log.Files = append(log.Files, bytes.NewReader(files[path]))
		}
		logs = append(logs, log)
	}
	h.Shuffle(len(paths), func(i, j int) { paths[i], paths[j] = paths[j], paths[i] })
	cluster, err := checkLogs("n1", logs, h.list())
	h.must(err)
	reports := map[string]audit.Report{"cluster": cluster}
	for form, paths := range map[string][]string{"files": paths, "export": {filepath.Join(h.dir, "export")}} {
		reports[form], err = verifyLog(new(cli.Env), paths, "n1", h.list())
		h.must(err)
	}
	return reports
}

func TestVerifyReportsEditsOnlyForEditedLogsInRandomHistories(t *testing.T) {
	orders, dir := uint64(500), t.TempDir()
	if testing.Short() {
		orders = 20
	}
	for seed := range orders {
		h := &history{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), dir: dir, now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), logs: []*modelLog{{}}}
		h.serve()
		h.report()
		for range 1 + h.IntN(10) {
			h.step()
		}
		before := h.verify()
		for form, r := range before {
			if err := verdict(r); errors.Is(err, errChanged) || len(r.Changed) > 0 || err != nil && !h.lossy {
				t.Errorf("seed %d, %s, %q: false accusation: %v", seed, form, h.steps, err)
			} else if err == nil && slices.Contains(h.steps, "lose head") {
				t.Errorf("seed %d, %s, %q: passes with a lost head", seed, form, h.steps)
			}
		}
		edit := h.edit()
		for form, r := range h.verify() {
			if was := before[form]; verdict(r) == nil || len(r.Faults) <= len(was.Faults) && len(r.Absent) <= len(was.Absent) && !errors.Is(verdict(r), errChanged) {
				t.Errorf("seed %d, %s, %q: missed edit: %s", seed, form, h.steps, edit)
			}
		}
	}
}

func TestALogThatReturnsLateDoesNotTakeTheNextNodesHeads(t *testing.T) {
	h := &history{T: t, Rand: rand.New(rand.NewPCG(0, 0)), dir: t.TempDir(), now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), logs: []*modelLog{{}}}
	h.serve()
	h.report()
	h.add(h.last().at, true, "audit-lost", `,"since":"2026-03-01T00:00:00Z","value":"2026-03-02T00:00:00Z"`)
	h.replace()
	for range 3 {
		h.now = h.now.Add(time.Hour)
		h.add(h.now, true, "status", "")
		h.report()
		h.life++
	}
	h.own().entries = h.own().entries[1:]
	for form, r := range h.verify() {
		if err := verdict(r); err != nil {
			t.Errorf("%s: %v", form, err)
		}
	}
}
