package revert

import (
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/store"
)

const (
	scheduleErase = string(actions.ScheduleErase)
	cancelErase   = "cancel-erase"
)

// facts is what the list, the backups, the cluster and the audit logs say about one person.
type facts struct {
	rows      []sysapi.Damage
	end       time.Time             // when the revert was asked for; no row goes beyond it
	head, old command.SubjectRecord // now and in a usable backup; zero if there is none
	held      bool
	fields    []field // those that the rows ask for
	ledger    erasures
	history   history
	erasure   *directory.Flag // the scheduled erasure, or nil
}

// field is a value in a backup. Encrypted is nil if the field was empty.
type field struct {
	store.Value
	saved   time.Time // when the backup began; zero if there is no usable one
	equal   bool      // the person has this value now
	expired bool
}

// erasures is what the erasure ledger lists of a person, and the backups lack.
type erasures struct {
	person bool
	fields policy.Fields
}

func (e erasures) has(v store.Value) bool {
	return e.person || v.Encrypted != nil && e.fields.Has(v.Field.Number)
}

// first and last return the times of the listed changes.
func (f *facts) first() time.Time {
	return slices.MinFunc(f.rows, func(a, b sysapi.Damage) int { return a.First.Compare(b.First) }).First
}

func (f *facts) last() time.Time {
	return slices.MaxFunc(f.rows, func(a, b sysapi.Damage) int { return a.Last.Compare(b.Last) }).Last
}

func (f *facts) erased() bool { return f.head.Erased || f.old.Erased }

// marked reports whether the person has lost a unique value or a source to somebody else. The backup stands in for a record
// that is wiped or lost.
func (f *facts) marked() bool {
	if f.head.IsZero() {
		return store.Marked(&f.old, f.erasure)
	}
	return store.Marked(&f.head, f.erasure)
}

func (f *facts) inBackup() bool {
	return !f.old.IsZero() && !f.old.Secondary && (f.head.IsZero() || f.head.Domain == f.old.Domain)
}

// listsAll reports whether a row names neither actions nor fields, and so asks for every change to be undone.
func (f *facts) listsAll() bool {
	return slices.ContainsFunc(f.rows, func(d sysapi.Damage) bool { return len(d.Actions) == 0 && len(d.Fields) == 0 })
}

func (f *facts) listsErasure() bool {
	return !f.erased() && (f.listsAll() || f.namesAction(scheduleErase))
}

// listsLoss reports whether the damage may have cost the person a source or a unique value.
func (f *facts) listsLoss() bool {
	return f.listsErasure() || !f.erased() && f.namesAction("source-takeover")
}

func (f *facts) namesField(name string) bool {
	return slices.ContainsFunc(f.rows, func(d sysapi.Damage) bool { return hasName(d.Fields, name) })
}

func (f *facts) namesAction(name string) bool {
	return slices.ContainsFunc(f.rows, func(d sysapi.Damage) bool { return hasName(d.Actions, name) })
}

// hasName reports whether a list from the audit log has a field or an action. It ignores the number that a retired field's name
// may have gained since, and the "?" that marks an unknown outcome.
func hasName(list []string, name string) bool {
	name, _, _ = strings.Cut(name, ".")
	return slices.ContainsFunc(list, func(s string) bool { return s == name || s == name+"?" || strings.HasPrefix(s, name+".") })
}

// lastDamage returns when the last damage to a field began.
func (f *facts) lastDamage(name string) time.Time {
	if times := f.history.field(name).damage; len(times) > 0 {
		return times[len(times)-1]
	} else if f.namesField(name) {
		return f.last()
	}
	return f.first()
}

// byToken finds the people by the subject token of any of their pseudonyms.
func byToken(people []*person) map[cloakroom.RecordToken]*person {
	found := map[cloakroom.RecordToken]*person{}
	for _, p := range people {
		if found[p.Token] == nil {
			found[p.Token] = p
		}
		for _, secondary := range append(p.head.Links.Secondaries(), p.old.Links.Secondaries()...) {
			found[secondary] = p
		}
	}
	return found
}
