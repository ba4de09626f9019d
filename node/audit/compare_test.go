package audit

import (
	"slices"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
)

func TestCompareTellsTrimsLossesAndEditsApart(t *testing.T) {
	at := func(seq uint64) time.Time { return time.Unix(int64(seq)*3600, 0) }
	head := func(seq uint64) Head { return Head{Seq: seq} }
	run := func(first, last uint64, heads ...Head) extent {
		log := extent{first: first, last: last, from: at(first), to: at(last), written: head(last), heads: heads}
		for _, h := range heads {
			log.lastHead = h.Seq
		}
		return log
	}
	copied := func(log extent) extent {
		log.copied = true
		log.folder = 1
		return log
	}
	lost := func(log extent) extent {
		log.lost = true
		log.closed = true
		return log
	}
	holed := func(betweenFiles bool) []extent {
		log := run(1, 9, head(9))
		log.holes = []hole{{before: head(2), after: head(5), betweenFiles: betweenFiles}}
		return []extent{log}
	}
	type chain = sysapi.AuditChain
	for name, test := range map[string]struct {
		outline chain
		logs    []extent
		want    string
	}{
		"whole":                {chain{End: "open"}, []extent{run(1, 9, head(9))}, "pass"},
		"unconfirmed trim":     {chain{End: "open"}, []extent{run(5, 9, head(9))}, "pass"},
		"old file put back":    {chain{End: "open", First: 5}, holed(true), "pass"},
		"kept file deleted":    {chain{End: "open", First: 4}, holed(true), "loss"},
		"lines removed":        {chain{End: "open"}, holed(false), "edit"},
		"new hashes":           {chain{End: "drained"}, []extent{copied(run(1, 9))}, "edit"},
		"forged loss":          {chain{End: "open"}, []extent{lost(run(1, 6))}, "edit"},
		"copy, then logrotate": {chain{End: "open"}, []extent{copied(run(1, 3)), run(5, 9, head(9))}, "pass"},
		"split in one folder":  {chain{End: "open"}, []extent{lost(run(1, 3)), run(5, 9, head(9))}, "edit"},
		"cancelled drain":      {chain{End: "open", Copied: true}, []extent{copied(run(1, 3)), run(5, 9, head(9))}, "pass"},
		"unsaved end":          {chain{End: "lost", Saved: 6}, []extent{lost(run(1, 6, head(6)))}, "loss"},
		"saved entry removed":  {chain{End: "lost", Saved: 6}, []extent{lost(run(1, 5))}, "edit"},
		"edited before saving": {chain{End: "lost", Saved: 10}, []extent{lost(run(1, 10, head(10)))}, "edit"},
		"nothing saved":        {chain{End: "lost"}, nil, "loss"},
	} {
		r := outline{AuditChain: test.outline, heads: []Head{head(9)}}
		r.Began = at(1)
		r.Seen = at(10)
		if r.Saved > 0 {
			r.heads = append(r.heads, head(r.Saved))
		}
		want := Expected{outlines: []outline{r}}
		for _, h := range r.heads {
			want.Anchors = append(want.Anchors, Anchor{Head: h, At: at(h.Seq)})
		}
		report := compare(want, test.logs, Report{})
		if got := kindOf(report); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
		if lacks := len(report.gaps)+len(report.absentHeads) > 0; lacks == (name == "whole") {
			t.Errorf("%s: a query gets the gaps %v and the absent heads %v", name, report.gaps, report.absentHeads)
		}
		for _, loss := range report.Unaccepted {
			want.accepted = append(want.accepted, sysapi.AcceptedAuditLoss{Loss: loss})
		}
		if got := kindOf(compare(want, test.logs, Report{})); (got == "pass") == (test.want == "edit") {
			t.Errorf("%s, with its losses accepted: got %s", name, got)
		}
		accepted := compare(want, test.logs, Report{})
		if !slices.Equal(accepted.gaps, report.gaps) || !slices.Equal(accepted.absentHeads, report.absentHeads) {
			t.Errorf("%s: accepting its losses changes the gaps of a query", name)
		}
	}
}

