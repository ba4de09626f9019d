package auditcmd

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom/node/audit"
)

// twentyEntries returns a running log in files of five entries. The entries 3 and 20 are heads of two processes.
func twentyEntries(t *testing.T) *clusterModel {
	m := newClusterModel(t, 0)
	for _, entries := range []int{3, 17} {
		m.start()
		for range entries {
			m.write("status")
		}
		m.report()
	}
	m.stop()
	m.folders[""] = []*modelFile{{}, {}, {}, {}}
	for i, e := range m.written {
		m.folders[""][i/5].lines = append(m.folders[""][i/5].lines, e.text)
	}
	return m
}

func printed(r audit.Report) string {
	var out strings.Builder
	printAuditReportText(&out, r)
	return out.String()
}

// An edit before a broken line was accepted as the loss of one entry.
func TestAnAcceptedLossIncludesUnprovenEntriesButExcusesNoLaterEdit(t *testing.T) {
	m := twentyEntries(t)
	places := placesOf(m.folders[""])
	rewrite(places[4].entry().Head, places[5:16], otherOutcome)
	remove(places[16:17], "{")
	logs := m.store(t.TempDir())
	wantParts(t, printed(logs.verifyCluster()), "lost or not proven: entries 4 to 18\n", "19 entries, 5 of them proven")

	logs.acceptProposedLosses()
	wantParts(t, printed(logs.verifyCluster()), "lost: entries 4 to 18;", "not proven: entries 4 to 18 (at line 4 of ", "passed, apart from")
	edited := m.written[5].at
	if !logs.hasGap(audit.Span{From: edited, To: edited.Add(time.Second)}) {
		t.Error("a query for the time of the edit has no gap")
	}
	if logs.hasGap(audit.Span{To: m.written[1].at}) {
		t.Error("a query for the time of proven entries has a gap")
	}

	asOf090 := &m.list.Accepted[0].Loss
	asOf090.First, asOf090.Last = 17, 17
	wantParts(t, printed(logs.verifyCluster()), "lost: entries 17 to 17;", "not proven: entries 4 to 18 ", "passed, apart from")

	rewrite(places[4].entry().Head, places[5:16], shiftedBy(time.Second))
	if verdict(m.store(t.TempDir()).verifyCluster()) == nil {
		t.Error("the accepted loss excuses a later change")
	}
}

func (m *clusterModel) confirmTrim(first int) {
	outline := m.openOutline()
	outline.First = uint64(first)
	outline.FirstHash = fmt.Sprintf("%x", m.written[first-1].Hash)
	m.folders[""] = m.folders[""][first/5:]
}

func TestVerifyDistinguishesADeletedFileFromAConfirmedTrim(t *testing.T) {
	m := twentyEntries(t)
	m.confirmTrim(6)
	honest := printed(m.store(t.TempDir()).verifyCluster())
	wantParts(t, honest, "trimmed: entries 1 to 5 ", "not proven: entry 6 ", "\npassed: ")
	if strings.Contains(honest, "somebody") {
		t.Errorf("an honest log is suspected:\n%s", honest)
	}

	m.folders[""] = m.folders[""][1:]
	r := m.store(t.TempDir()).verifyCluster()
	wantParts(t, printed(r), "trimmed: entries 1 to 5 ", "not confirmed: entries 6 to 10 ", "somebody has deleted", "passed, apart from")
	wantParts(t, fmt.Sprint(reportJSON(r).Unproven), "{1 5 trimmed ", "{6 10 unconfirmed-trim ")
}

// With new hashes up to a missing file, this passed for a loss.
func TestAnotherHashOfTheFirstKeptEntryIsAnEdit(t *testing.T) {
	m := twentyEntries(t)
	m.confirmTrim(6)
	rewrite(m.written[4].Head, placesOf(m.folders[""][:1]), otherOutcome)
	m.folders[""][1].lines = nil
	if err := verdict(m.store(t.TempDir()).verifyCluster()); !errors.Is(err, errChanged) {
		t.Errorf("got %v, want an edit", err)
	}
}

// A node has run without its files, which then came back. Their trim excused the log that it had written meanwhile.
func TestATrimDoesNotExcuseALaterLogWithLowerNumbers(t *testing.T) {
	m := twentyEntries(t)
	m.confirmTrim(11)
	aside := m.folders[""]
	for _, files := range [][]*modelFile{nil, aside} {
		m.folders[""] = files
		m.start()
		m.write("status")
		m.write("status")
		m.report()
	}
	m.stop()
	logs := m.store(t.TempDir())
	r := logs.verifyCluster()
	wantParts(t, printed(r), "lost or not proven: entries 1 to 2\n")
	if verdict(r) == nil || strings.Contains(printed(r), "the files lack them") {
		t.Errorf("want only that loss:\n%s", printed(r))
	}
	if !logs.acceptProposedLosses() {
		t.Error("the loss cannot be accepted")
	}
}
