package audit

import (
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
		row  chain
		logs []extent
		want string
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
		r := row{AuditChain: test.row, heads: []Head{head(9)}}
		r.Began = at(1)
		r.Seen = at(10)
		if r.Saved > 0 {
			r.heads = append(r.heads, head(r.Saved))
		}
		want := Expected{rows: []row{r}}
		for _, h := range r.heads {
			want.Anchors = append(want.Anchors, Anchor{Head: h, At: at(h.Seq)})
		}
		report := compare(want, test.logs, Report{})
		if got := kindOf(report); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
		for _, loss := range report.Unaccepted {
			want.accepted = append(want.accepted, sysapi.AcceptedAuditLoss{Loss: loss})
		}
		if got := kindOf(compare(want, test.logs, Report{})); (got == "pass") == (test.want == "edit") {
			t.Errorf("%s, with its losses accepted: got %s", name, got)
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

// A log that was last saved before level 7 has no entry from the time of its row, and counted as lost from entry 1.
func TestALossBeginsAfterALogThatIsOlderThanItsRow(t *testing.T) {
	start := time.Unix(3600, 0)
	unsaved := Anchor{Head: Head{Seq: 950}, At: start.Add(time.Hour)}
	chain := sysapi.AuditChain{End: "lost", Began: start.Add(time.Minute), Seen: unsaved.At}
	want := Expected{Anchors: []Anchor{unsaved}, rows: []row{{AuditChain: chain, heads: []Head{unsaved.Head}}}}
	log := extent{first: 394, last: 901, from: start, to: start, written: Head{Seq: 900}, folder: 1, copied: true,
		closed: true, lost: true, loss: Loss{Seq: 901, From: start, To: start.Add(2 * time.Hour)}}
	report := compare(want, []extent{log}, Report{})
	if kindOf(report) != "loss" || len(report.Unaccepted) != 1 || report.Unaccepted[0].First != 901 {
		t.Errorf("got %+v, want a loss from entry 901", report.Unaccepted)
	}
}
