package node_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

func (y *year) same(what string, got, want any) {
	y.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		y.t.Errorf("%s: got %.300s, want %.300s", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}

// checkMonth compares the cluster with the model.
func (y *year) checkMonth() {
	<-time.After(11 * time.Second) // for leases, the search index and the audit heads
	y.checkValues()
	y.checkSearches()
	y.checkReports()
	y.checkReceipts()
	await(y.t, "no file is trimmed during the check", y.checkAuditLogs)
	for _, h := range y.list() {
		y.checkAuditIndex(h)
		y.same("only the newest key is left", hasOnlyEpoch(h.node, 1+y.rotations), true)
		y.same("the certificate is valid for a month", leaf(y.t, h.node).NotAfter.Sub(y.wall.now()) > 29*dates.Day, true)
		if gaps := h.node.Arena().Reclaimable(); gaps > 0 {
			y.t.Errorf("%s has not freed %d bytes of record memory", h.cfg.Name, gaps)
		}
	}
}

func (y *year) checkValues() {
	var ids []cloakroom.Pseudonym
	for _, c := range y.customers {
		ids = append(ids, c.id)
	}
	for _, purpose := range []string{"support", "newsletter"} {
		got := must[*client.Resolved](y.t)(y.as(allToken).Resolve(y.t.Context(), ids, client.Query{Fields: y.fields, Purpose: purpose}))
		y.same("unavailable people", len(got.Unavailable), 0)
		for _, c := range y.customers {
			fields, found := got.Subjects[c.id]
			y.same("shown for "+purpose, found, y.visible(c) && (purpose == "support" || !c.objected))
			for _, name := range y.fields {
				want := c.values[name]
				if !found || name == "phone" && y.passed(c.phoneEnds) {
					want = ""
				}
				y.same(name, fields[name].Text(), want)
			}
		}
	}
}

func (y *year) checkSearches() {
	for _, surname := range surnames {
		var want []string
		for _, c := range y.those(func(c *customer) bool { return y.visible(c) && strings.HasSuffix(c.values["display_name"], surname) }) {
			want = append(want, c.id.String())
		}
		slices.Sort(want)
		y.same("people called "+surname, y.anyNode().searchAll(contains(surname)+`,"purpose":"support","limit":100`), want)
	}
	for range 20 {
		c := y.customers[y.random.IntN(len(y.customers))]
		id, _, err := y.as(y.appToken).FindOne(y.t.Context(), client.Search{Field: "email", Equals: c.values["email"], Purpose: "support"})
		y.must(err)
		y.same("found by address", id == c.id, y.visible(c))
		if c.login.Issuer != "" && !c.objected {
			found, err := y.as(y.appToken).LookUp(y.t.Context(), c.login, "")
			y.same("found by login", err == nil && found.ID == c.id, y.visible(c))
		}
	}
}

// checkReports asks who has read some of this month's customers. Only a node that is off and a restore in that month excuse a gap.
func (y *year) checkReports() {
	from := y.wall.now().Add(-30*dates.Day + 2*time.Hour)
	read := y.those(func(c *customer) bool { return len(c.reads) > 0 })
	for _, c := range read[:6] {
		got := must[client.Readers](y.t)(y.operator().AuditReaders(y.t.Context(), client.ReadersQuery{Subject: c.id.String(), From: from}))
		y.same(fmt.Sprint("complete, with the gaps ", got.Gaps), got.Complete, y.off == "" && y.restored.Before(from))
		if y.off != "" && y.day == 30 {
			continue // that node has some of the reads
		}
		var reads []string
		for _, r := range got.Reads {
			if r.Principal == y.staff {
				reads = append(reads, r.First.UTC().Format(time.DateOnly)+" "+r.Actor)
			}
		}
		y.same("the readers", slices.Compact(slices.Sorted(slices.Values(reads))), slices.Compact(slices.Sorted(slices.Values(c.reads))))
		report := must[client.Report](y.t)(y.as(allToken).Report(y.t.Context(), c.id, ""))
		y.same("the report names the employees", seenBy(report, y.staff), true)
		if c.eraseAt == 0 {
			y.same("the report", []any{report.Fields["email"].Text(), report.Fields["fax"].Text(), len(report.Flags.Objections) > 0, report.Flags.Hold},
				[]any{c.values["email"], c.values["fax"], c.objected, c.held})
		}
	}
	for _, c := range read {
		c.reads = nil
	}
}

// dayOf returns the number of the day on which the wall clock showed that time.
func dayOf(at time.Time) int { return int(at.Sub(bubbleStart) / dates.Day) }

// erasureDeadline returns the last day for an erasure that is due on the given day.
//
// One sweep sees that the erasure is due, and the next one erases. A node that starts meanwhile may become the
// leader, and needs two sweeps of its own. One more is lost if the leadership moves between two nodes' sweeps.
func (y *year) erasureDeadline(due int) int {
	const sweepDays = 2 // ten seconds of Go's timers
	const lagDays = 1   // a sweep may come before the shard's time has followed the night's jump
	deadline := due + lagDays + 2*sweepDays
	for _, start := range y.starts {
		if start <= deadline {
			deadline = max(deadline, start+3*sweepDays)
		}
	}
	return deadline
}

// checkReceipts checks the pending erasures, and some completed ones of any age.
func (y *year) checkReceipts() {
	ctx := y.t.Context()
	published := must[json.RawMessage](y.t)(y.as(allToken).Keys(ctx))
	keys := must[client.ReceiptKeys](y.t)(client.ParseReceiptKeys(published))
	for _, s := range must[[]client.ErasureStatus](y.t)(y.as(allToken).PendingErasures(ctx)) {
		if due := dayOf(s.EraseAt); y.erasureDeadline(due) < y.day {
			y.t.Errorf("an erasure that was due on day %d is still pending", due)
		}
	}
	erased := y.those(func(c *customer) bool { return c.eraseAt != 0 && y.erasureDeadline(c.eraseAt) < y.day })
	for range min(len(erased), 12) {
		c := erased[y.random.IntN(len(erased))]
		status := must[client.ErasureStatus](y.t)(y.as(allToken).ErasureStatus(ctx, c.id, ""))
		receipt := must[client.Receipt](y.t)(keys.Verify(status.Receipt))
		y.same("the receipt", receipt.ID, c.id)
		deadline := y.erasureDeadline(c.eraseAt)
		if day := dayOf(receipt.Erased); day < c.eraseAt || day > deadline {
			y.t.Errorf("somebody was erased on day %d, want day %d to %d", day, c.eraseAt, deadline)
		}
		if y.off != "" || c.eraseAt+25 > y.day {
			continue
		}
		files := must[client.Receipt](y.t)(keys.Verify(y.awaitFilesReceipt(c.id)))
		y.same("the receipt about files", files.ID, c.id)
	}
}

// awaitFilesReceipt waits for the receipt, because a new node counts as missing until it has first rewritten its files.
func (y *year) awaitFilesReceipt(id cloakroom.Pseudonym) json.RawMessage {
	deadline := time.Now().Add(3 * time.Minute)
	for {
		receipt, missing, err := y.as(allToken).FilesReceipt(y.t.Context(), id)
		y.must(err)
		if receipt != nil {
			return receipt
		}
		if time.Now().After(deadline) {
			y.t.Fatalf("the receipt about files still waits for %d nodes", missing)
		}
		<-time.After(5 * time.Second)
	}
}

// checkAuditIndex checks what docs/govern/audit-disk.md states: the index of a file goes with that file, and takes at most
// half its size.
func (y *year) checkAuditIndex(h *testNode) {
	const indexEvery = 30 * time.Second // as in package audittrail
	deadline := time.Now().Add(2 * indexEvery)
	for {
		index, logs := y.measureAuditIndex(h)
		if index.files > 0 {
			y.indexed = true
		}
		if index.files <= logs.files && index.bytes <= logs.bytes/2 {
			return
		}
		if time.Now().After(deadline) {
			y.t.Fatalf("%s has an audit index of %+v for logs of %+v", h.cfg.Name, index, logs)
		}
		<-time.After(time.Second)
	}
}

type diskUsage struct{ files, bytes int64 }

// measureAuditIndex returns the size of a node's audit index, and that of the log files that are large enough for one.
func (y *year) measureAuditIndex(h *testNode) (index, logs diskUsage) {
	const smallestIndexed = 256 << 10 // as in package audit
	for path, size := range y.fileSizes(h) {
		kind := fileKind(path)
		if kind == audit.IndexFolder {
			index.files++
			index.bytes += size
		} else if kind != "other" && kind != audit.StandbyFolder && size >= smallestIndexed {
			logs.files++
			logs.bytes += size
		}
	}
	return index, logs
}

// fileSizes returns the size of each file of a node, by its path.
func (y *year) fileSizes(h *testNode) map[string]int64 {
	sizes := map[string]int64{}
	y.must(filepath.WalkDir(h.cfg.Folder, func(path string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if errors.Is(err, fs.ErrNotExist) { // the node has just deleted it
			return nil
		}
		if err == nil && !info.IsDir() {
			sizes[path] = info.Size()
		}
		return err
	}))
	return sizes
}

var auditFileKinds = regexp.MustCompile(`audit(-index|-removed|-standby|\.log)`)

func fileKind(path string) string { return cmp.Or(auditFileKinds.FindString(path), "other") }

// checkAuditLogs takes the steps of `cloakroom audit verify`.
func (y *year) checkAuditLogs() bool {
	heads := must[client.AuditHeadList](y.t)(y.operator().AuditHeadList(y.t.Context()))
	names := map[string]bool{}
	for _, h := range heads.Heads {
		names[h.Node] = true
	}
	logs := must[[]client.AuditLog](y.t)(y.operator().AuditLogs(y.t.Context()))
	for name := range names {
		want := must[audit.Expected](y.t)(audit.Expect(name, heads))
		check := want.NewCheck()
		for _, log := range logs {
			if log.Node == name && name != y.off {
				y.must(log.Err)
				check.Folder(log.KeptBy != "")
				for _, file := range log.Files {
					err := check.Read(file)
					if errors.Is(err, cloakroom.ErrConflict) {
						return false
					}
					y.must(err)
				}
			}
		}
		r := check.Compare(want)
		if r.Has(audit.FaultDeleted) { // a node reports a trim after it has deleted the file, so the command loads the heads again
			y.t.Logf("the audit log of %s lacks its start: %v", name, r.Faults)
			return false
		}
		if len(r.Faults)+len(r.Changed) > 0 || (len(r.Absent) > 0 && y.off == "") {
			y.t.Errorf("the audit log of %s: %+v", name, r)
		}
	}
	return true
}

// yearSizes has what could grow. The sizes of nodes are sums over all three.
type yearSizes map[string]int

func (y *year) measure() yearSizes {
	s := yearSizes{
		"directory snapshot": len(takeBackup(y.t, y.node, sysapi.BackupOrder{DirectoryOnly: true}).data),
		"backup":             len(takeBackup(y.t, y.node, sysapi.BackupOrder{}).data),
	}
	for _, h := range y.list() {
		c := h.clusterHealth()
		s["ledger"], s["people"] = c.Ledger, c.Subjects
		s["records"] += h.node.Records()
		s["record memory"] += int(c.Arena.Mapped)
		for path, size := range y.fileSizes(h) {
			kind := fileKind(path)
			s[kind+" files"]++
			s[kind+" bytes"] += int(size)
		}
	}
	for _, c := range y.those(y.visible) {
		s["values"] += len(c.values["note"]) + len(c.values["city"])
	}
	var memory runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&memory)
	s["heap"], s["goroutines"] = int(memory.HeapAlloc), runtime.NumGoroutine()
	y.t.Logf("day %d: %v", y.day, s)
	return s
}