func TestCompareGivesEachGapAReasonAndATime(t *testing.T) {
	at := func(hour int64) time.Time { return time.Unix(hour*3600, 0) }
	run := func(first, last uint64, from, to int64) extent {
		return extent{first: first, last: last, from: at(from), beganBy: at(from), to: at(to), written: Head{Seq: last}, copied: true}
	}
	head := func(seq uint64, hour int64) []Anchor { return []Anchor{{Head: Head{Seq: seq}, At: at(hour)}} }
	required := head(7, 7)
	required[0].Required = true

	proven := run(1, 4, 1, 4)
	proven.atHead = true
	holed := run(1, 9, 1, 9)
	holed.holes = []hole{{before: Head{Seq: 2}, after: Head{Seq: 5}, endedBy: at(5), betweenFiles: true}}
	holed.heads = []Head{{Seq: 1}}
	restored := run(1, 4, 1, 4)
	restored.last = 5
	restored.closed = true
	restored.lost = true
	restored.loss = Loss{Seq: 5, From: at(4), To: at(8)}
	restored.heads = []Head{{Seq: 4}}
	unsaved := restored
	unsaved.heads = []Head{{Seq: 1}}
	next := run(1, 2, 9, 10)

	trim := []gap{{why: headTrimmed, first: 1, last: 4, when: Span{To: at(5)}}}
	missing := []gap{{why: headMissing, first: 3, last: 4, firstUnproven: 2, when: Span{at(1).Add(-headDelay), at(5)}}}
	unproven := gap{why: endUnproven, first: 2, last: 4, when: Span{at(1).Add(-headDelay), at(8)}}
	laterTrim := gap{why: headTrimmed, first: 1, last: 5, when: Span{at(4), at(9)}}
	loss := []gap{{why: headLost, first: 5, when: Span{at(4), at(8)}}}
	restart := []gap{{why: endUnknown, first: 5, next: 1, when: Span{at(4), at(9)}}}
	for name, test := range map[string]struct {
		logs    []extent
		heads   []Anchor
		want    []gap
		outside int // absent heads that are in no gap
	}{
		"trimmed head":             {[]extent{run(5, 9, 5, 9)}, head(3, 3), trim, 0},
		"head of a later chain":    {[]extent{run(5, 9, 5, 9)}, head(3, 12), trim, 1},
		"head in a missing file":   {[]extent{holed}, append(head(1, 1), head(3, 3)...), missing, 0},
		"head of an earlier chain": {[]extent{holed}, append(head(1, 1), head(3, 0)...), missing, 1},
		"end removed":              {[]extent{proven}, head(7, 7), nil, 1},
		"lost head":                {[]extent{restored}, head(7, 7), loss, 0},
		"lost head, nothing saved": {[]extent{unsaved}, append(head(1, 1), head(7, 7)...), append(loss[:1:1], unproven), 0},
		"trim after a loss":        {[]extent{restored, run(6, 9, 9, 10)}, nil, append(loss[:1:1], laterTrim), 0},
		"head after the loss":      {[]extent{restored}, head(7, 9), loss, 1},
		"forged loss":              {[]extent{restored}, required, loss, 1},
		"new chain after a loss":   {[]extent{restored, next}, nil, loss, 0},
		"new chain after a head":   {[]extent{proven, next}, nil, nil, 0},
		"new chain after no head":  {[]extent{run(1, 4, 1, 4), next}, head(7, 7), restart, 1},
	} {
		report := compare(Expected{Anchors: test.heads}, test.logs, Report{})
		outside := report.absentHeads
		for _, g := range report.gaps {
			outside = slices.DeleteFunc(outside, g.includes)
		}
		if !slices.Equal(report.gaps, test.want) || len(outside) != test.outside {
			t.Errorf("%s: got %v and %d other heads, want %v and %d",
				name, report.gaps, len(outside), test.want, test.outside)
		}
	}
}

func TestAChainWithoutHeadsOrFilesIsAGapUntilItsEnd(t *testing.T) {
	for _, until := range []time.Time{{}, time.Unix(3600, 0)} {
		got := Unread(sysapi.AuditChain{Until: until})
		if !slices.Equal(got, []Span{{To: until}}) {
			t.Errorf("got %v, want one gap until %v", got, until)
		}
	}
}

func kindOf(r Report) string {
	switch {
	case r.Edited():
		return "edit"
	case len(r.Faults)+len(r.Absent) > 0:
		return "loss"
	}
	return "pass"
}

// A log that was last saved before level 7 has no entry from the time of its outline, and counted as lost from entry 1.
func TestALossExcludesSavedEntriesFromBeforeTheChainsRecordedStart(t *testing.T) {
	start := time.Unix(3600, 0)
	unsaved := Anchor{Head: Head{Seq: 950}, At: start.Add(time.Hour)}
	chain := sysapi.AuditChain{End: "lost", Began: start.Add(time.Minute), Seen: unsaved.At}
	want := Expected{Anchors: []Anchor{unsaved}, outlines: []outline{{AuditChain: chain, heads: []Head{unsaved.Head}}}}
	log := extent{first: 394, last: 901, from: start, to: start, written: Head{Seq: 900}, folder: 1, copied: true,
		closed: true, lost: true, loss: Loss{Seq: 901, From: start, To: start.Add(2 * time.Hour)}}
	report := compare(want, []extent{log}, Report{})
	if kindOf(report) != "loss" || len(report.Unaccepted) != 1 || report.Unaccepted[0].First != 394 || report.lacking[0].First != 901 {
		t.Errorf("got %v and %v, want a loss from entry 901 that leaves the others unproven", report.lacking, report.Unaccepted)
	}
}

func TestAnEditCountsBeyondTheListedFaults(t *testing.T) {
	var r Report
	for line := range uint64(2 * maxFaults) {
		r.addFault(FaultMissingFile, line+1, "missing")
	}
	if r.Edited() || !r.Has(FaultMissingFile) || r.More != maxFaults {
		t.Fatalf("only missing files: edited %t, has them %t, %d more", r.Edited(), r.Has(FaultMissingFile), r.More)
	}
	r.addFault(FaultEdit, 99, "changed")
	if !r.Edited() || r.Has(FaultUnprovenEnd) {
		t.Errorf("with an edit: edited %t, unproven end %t", r.Edited(), r.Has(FaultUnprovenEnd))
	}
	r.addFault(FaultUnprovenEnd, 100, "unproven")
	if !r.Has(FaultUnprovenEnd) {
		t.Error("an unproven end beyond the listed faults does not count")
	}
}
