package node_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
)

// recordChecks makes audited calls at both ports of the nodes, and looks for those that succeeded in the cluster's audit logs.
type recordChecks struct {
	*site
	ctx     context.Context
	callers sync.WaitGroup

	mu    sync.Mutex
	calls []auditedCall
}

// auditedCall is a call that has succeeded.
type auditedCall struct {
	machine      *siteMachine
	action       string
	began, ended time.Time
}

// loggedEntry is what the checks need of a line in an audit log.
type loggedEntry struct {
	Time            time.Time
	Seq             uint64
	Action, Outcome string
}

// heldLogs is what the cluster has of the logs of one name.
type heldLogs struct {
	entries []loggedEntry
	heads   []time.Time // when they were reported
	gaps    []time.Time // of the heads that `audit verify` misses, and of the last entries of logs that are lost or have no end
}

func startRecordChecks(s *site) *recordChecks {
	ctx, cancel := context.WithCancel(context.Background())
	c := &recordChecks{site: s, ctx: ctx}
	s.t.Cleanup(func() {
		cancel()
		c.callers.Wait()
	})
	for _, m := range s.machines {
		c.keepCalling(ctx, m, 3*time.Second)
	}
	return c
}

// callOften calls a machine so often that every step of its removal meets a call, until stop.
func (c *recordChecks) callOften(m *siteMachine) (stop func()) {
	ctx, stop := context.WithCancel(c.ctx)
	c.keepCalling(ctx, m, 100*time.Millisecond)
	return stop
}

// keepCalling calls both ports of a machine until ctx ends.
func (c *recordChecks) keepCalling(ctx context.Context, m *siteMachine, pause time.Duration) {
	c.callers.Go(func() { // ends with ctx
		for wait.For(ctx, pause) == nil {
			c.callBothPorts(m)
		}
	})
}

func (c *recordChecks) callBothPorts(m *siteMachine) {
	c.attempt(m, "export-audit", func(ctx context.Context) error {
		_, err := m.probe.Operator.AuditFiles(ctx, m.name)
		return err
	})
	c.attempt(m, "resolve", func(ctx context.Context) error {
		nobody := must[cloakroom.Pseudonym](c.t)(cloakroom.ParsePseudonym([]byte("00000000-0000-4000-8000-000000000000")))
		_, err := m.api.Resolve(ctx, []cloakroom.Pseudonym{nobody}, nameQuery)
		return err
	})
}

// attempt makes a call, and remembers it if it succeeds.
func (c *recordChecks) attempt(m *siteMachine, action string, call func(context.Context) error) {
	ctx, cancel := context.WithTimeout(c.ctx, 2*time.Second)
	defer cancel()
	began := time.Now().Truncate(time.Microsecond) // as in the log
	if call(ctx) != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, auditedCall{m, action, began, time.Now()})
}

// checkAfterFaults requires each call to be in a log, or in a gap that `audit verify` names. As SECURITY.md says, that
// command says nothing about a node that died before its first head.
func (c *recordChecks) checkAfterFaults() {
	c.check(func(call auditedCall, logs heldLogs) bool {
		return call.inRunOf(logs.gaps) || !call.inRunOf(logs.heads)
	})
}

// checkNothingIsLost requires each call to be in a log, unless an earlier check has excused it.
func (c *recordChecks) checkNothingIsLost() {
	c.check(func(auditedCall, heldLogs) bool { return false })
}

// check looks for the calls so far in the logs of a cluster that is well, and forgets those that it does not find.
func (c *recordChecks) check(excused func(auditedCall, heldLogs) bool) {
	c.mu.Lock()
	calls := c.calls
	c.calls = nil
	c.mu.Unlock()

	logs := c.readLogs()
	var found []auditedCall
	lost := map[string][]auditedCall{}
	for _, call := range calls {
		name := call.machine.name
		switch {
		case slices.ContainsFunc(logs[name].entries, call.matches):
			found = append(found, call)
		case !excused(call, logs[name]):
			lost[name] = append(lost[name], call)
		}
	}
	c.note("the logs have %d of %d calls", len(found), len(calls))
	for name, list := range lost {
		c.t.Errorf("%d calls at %s succeeded and are in no log, first %s at %s; audit verify names a gap: %v",
			len(list), name, list[0].action, list[0].began.Format("15:04:05.000"), list[0].inRunOf(logs[name].gaps))
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(found, c.calls...)
}

func (call auditedCall) matches(e loggedEntry) bool {
	during := !e.Time.Before(call.began) && !e.Time.After(call.ended)
	return during && e.Action == call.action && e.Outcome == "ok"
}

// inRunOf reports whether one of the times lies in the run of the node that answered the call.
func (call auditedCall) inRunOf(times []time.Time) bool {
	starts := append(slices.Clone(call.machine.starts), time.Now())
	next := slices.IndexFunc(starts, call.ended.Before)
	return slices.ContainsFunc(times, func(at time.Time) bool { return at.After(starts[next-1]) && at.Before(starts[next]) })
}

// readLogs does what `audit verify` does, and returns the logs by the names of their nodes.
func (c *recordChecks) readLogs() map[string]heldLogs {
	operator := c.where((*siteMachine).ready)[0].probe.Operator
	heads := must[client.AuditHeadList](c.t)(operator.AuditHeadList(c.t.Context()))
	folders := must[[]client.AuditLog](c.t)(operator.AuditLogs(c.t.Context()))
	all := map[string]heldLogs{}
	for _, m := range c.machines {
		var logs heldLogs
		expected := must[audit.Expected](c.t)(audit.Expect(m.name, heads))
		check := expected.NewCheck()
		for _, folder := range folders {
			if folder.Node == m.name {
				logs.entries = append(logs.entries, c.readFolder(check, folder)...)
			}
		}
		report := check.Compare(expected)
		logs.addVerdict(expected, report)
		if report.Edited() {
			c.t.Errorf("audit verify says that the log of %s was changed: %+v", m, report)
		}
		all[m.name] = logs
	}
	return all
}

// addVerdict notes the heads, and the gaps that a report names.
func (logs *heldLogs) addVerdict(expected audit.Expected, report audit.Report) {
	for _, anchor := range expected.Anchors {
		logs.heads = append(logs.heads, anchor.At)
		if slices.Contains(report.Absent, anchor.Head) {
			logs.gaps = append(logs.gaps, anchor.At)
		}
	}
	for _, loss := range report.Lost {
		logs.gaps = append(logs.gaps, loss.From)
	}
	for _, entry := range logs.entries {
		if slices.Contains(report.Unclosed, entry.Seq) {
			logs.gaps = append(logs.gaps, entry.Time)
		}
	}
}

// readFolder passes the files of a log to check, and returns their entries.
func (c *recordChecks) readFolder(check *audit.Check, folder client.AuditLog) (entries []loggedEntry) {
	c.must(folder.Err)
	check.Folder(folder.KeptBy != "")
	for _, file := range folder.Files {
		var text bytes.Buffer
		c.must(check.Read(io.TeeReader(file, &text)))
		for line := range bytes.Lines(text.Bytes()) {
			var entry loggedEntry
			if json.Unmarshal(line, &entry) == nil { // a copy can end within a line
				entries = append(entries, entry)
			}
		}
	}
	return entries
}
