package audittrail

import (
	"hash/maphash"
	"maps"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/audit"
	"cloakroom/node/record"
)

// canarySet has one bit for each canary of a canaryTable.
type canarySet [directory.MaxCanaries / 64]uint64

// tableSlots is large enough that about one seed in 55 gives each of 256 canaries its own slot.
const tableSlots = 8192

// canaryTable recognises canaries by a perfect hash.
type canaryTable struct {
	canaries []*directory.Canary
	seed     maphash.Seed
	slots    [tableSlots]uint8             // index into canaries
	hashes   [directory.MaxCanaries]uint64 // hash of each canary, in the order of canaries
	suspends map[string]canarySet          // caches the results of suspending, by principal
}

// newTable tries random seeds until each canary has its own slot. ids has the pseudonym of each canary.
func newTable(canaries []*directory.Canary, ids []cloakroom.Pseudonym) *canaryTable {
	t := &canaryTable{canaries: canaries, suspends: map[string]canarySet{}}
	for collides := true; collides; {
		t.seed = maphash.MakeSeed()
		clear(t.slots[:])
		for i := range ids {
			t.hashes[i] = maphash.Bytes(t.seed, ids[i][:])
			t.slots[t.hashes[i]%tableSlots] = uint8(i)
		}
		overwritten := func(h uint64) bool { return t.hashes[t.slots[h%tableSlots]] != h }
		collides = slices.ContainsFunc(t.hashes[:len(ids)], overwritten)
	}
	return t
}

// match adds the canaries among ids to found. No branch depends on whether an id is a canary.
func (t *canaryTable) match(found *canarySet, ids []cloakroom.Pseudonym) {
	for i := range ids {
		h := maphash.Bytes(t.seed, ids[i][:])
		at := t.slots[h%tableSlots]
		differs := t.hashes[at] ^ h
		equal := (differs|-differs)>>63 ^ 1 // 1 if differs is 0, and otherwise 0
		found[at/64] |= equal << (at % 64)
	}
}

// suspending returns the canaries for whose reading this principal is suspended.
func (t *canaryTable) suspending(principal string) canarySet {
	set, known := t.suspends[principal]
	if !known {
		for i, c := range t.canaries {
			if c.Suspends(principal) {
				set[i/64] |= 1 << (i % 64)
			}
		}
		t.suspends[principal] = set
	}
	return set
}

// reader is a caller, together with the canaryTable that its reads were matched against.
type reader struct {
	table              *canaryTable
	principal, address string
}

// watch notes which canaries each caller has read. It does the same work for every read, so timing
// does not reveal a canary. [alarms] evaluates the notes later.
type watch struct {
	mu      sync.Mutex
	epoch   uint64 // epoch of the view that table comes from
	table   *canaryTable
	matches map[reader]canarySet
	blocked map[string]uint64 // keyed by principal; not zero while its suspension is pending
	found   map[alarm]bool    // see [Trail.ReportCanary]
}

// note matches one read against the canaries of a view. See [Trail.Record] for shown and primaries.
func (w *watch) note(
	view *directory.View, records *record.Codec, e *audit.Entry, shown, primaries []cloakroom.Pseudonym,
) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if view.Epoch > w.epoch {
		if err := w.updateTable(view, records); err != nil {
			return err
		}
	}
	who := reader{w.table, e.Principal, e.Address}
	found := w.matches[who]
	w.table.match(&found, shown)
	w.table.match(&found, primaries)
	var suspend uint64
	for i, word := range w.table.suspending(e.Principal) {
		suspend |= word & found[i]
	}
	w.matches[who] = found
	w.blocked[e.Principal] |= suspend
	return nil
}

// ReportCanary reports whether a subject is a canary, and raises the alarm if so. It is for a call that has found the
// subject by a value, and does not show it. It suspends nobody, because an honest caller can type part of any name.
func (t *Trail) ReportCanary(e *audit.Entry, subject cloakroom.RecordToken) (is bool) {
	for _, c := range t.cluster.Directory().Canaries {
		if c.Subject == directory.ID(subject) {
			t.watch.mu.Lock()
			t.watch.found[alarm{canary: c.Name, principal: e.Principal, address: e.Address, found: true}] = true
			t.watch.mu.Unlock()
			is = true
		}
	}
	return is
}

// updateTable rebuilds the table if the view has other canaries. w.mu is held.
func (w *watch) updateTable(view *directory.View, records *record.Codec) (err error) {
	if w.table == nil || !slices.Equal(w.table.canaries, view.Canaries) {
		ids := make([]cloakroom.Pseudonym, len(view.Canaries))
		defer clear(ids)
		for i, c := range view.Canaries {
			if ids[i], err = records.IDOf(cloakroom.SubjectField, cloakroom.RecordToken(c.Subject)); err != nil {
				return err
			}
		}
		w.table = newTable(view.Canaries, ids)
	}
	w.epoch = view.Epoch
	return nil
}

// isBlocked reports whether a principal's suspension is pending.
func (w *watch) isBlocked(principal string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.blocked[principal] != 0
}

// unblock ends the local block of a principal, once the directory has decided on its suspension.
func (w *watch) unblock(principal string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.blocked, principal)
}

// drain returns the reads of canaries since its last call, and the principals to suspend.
func (w *watch) drain() (raised []alarm, suspend []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for who, found := range w.matches {
		for i, c := range who.table.canaries {
			if found[i/64]>>(i%64)&1 != 0 {
				raised = append(raised, alarm{
					canary:    c.Name,
					principal: who.principal,
					address:   who.address,
					suspends:  c.Suspends(who.principal),
				})
			}
		}
	}
	raised = slices.AppendSeq(raised, maps.Keys(w.found))
	clear(w.matches)
	clear(w.found)
	for principal, blocked := range w.blocked {
		if blocked != 0 {
			suspend = append(suspend, principal)
		} else {
			delete(w.blocked, principal)
		}
	}
	return raised, suspend
}
