package backupstore

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
)

// markerHistory models the machines that have had the name n1, and a folder in which somebody forges markers.
type markerHistory struct {
	*rand.Rand
	now         time.Time
	folder      AuditLogs
	hasOutlines bool
	outline     sysapi.AuditChain
	all         []*modelFile
	running     []*modelFile // the files that n1 has
}

// modelFile is the truth about a file.
type modelFile struct {
	sysapi.AuditFile
	lost      bool      // an earlier machine wrote it
	gone      time.Time // since when no node has it
	backdated bool      // a forged marker says when it was first missed
}

func (h *markerHistory) beginFile(first uint64) {
	f := &modelFile{}
	f.AuditFile = sysapi.AuditFile{Node: "n1", Handle: fmt.Sprint(len(h.all)), First: first, Start: h.now, Size: 1}
	h.all = append(h.all, f)
	h.running = append(h.running, f)
	h.folder.files[keyOf("n1", f.Handle)] = []backup.Piece{{Node: "n1", File: f.Handle, Start: h.now.Unix(), To: 1}}
}

func (h *markerHistory) replaceMachine() {
	for _, f := range h.all {
		f.lost = true
		f.gone = h.now
	}
	h.running = nil
	h.now = h.now.Add(time.Second) // no machine is replaced sooner
	h.outline = sysapi.AuditChain{Node: "n1", End: "open", Began: h.now, FromStart: true}
	h.beginFile(1)
}

func (h *markerHistory) deleteFile(at int) {
	h.running[at].gone = h.now
	h.running = slices.Delete(h.running, at, at+1)
}

func (h *markerHistory) step() {
	h.now = h.now.Add(time.Duration(1+h.IntN(15)) * day)
	h.beginFile(uint64(len(h.all) + 1))
	switch h.IntN(6) {
	case 0:
		h.replaceMachine()
	case 1:
		h.deleteFile(h.IntN(len(h.running) - 1))
	case 2, 3:
		h.deleteFile(0)
		if h.hasOutlines {
			h.outline.KeptSince = h.running[0].Start
		}
	}
}

func (h *markerHistory) forge() {
	f := h.all[h.IntN(len(h.all))]
	switch h.IntN(4) {
	case 0:
		h.folder.others = append(h.folder.others, "n1."+f.Handle+formerSuffix)
	case 1, 2:
		since := h.now.Add(time.Duration(10-h.IntN(100)) * day)
		h.folder.others = append(h.folder.others, "n1."+f.Handle+".1"+missingInfix+since.Format(backup.NameTime))
		f.backdated = true
	case 3:
		if h.hasOutlines { // without an outline, only its marker protects a lost log
			h.folder.others = nil
		}
	}
}

// round plans a round, compares the plan with the truth, and carries it out. It returns how many files have expired.
func (h *markerHistory) round() (expired int, _ error) {
	var r AuditRound
	for _, f := range h.running {
		r.Files = append(r.Files, f.AuditFile)
	}
	if h.hasOutlines {
		r.Chains = []sysapi.AuditChain{h.outline}
	}
	if h.IntN(5) == 0 {
		r.Gaps = []string{"n2"}
	}
	h.folder.returning = map[fileKey]bool{}
	h.folder.toReturn(&r)
	plan := h.folder.planMissing(&r, h.now)
	for _, f := range h.all {
		key := keyOf("n1", f.Handle)
		onlySaved := len(h.folder.files[key]) > 0 && !f.gone.IsZero()
		timeIsOver := f.backdated || h.now.Sub(f.gone) > 30*day
		trimmed := f.Start.Before(h.outline.KeptSince)
		mayExpire := onlySaved && !f.lost && timeIsOver && (trimmed || r.reachedAll())
		oldEnough := f.Start.Before(h.running[0].Start) && h.now.Sub(h.running[0].Start) >= 30*day
		mustExist := f.lost || (!trimmed && !oldEnough)
		switch {
		case len(plan.expired[key]) > 0 && !mayExpire:
			return 0, fmt.Errorf("%+v expires", *f)
		case h.folder.returning[key] && !f.lost:
			return 0, fmt.Errorf("%+v is returned as lost", *f)
		case onlySaved && mustExist && r.reachedAll() && len(plan.onlyHere) == 0:
			return 0, fmt.Errorf("%+v causes no warning", *f)
		}
	}
	for key := range plan.expired {
		delete(h.folder.files, key)
	}
	obsolete := func(name string) bool { return slices.Contains(plan.obsolete, name) }
	h.folder.others = slices.Concat(slices.DeleteFunc(h.folder.others, obsolete), plan.newFormer, plan.newMissing)
	return len(plan.expired), nil
}

func TestNoForgedMarkerDeletesALostLogOrHidesAWarning(t *testing.T) {
	total := 0
	for seed := range uint64(500) {
		h := markerHistory{Rand: rand.New(rand.NewPCG(seed, 7)), hasOutlines: seed%3 > 0}
		h.now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
		h.folder.files = map[fileKey][]backup.Piece{}
		h.replaceMachine()
		for step := range 20 {
			h.step()
			h.forge()
			expired, err := h.round()
			if err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
			total += expired
		}
	}
	if total == 0 {
		t.Error("no piece has expired in any history")
	}
}
