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

// merger merges lines, or the responses of nodes, into a bounded number of rows. Adding the
// same row twice changes nothing, so two copies of a log do no harm.
type merger struct {
	q      *request
	reads  map[string]sysapi.Reading
	calls  map[[3]string]sysapi.HistoryEntry // keyed by request, action and purpose
	people map[cloakroom.Pseudonym]seenPerson
	last   *cloakroom.Pseudonym // people after this one belong to a later page
	more   bool

	actorBytes, callBytes int
	moreCalls             bool
	refused               []string
}

// extraBytes bounds the JSON of the actors in reads, and separately that of the calls and that of a page's addresses.
// One byte of an actor takes at most six bytes of JSON.
const extraBytes = 6 << 20

// maxAddresses bounds the addresses of one person in a list.
const maxAddresses = 16

// seenPerson is one pseudonym that a principal has read.
type seenPerson struct {
	ID          cloakroom.Pseudonym
	First, Last int64 // unix microseconds
	Fields      []string
	Actions     []string `json:",omitempty"` // set only in a search by actor or for changes
	Earlier     []string `json:",omitempty"` // the fields that others wrote before the damage began; only 0.5.0 reads this

	Addresses     []string `json:",omitempty"`
	MoreAddresses bool     `json:",omitempty"`

	Writes map[string]Writes `json:",omitempty"` // see [History]
}

func newMerger(req *request) *merger {
	return &merger{q: req, reads: map[string]sysapi.Reading{}, calls: map[[3]string]sysapi.HistoryEntry{}, people: map[cloakroom.Pseudonym]seenPerson{}}
}

func (t *merger) addLine(l *audit.Line) {
	fields := union([]string{}, l.Fields)
	switch {
	case t.q.Query.Lists():
		s := seenPerson{First: l.Time.UnixMicro(), Last: l.Time.UnixMicro(), Fields: union(fields, l.Cleared), Addresses: t.addressOf(l)}
		if t.q.Query.Actor != "" {
			s.Actions = []string{l.Action}
		}
		for _, s.ID = range l.People {
			t.addSeenPerson(s)
		}
	case !l.Call:
		t.addReading(sysapi.Reading{
			First:     l.Time,
			Hours:     []int{l.Time.Hour()},
			Principal: l.Principal,
			Actor:     l.Actor,
			Address:   l.Address,
			Action:    l.Action,
			Fields:    fields,
			Form:      l.Form,
			Purpose:   l.Purpose,
		})
	default:
		t.addCall(sysapi.HistoryEntry{
			Time:      l.Time,
			Request:   l.Request,
			Principal: l.Principal,
			Actor:     l.Actor,
			Address:   l.Address,
			Action:    l.Action,
			Fields:    fields,
			Cleared:   union(nil, l.Cleared),
			Purpose:   l.Purpose,
			Outcome:   l.Outcome,
		})
	}
}

// addressOf returns the seenPerson.Addresses of one line.
func (t *merger) addressOf(l *audit.Line) []string {
	if !t.q.Addresses {
		return nil
	}
	return []string{l.Address}
}

func (t *merger) addResponse(a *response) {
	if n := len(a.People); a.More && n > 0 { // the node's page may be shorter than the limit
		t.endAt(a.People[n-1].ID)
	}
	t.more, t.moreCalls = t.more || a.More, t.moreCalls || a.MoreCalls
	for _, r := range a.Reads {
		t.addReading(r)
	}
	for _, actor := range a.Refused {
		t.addRefused(actor)
	}
	for _, c := range a.Calls {
		t.addCall(c)
	}
	for _, s := range a.People {
		t.addSeenPerson(s)
	}
}

// maxRefused bounds the list of actors whom a budget has refused.
const maxRefused = 1000

func (t *merger) addRefused(actor string) {
	if len(t.refused) < maxRefused {
		t.refused = union(t.refused, []string{actor})
	}
}

