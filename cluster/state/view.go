package state

// View is the state at one moment, for a snapshot. While it lives, the machine
// goes on: what the view refers to is copied before it is changed, and slots
// that are freed stay as they are. Its methods are for one goroutine.
type View struct {
	machine  *Machine
	segments []*segment // held; in token order
	header   header
	passed   []passedWrite
}

// Snapshot returns a view of the state. It copies references, about one for
// each 10,000 records. It fails only on a machine that stopped.
func (m *Machine) Snapshot() (*View, error) {
	m.turn.Lock() // between entries, never inside one
	defer m.turn.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return nil, m.failed
	}
	v := &View{machine: m, segments: m.index.segments(nil), header: m.header(), passed: m.passed.list()}
	for _, s := range v.segments {
		s.holders++
	}
	m.views++
	return v, nil
}

// Applied returns the log index of the last entry in the view.
func (v *View) Applied() uint64 { return v.header.applied }

// Counts returns how many records are in the view, how many subjects are
// living and how many marks of erased ones there are.
func (v *View) Counts() (records, living, erased uint64) {
	return v.header.records, v.header.living, v.header.erased
}

// Release ends the view. A second Release does nothing.
func (v *View) Release() {
	m := v.machine
	m.mu.Lock()
	m.index.releaseAll(v.segments)
	if v.segments != nil {
		m.views--
	}
	v.segments = nil
	m.mu.Unlock()
	for m.wipeParked() {
	}
}

// wipeAtOnce is how many parked slots are wiped in one hold of the lock, at
// about 50 ns each.
const wipeAtOnce = 4096

// wipeParked wipes some parked slots, unless a view lives. It reports whether
// there are more to wipe now.
func (m *Machine) wipeParked() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.views > 0 || len(m.parked) == 0 {
		return false
	}
	rest := max(len(m.parked)-wipeAtOnce, 0)
	for _, slot := range m.parked[rest:] {
		m.wipe(slot.ref, slot.mark)
	}
	m.parked = m.parked[:rest]
	if rest == 0 {
		m.parked = nil
	}
	return rest > 0
}
