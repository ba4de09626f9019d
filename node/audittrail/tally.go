package audittrail

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// tally merges lines, or the answers of nodes, into a bounded number of rows. Adding the
// same thing twice changes nothing, so two copies of a log do no harm.
type tally struct {
	q      *question
	reads  map[string]sysapi.Reading
	people map[cloakroom.Pseudonym]sighting
	last   *cloakroom.Pseudonym // people after this one belong to a later page
	more   bool
}

// sighting is one pseudonym that a principal has read.
type sighting struct {
	ID          cloakroom.Pseudonym
	First, Last int64 // unix microseconds
	Fields      []string
}

func newTally(q *question) *tally {
	return &tally{q: q, reads: map[string]sysapi.Reading{}, people: map[cloakroom.Pseudonym]sighting{}}
}

func (t *tally) addLine(l *audit.Line) {
	fields := union([]string{}, l.Fields)
	if t.q.Query.Principal == "" {
		t.addReading(sysapi.Reading{First: l.Time, Hours: []int{l.Time.Hour()}, Principal: l.Principal, Address: l.Address,
			Action: l.Action, Fields: fields, Form: l.Form, Purpose: l.Purpose})
	}
	for _, id := range l.People {
		t.addSighting(sighting{id, l.Time.UnixMicro(), l.Time.UnixMicro(), fields})
	}
}

func (t *tally) addAnswer(a *answer) {
	t.more = t.more || a.More
	for _, r := range a.Reads {
		t.addReading(r)
	}
	for _, s := range a.People {
		t.addSighting(s)
	}
}

func (t *tally) addReading(r sysapi.Reading) {
	key := strings.Join(append([]string{r.First.Format(time.DateOnly), r.Principal, r.Address, r.Action, r.Form, r.Purpose}, r.Fields...), " ")
	if old, there := t.reads[key]; there {
		r.Hours = union(old.Hours, r.Hours)
		if old.First.Before(r.First) {
			r.First = old.First
		}
	} else if len(t.reads) == t.q.Limit {
		t.more = true
		return
	}
	t.reads[key] = r
}

func (t *tally) addSighting(s sighting) {
	if t.q.After != nil && compareIDs(s.ID, *t.q.After) <= 0 || t.last != nil && compareIDs(s.ID, *t.last) > 0 {
		return
	}
	if old, there := t.people[s.ID]; there {
		s.First, s.Last, s.Fields = min(old.First, s.First), max(old.Last, s.Last), union(old.Fields, s.Fields)
	}
	t.people[s.ID] = s
	if len(t.people) > t.q.Limit+t.q.Limit/2 {
		t.page()
	}
}

// page drops the people who belong to a later page, and returns the ids of the others in order.
func (t *tally) page() []cloakroom.Pseudonym {
	ids := slices.SortedFunc(maps.Keys(t.people), compareIDs)
	if len(ids) <= t.q.Limit {
		return ids
	}
	for _, id := range ids[t.q.Limit:] {
		delete(t.people, id)
	}
	t.last, t.more = &ids[t.q.Limit-1], true
	return ids[:t.q.Limit]
}

func (t *tally) answer() *answer {
	a := &answer{Reads: []sysapi.Reading{}}
	for _, key := range slices.Sorted(maps.Keys(t.reads)) {
		a.Reads = append(a.Reads, t.reads[key])
	}
	slices.SortStableFunc(a.Reads, func(x, y sysapi.Reading) int { return x.First.Compare(y.First) })
	for _, id := range t.page() {
		a.People = append(a.People, t.people[id])
	}
	a.More = t.more
	return a
}

func compareIDs(a, b cloakroom.Pseudonym) int { return bytes.Compare(a[:], b[:]) }

// union adds items to a sorted list. It copies the list first, because rows share lists.
func union[T cmp.Ordered](sorted, more []T) []T {
	for _, item := range more {
		if at, there := slices.BinarySearch(sorted, item); !there {
			sorted = slices.Insert(slices.Clip(sorted), at, item)
		}
	}
	return sorted
}
