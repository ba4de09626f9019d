package state

// View is the state at one moment, for a snapshot. The machine keeps applying entries meanwhile. Until the view is released, the
// machine copies index segments before changing them, and does not wipe freed cells. A View is not safe for concurrent use.
type View struct {
	machine    *Machine
	segments   []*segment // segments in token order; the view holds a reference to each
	header     header
	superseded []supersededWrite
}

// Snapshot returns a view of the state. It copies only references, about one per 10,000 records.
// It fails only if the machine has stopped.
func (m *Machine) Snapshot() (*View, error) {
	m.applyMu.Lock() // between entries, never inside one
	defer m.applyMu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return nil, m.failed
	}
	v := &View{machine: m, segments: m.index.segments(nil), header: m.header(), superseded: m.superseded.list()}
	for _, s := range v.segments {
		s.refCount++
	}
	m.views++
	return v, nil
}

// Applied returns the log index of the last entry in the view.
func (v *View) Applied() uint64 { return v.header.applied }

// Counts returns the numbers of records, living subjects and tombstones in the view.
func (v *View) Counts() (records, living, erased uint64) {
	return v.header.records, v.header.living, v.header.erased
}

// Release releases the view. The last view to be released wipes the cells that were freed meanwhile.
// A second Release does nothing.
func (v *View) Release() {
	m := v.machine
	m.mu.Lock()
	m.index.releaseAll(v.segments)
	if v.segments != nil {
		m.views--
	}
	v.segments = nil
	m.mu.Unlock()
	for m.wipeDeferred() {
	}
}

// wipeAtOnce is how many deferred cells are wiped each time the lock is taken. One takes about 50 ns.
const wipeAtOnce = 4096

// wipeDeferred wipes up to wipeAtOnce deferred cells, unless a view exists. It reports whether the
// caller should call it again.
func (m *Machine) wipeDeferred() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.views > 0 || len(m.deferred) == 0 {
		return false
	}
	rest := max(len(m.deferred)-wipeAtOnce, 0)
	for _, cell := range m.deferred[rest:] {
		m.wipe(cell.ref, cell.flags)
	}
	m.deferred = m.deferred[:rest]
	if rest == 0 {
		m.deferred = nil
	}
	return rest > 0
}
