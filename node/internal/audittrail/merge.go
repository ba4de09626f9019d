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

	Addresses     []string `json:",omitempty"`
	MoreAddresses bool     `json:",omitempty"`

	Writes map[string]Writes `json:",omitempty"` // see [History]
}

func newMerger(req *request) *merger {
	return &merger{
		q:      req,
		reads:  map[string]sysapi.Reading{},
		calls:  map[[3]string]sysapi.HistoryEntry{},
		people: map[cloakroom.Pseudonym]seenPerson{},
	}
}

func (t *merger) addLine(l *audit.Line) {
	fields := union([]string{}, l.Fields)
	switch {
	case t.q.Query.Lists():
		at := l.Time.UnixMicro()
		s := seenPerson{First: at, Last: at, Fields: union(fields, l.Cleared), Addresses: t.addressOf(l)}
		if t.q.Query.Actor != "" {
			s.Actions = []string{l.Action}
		}
		for _, id := range l.People {
			s.ID = id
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
	t.more = t.more || a.More
	t.moreCalls = t.moreCalls || a.MoreCalls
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

// addCall adds a line about a call. The first line of its outcome replaces that of its intent, in whatever order they
// come.
func (t *merger) addCall(c sysapi.HistoryEntry) {
	key := [3]string{c.Request, c.Action, c.Purpose}
	if old, there := t.calls[key]; there {
		earlierOutcome := c.Outcome != "intent" && c.Time.Before(old.Time)
		if old.Outcome == "intent" || earlierOutcome {
			t.calls[key] = c
		}
		return
	}
	t.callBytes += readingBytes + 6*len(c.Actor) + len(strings.Join(slices.Concat(c.Fields, c.Cleared), `","`))
	if t.callBytes > extraBytes {
		t.moreCalls = true
		return
	}
	t.calls[key] = c
}

// addReading merges a read into the row for its day and kind. If a new row does not fit, it only sets t.more.
func (t *merger) addReading(r sysapi.Reading) {
	dayAndKind := []string{r.First.Format(time.DateOnly), r.Principal, r.Address, r.Action, r.Form, r.Purpose}
	key := strings.Join(append(dayAndKind, r.Fields...), " ") + "\n" + r.Actor
	if old, there := t.reads[key]; there {
		r.Hours = union(old.Hours, r.Hours)
		if old.First.Before(r.First) {
			r.First = old.First
		}
		t.reads[key] = r
		return
	}
	t.actorBytes += 6 * len(r.Actor)
	if len(t.reads) == t.q.Limit || t.actorBytes > extraBytes {
		t.more = true
		return
	}
	t.reads[key] = r
}

// addSeenPerson merges s into the row of its pseudonym, unless that belongs to another page.
func (t *merger) addSeenPerson(s seenPerson) {
	onEarlierPage := t.q.After != nil && compareIDs(s.ID, *t.q.After) <= 0
	if onEarlierPage {
		return
	}
	onLaterPage := t.last != nil && compareIDs(s.ID, *t.last) > 0
	if onLaterPage {
		return
	}
	if old, there := t.people[s.ID]; there {
		s.First = min(old.First, s.First)
		s.Last = max(old.Last, s.Last)
		s.Fields = union(old.Fields, s.Fields)
		s.Actions = union(old.Actions, s.Actions)
		s.Writes = mergeWrites(old.Writes, s.Writes)
		all := union(old.Addresses, s.Addresses)
		s.Addresses = all[:min(len(all), maxAddresses)]
		s.MoreAddresses = old.MoreAddresses || s.MoreAddresses || len(all) > maxAddresses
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
		t.last = &last
		t.more = true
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
	a.More = t.more
	a.MoreCalls = t.moreCalls
	a.Refused = t.refused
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
