package audittrail

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// Damage selects the writes to revert: those to ID that Principal began from First to Last.
// An empty Principal matches any.
type Damage struct {
	ID          cloakroom.Pseudonym
	Principal   string
	First, Last int64 // unix microseconds
}

// Writes says when a field was written, in unix microseconds.
type Writes struct {
	Began, Ended int64 `json:",omitempty"` // of the last write that is no damage; 0 if there is none
	// Damage says when damage began, in order: the first time, and the latest up to maxDamageTimes.
	Damage []int64 `json:",omitempty"`
}

const (
	maxDamageTimes = 5
	writesBytes    = 70 + 17*maxDamageTimes // the most JSON of a Writes
)

// DamageAfter returns when the first damage after the last other write began. It returns 0 if there is none, or if
// that time may be among those that were dropped.
func (w Writes) DamageAfter() int64 {
	i, _ := slices.BinarySearch(w.Damage, w.Began)
	maybeDropped := i == 1 && len(w.Damage) == maxDamageTimes
	if i == len(w.Damage) || maybeDropped {
		return 0
	}
	return w.Damage[i]
}

// History has the writes of a person.
type History struct {
	Writes  map[string]Writes // see [History.Field] and [History.Erasures]
	Actions []string          // of the calls that are no damage; "?" after an action marks an unknown outcome
	Untimed bool              // some damage may be unknown, so Writes has no times of damage
}

// The keys in History.Writes for calls about a scheduled erasure. No field can have these names.
const (
	keyScheduled = "+"
	keyCancelled = "-"
)

// Field returns the writes of a field. It ignores the number that a retired field's name may have gained since.
func (h History) Field(name string) Writes { return h.Writes[fieldKey(name)] }

// Erasures returns the calls that have scheduled the person's erasure or may have, and those that have cancelled it.
func (h History) Erasures() (scheduled, cancelled Writes) {
	return h.Writes[keyScheduled], h.Writes[keyCancelled]
}

// Merge returns the history of two pseudonyms of one person.
func (h History) Merge(other History) History {
	return History{mergeWrites(h.Writes, other.Writes), union(h.Actions, other.Actions), h.Untimed || other.Untimed}
}

func fieldKey(name string) string {
	key, _, _ := strings.Cut(name, ".")
	return key
}

func erasureKey(action string) string {
	switch action {
	case "schedule-erase", "schedule-erase?":
		return keyScheduled
	case "cancel-erase":
		return keyCancelled
	}
	return ""
}

// writesOf returns the History.Writes of one call.
func writesOf(fields []string, action string, times Writes) map[string]Writes {
	writes := make(map[string]Writes, len(fields)+1)
	for _, name := range fields {
		writes[fieldKey(name)] = times
	}
	if key := erasureKey(action); key != "" {
		writes[key] = times
	}
	return writes
}

// mergeWrites returns, for each key, the later write and the times of damage from both maps. It changes neither map.
func mergeWrites(a, b map[string]Writes) map[string]Writes {
	if len(a) == 0 {
		return b
	}
	all := maps.Clone(a)
	for key, w := range b {
		damage := union(all[key].Damage, w.Damage)
		if over := len(damage) - maxDamageTimes; over > 0 {
			damage = slices.Concat(damage[:1], damage[1+over:])
		}
		all[key] = Writes{max(all[key].Began, w.Began), max(all[key].Ended, w.Ended), damage}
	}
	return all
}

// Histories returns what has happened to the damaged pseudonyms since a time. It includes every write that a shard had
// applied before the call, unless there are gaps. It does not check permissions.
func (t *Trail) Histories(
	ctx context.Context, since time.Time, damage []Damage,
) (map[cloakroom.Pseudonym]History, []sysapi.AuditGap) {
	histories := map[cloakroom.Pseudonym]History{}
	all := new(coverage)
	query := audit.Query{Span: audit.Span{From: since}, History: true, Changes: true}
	keys := len(t.cluster.Directory().Schema.Fields) + 2                  // with keyScheduled and keyCancelled
	rows := t.rows(seenPersonBytes+actionsBytes+keys*writesBytes) * 2 / 3 // a row has each name up to three times
	var after *cloakroom.Pseudonym
	for {
		req := &request{Query: query, Besides: damage, Timed: true, After: after, Limit: rows, progress: new(progress)}
		found, c := t.askAll(ctx, req)
		for _, gap := range c.Gaps {
			all.gap(gap.Node, "%s", gap.Detail)
		}
		for _, p := range found.People {
			h := History{Writes: p.Writes, Actions: p.Actions, Untimed: len(c.Gaps) > 0}
			if h.Untimed {
				for key, w := range h.Writes {
					h.Writes[key] = Writes{Began: w.Began, Ended: w.Ended}
				}
			}
			histories[p.ID] = h
			after = &p.ID
		}
		if !found.More {
			return histories, all.Gaps
		}
	}
}