// addCall adds a line about a call. The first line of its outcome replaces that of its intent, in whatever order they come.
func (t *merger) addCall(c sysapi.HistoryEntry) {
	key := [3]string{c.Request, c.Action, c.Purpose}
	if old, there := t.calls[key]; there && old.Outcome != "intent" && (c.Outcome == "intent" || !c.Time.Before(old.Time)) {
		return
	} else if !there {
		t.callBytes += readingBytes + 6*len(c.Actor) + len(strings.Join(slices.Concat(c.Fields, c.Cleared), `","`))
		if t.callBytes > extraBytes {
			t.moreCalls = true
			return
		}
	}
	t.calls[key] = c
}

func (t *merger) addReading(r sysapi.Reading) {
	key := strings.Join(append([]string{r.First.Format(time.DateOnly), r.Principal, r.Address, r.Action, r.Form, r.Purpose}, r.Fields...), " ") + "\n" + r.Actor
	if old, there := t.reads[key]; there {
		r.Hours = union(old.Hours, r.Hours)
		if old.First.Before(r.First) {
			r.First = old.First
		}
	} else if t.actorBytes += 6 * len(r.Actor); len(t.reads) == t.q.Limit || t.actorBytes > extraBytes {
		t.more = true
		return
	}
	t.reads[key] = r
}

func (t *merger) addSeenPerson(s seenPerson) {
	if t.q.After != nil && compareIDs(s.ID, *t.q.After) <= 0 || t.last != nil && compareIDs(s.ID, *t.last) > 0 {
		return
	}
	if old, there := t.people[s.ID]; there {
		s.First, s.Last, s.Fields = min(old.First, s.First), max(old.Last, s.Last), union(old.Fields, s.Fields)
		s.Actions, s.Earlier, s.Writes = union(old.Actions, s.Actions), union(old.Earlier, s.Earlier), mergeWrites(old.Writes, s.Writes)
		all := union(old.Addresses, s.Addresses)
		s.Addresses, s.MoreAddresses = all[:min(len(all), maxAddresses)], old.MoreAddresses || s.MoreAddresses || len(all) > maxAddresses
	}
	t.people[s.ID] = s
	if len(t.people) > t.q.Limit+t.q.Limit/2 {
		t.page()
	}
}

// page drops the people who belong to a later page, and returns the ids of the others in order.
func (t *merger) page() []cloakroom.Pseudonym {
	ids := slices.SortedFunc(maps.Keys(t.people), compareIDs)
	size := 0
	for i, id := range ids {
		if i == t.q.Limit || size > extraBytes {
			t.endAt(ids[i-1])
			return ids[:i]
		}
		for _, address := range t.people[id].Addresses {
			size += len(address) + len(`"",`)
		}
	}
	return ids
}

// endAt leaves the people after last to a later page.
func (t *merger) endAt(last cloakroom.Pseudonym) {
	if t.last == nil || compareIDs(last, *t.last) < 0 {
		t.last, t.more = &last, true
		maps.DeleteFunc(t.people, func(id cloakroom.Pseudonym, _ seenPerson) bool { return compareIDs(id, last) > 0 })
	}
}

func (t *merger) response() *response {
	a := &response{Reads: []sysapi.Reading{}}
	for _, key := range slices.Sorted(maps.Keys(t.reads)) {
		a.Reads = append(a.Reads, t.reads[key])
	}
	slices.SortStableFunc(a.Reads, func(x, y sysapi.Reading) int { return x.First.Compare(y.First) })
	for _, id := range t.page() {
		a.People = append(a.People, t.people[id])
	}
	a.Calls = slices.AppendSeq([]sysapi.HistoryEntry{}, maps.Values(t.calls))
	slices.SortFunc(a.Calls, func(x, y sysapi.HistoryEntry) int {
		return cmp.Or(x.Time.Compare(y.Time), cmp.Compare(x.Action, y.Action))
	})
	a.More, a.MoreCalls, a.Refused = t.more, t.moreCalls, t.refused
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
