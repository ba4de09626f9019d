package revert

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/subjects/internal/store"
)

var email = &access.Field{Field: directory.Field{Number: 1, Name: "email", Unique: true}}

func at(hour int) time.Time { return time.Date(2026, 1, 1, hour, 0, 0, 0, time.UTC) }

// written describes a write at one hour, or none for 0, and damage at the others.
func written(hour int, damage ...int) (w audittrail.Writes) {
	if hour != 0 {
		w.Began, w.Ended = at(hour).UnixMicro(), at(hour).UnixMicro()
	}
	for _, h := range damage {
		w.Damage = append(w.Damage, at(h).UnixMicro())
	}
	return w
}

type change func(*person, *sysapi.RevertOrder)

func with(set func(*person)) change { return func(p *person, _ *sysapi.RevertOrder) { set(p) } }

func wrote(key string, hour int, damage ...int) change {
	return with(func(p *person) { p.history.Writes[key] = written(hour, damage...) })
}

func unfinished(action string) change {
	return with(func(p *person) { p.history.Actions = []string{action + "?"} })
}

func scheduledAt(hour int) change {
	return with(func(p *person) {
		p.rows[0].Actions, p.erasure = []string{scheduleErase}, &directory.Flag{Since: uint32(at(hour).Unix())}
	})
}

func overwrite(_ *person, o *sysapi.RevertOrder) { o.Overwrite = true }

// damagedPerson has an address in a backup of 4 o'clock, which a script has overwritten at 6.
func damagedPerson(order *sysapi.RevertOrder, changes ...change) *person {
	stored := command.SubjectRecord{Version: cloakroom.Version{1}}
	p := &person{facts: facts{head: stored, old: stored, end: at(8),
		rows:    []sysapi.Damage{{Fields: []string{"email"}, First: at(6), Last: at(6)}},
		fields:  []field{{Value: store.Value{Field: email, Encrypted: []byte{1}}, saved: at(4)}},
		history: history{Writes: map[string]audittrail.Writes{"email": written(0, 6)}}}}
	for _, c := range changes {
		c(p, order)
	}
	return p
}

func describe(d decision) string {
	steps := map[string]bool{"cancel": d.cancel}
	for _, v := range d.values {
		steps["write"], steps["clear"] = v.Encrypted != nil, v.Encrypted == nil
	}
	for reason, fields := range d.skipped {
		steps[strings.TrimSuffix(fmt.Sprint(reason, fields), "[]")] = true
	}
	maps.DeleteFunc(steps, func(_ string, on bool) bool { return !on })
	return strings.Join(slices.Sorted(maps.Keys(steps)), " ")
}

func TestDecideUndoesOnlyTheDamageAndReportsWhatItSkips(t *testing.T) {
	const requested, cancelled = "+", "-" // the keys of erasures in a history
	var (
		scheduled = scheduledAt(6)
		equal     = with(func(p *person) { p.fields[0].equal = true })
		wasEmpty  = with(func(p *person) { p.fields[0].Encrypted = nil })
		inLedger  = with(func(p *person) { p.ledger.fields.Add(1) })
		onlyID    = with(func(p *person) { p.rows[0].Fields = nil })
		lifted    = with(func(p *person) { p.erasure = nil })
		marked    = with(func(p *person) { p.head.SignUp = command.ValueTaken })
		wiped     = with(func(p *person) { p.head = command.SubjectRecord{} })
	)
	for _, c := range []struct {
		name, want string
		changes    []change
	}{
		{"only the damage", "write", nil},
		{"reverted already", "", []change{equal}},
		{"empty before", "clear", []change{wasEmpty}},
		{"edited before the backup", "write", []change{wrote("email", 3, 6)}},
		{"edited between backup and damage", "changed-before[email]", []change{wrote("email", 5, 6)}},
		{"and overwritten", "write", []change{wrote("email", 5, 6), overwrite}},
		{"and damaged with the old value", "changed-before[email]", []change{wrote("email", 5, 6), equal, overwrite}},
		{"edited since", "changed-since[email]", []change{wrote("email", 7, 6)}},
		{"and overwritten", "write", []change{wrote("email", 7, 6), overwrite}},
		{"and maybe erased", "changed-since[email]", []change{wrote("email", 7, 6), overwrite, unfinished("update")}},
		{"corrected since", "", []change{wrote("email", 7, 6), equal}},
		{"saved between two damages", "changed-since[email] write", []change{wrote("email", 3, 2, 6)}},
		{"edited, and never damaged", "", []change{onlyID, wrote("email", 7)}},
		{"and the log has a gap", "changed-since[email]", []change{onlyID, wrote("email", 7), with(func(p *person) { p.history.Untimed = true })}},
		{"held", "held[email]", []change{overwrite, with(func(p *person) { p.held = true })}},
		{"expired", "expired[email]", []change{overwrite, with(func(p *person) { p.fields[0].expired = true })}},
		{"an erased field", "erased[email]", []change{overwrite, inLedger}},
		{"that was empty", "clear", []change{inLedger, wasEmpty}},
		{"an erased person", "erased", []change{scheduled, with(func(p *person) { p.head.Erased = true })}},
		{"a field without a backup", "not-in-backup[email]", []change{with(func(p *person) { p.fields[0].saved = time.Time{} })}},
		{"a newer person", "cancel not-in-backup", []change{scheduled, with(func(p *person) { p.old, p.fields = command.SubjectRecord{}, nil })}},
		{"a linked login", "cannot-undo write", []change{with(func(p *person) { p.rows[0].Actions = []string{"tie?"} })}},

		{"scheduled by the damage", "cancel write", []change{scheduled}},
		{"scheduled before", "erasure-stands write", []change{scheduledAt(2)}},
		{"requested since", "erasure-stands write", []change{scheduled, wrote(requested, 7, 6)}},
		{"requested after the revert, in a gap", "erasure-stands write", []change{scheduledAt(9), func(_ *person, o *sysapi.RevertOrder) { o.AcceptGaps = true }}},
		{"a withdrawn request", "cancel write", []change{scheduled, wrote(requested, 4, 6), wrote(cancelled, 5)}},
		{"cancelled already", "write", []change{scheduled, lifted}},
		{"an interrupted cancellation", "cancel write", []change{scheduled, lifted, unfinished(cancelErase)}},
		{"of a real request", "erasure-lost write", []change{scheduled, lifted, unfinished(cancelErase), wrote(requested, 7, 6)}},

		{"a lost address", "marked", []change{scheduled, marked, overwrite}},
		{"a lost login", "marked", []change{scheduled, with(func(p *person) { p.head.SignUp = command.SourcesTaken })}},
		{"marked, and really leaving", "erasure-stands marked", []change{scheduledAt(2), marked}},
		{"marked, and brought back by staff", "write", []change{scheduled, marked, lifted}},
		{"marked only in the backup", "cancel write", []change{scheduled, with(func(p *person) { p.old.SignUp = command.ValueTaken })}},
		{"and wiped", "marked", []change{scheduled, wiped, with(func(p *person) { p.old.SignUp = command.ValueTaken })}},
		{"wiped after the mark", "marked", []change{scheduled, wiped, with(func(p *person) { p.erasure.Taken = true })}},
		{"wiped without a mark", "cancel write", []change{scheduled, wiped}},
	} {
		var order sysapi.RevertOrder
		p := damagedPerson(&order, c.changes...)
		if got := describe(decide(&p.facts, &order)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