// checkGrowth allows only the growth that docs/start/limits.md states, and some slack for the day's state.
func (y *year) checkGrowth(before, after yearSizes) {
	const nodes, logFiles = 3, 3 * (yearAuditKeep + 2)
	erased, longer := after["ledger"]-before["ledger"], after["values"]-before["values"]
	directory := 52*erased + 6*600 + 4<<10 // the employees have had six more principals
	for what, allowed := range map[string]int{
		"people":              30,
		"records":             nodes * (erased + 250),
		"record memory":       nodes * (64*erased + longer + 256<<10),
		"heap":                before["heap"] / 10, // the model, and ring buffers that are not full yet
		"goroutines":          15,
		"directory snapshot":  directory,
		"backup":              directory + 34*erased + longer + 40<<10,
		"other files":         12,
		"other bytes":         10 << 20, // each of the nine Raft logs may have begun its next file
		"audit-removed bytes": 0,
		"audit.log files":     logFiles - before["audit.log files"],
		"audit.log bytes":     logFiles*64<<10 - before["audit.log bytes"],
		"audit-index files":   2,
		"audit-standby files": logFiles + before["audit-removed files"] - before["audit-standby files"],
		"audit-standby bytes": logFiles*64<<10 + before["audit-removed bytes"] - before["audit-standby bytes"],
	} {
		if after[what]-before[what] > allowed {
			y.t.Errorf("%s: %d in the sixth month, and %d in the twelfth; want at most %d more", what, before[what], after[what], allowed)
		}
	}
}
