package auditcmd

import (
	"strings"
	"testing"
	"time"
)

func TestVerifyCountsAndProvesEachEntryOnce(t *testing.T) {
	for name, test := range map[string]struct{ n2, n3, own [2]int }{
		"a copy adjoins":           {n2: [2]int{1, 9}, own: [2]int{10, 20}},
		"only the head is left":    {n2: [2]int{1, 19}, own: [2]int{20, 20}},
		"two copies in a row":      {n2: [2]int{1, 4}, n3: [2]int{5, 9}, own: [2]int{10, 20}},
		"two equal copies":         {n2: [2]int{1, 9}, n3: [2]int{1, 9}, own: [2]int{10, 20}},
		"the files were put back":  {n2: [2]int{1, 9}, own: [2]int{1, 20}},
		"a copy of the middle":     {n2: [2]int{5, 7}, own: [2]int{1, 20}},
		"three times the same log": {n2: [2]int{1, 20}, n3: [2]int{1, 20}, own: [2]int{1, 20}},
	} {
		m := entriesSince(t, time.Now().UTC().Add(-48*time.Hour))
		for folder, entries := range map[string][2]int{"n2": test.n2, "n3": test.n3, "": test.own} {
			m.folders[folder] = m.filesOf(entries[0], entries[1])
		}
		const want = "20 entries, 20 of them proven, 0 not\npassed: all entries are as they were written\n"
		if got := printed(m.store(t.TempDir()).verifyCluster()); got != want {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestAChangedCopyIsNeitherProvenNorTakenForTheOriginal(t *testing.T) {
	for _, firstOwn := range []int{1, 10} {
		m := entriesSince(t, time.Now().UTC().Add(-48*time.Hour))
		m.folders[""] = m.filesOf(firstOwn, 20)
		m.folders["n2"] = m.filesOf(5, 9)
		lines := m.folders["n2"][0].lines
		lines[0] = strings.Replace(lines[0], `"ok"`, `"no"`, 1)
		got := printed(m.store(t.TempDir()).verifyCluster())
		if !strings.Contains(got, "not proven: entry 5 ") {
			t.Errorf("from %d: got %s", firstOwn, got)
		}
	}
}

func TestTwoCopiesOfALostLogAreOneLog(t *testing.T) {
	m := entriesSince(t, time.Now().UTC().Add(-96*time.Hour))
	m.restore(0)
	m.serve()
	m.report()
	m.stop()
	once := m.store(t.TempDir()).verifyCluster()
	kept := append(m.folders["n2"], m.folders["n3"]...)
	m.folders["n2"] = kept
	m.folders["n3"] = kept
	twice := m.store(t.TempDir()).verifyCluster()
	if twice.Entries != once.Entries || twice.Proven != once.Proven || twice.Begun != once.Begun {
		t.Errorf("got %s, want %s", printed(twice), printed(once))
	}
	if got := printed(once); strings.Contains(got, "once the node reports") {
		t.Errorf("a removed node reports nothing: %s", got)
	}
}

func TestOnlyTheEntriesOfARunningNodeWaitForAHead(t *testing.T) {
	m := newClusterModel(t, 2)
	m.serve()
	m.report()
	m.serve()
	m.stop()
	if got := printed(m.store(t.TempDir()).verifyCluster()); !strings.Contains(got, "once the node reports") {
		t.Errorf("got %s", got)
	}
}

func TestTheAdviceOnALossBeginsWithABackup(t *testing.T) {
	if got := adviceOnLoss("n1", false); !strings.HasPrefix(got, "run `cloakroom backup save") {
		t.Errorf("got %s", got)
	}
}
