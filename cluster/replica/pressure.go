package replica

// pressure says what the length of a log calls for. Each degree includes those below it, so writers never wait for a
// snapshot that is not due.
type pressure int

const (
	noPressure pressure = iota
	snapshotDue
	writersWait
)

// logUsage holds the facts from which the pressure on a log follows. Sizes are in bytes.
type logUsage struct {
	fixed bounds // set by Config.LogBudget
	grown bounds // in proportion to the state; in force only if grows is set
	grows bool

	used    int // all entries
	applied int // the entries that the machine has applied
	entries int // the number of those

	lowDisk bool // the disk lacks the room for a log that grows
	early   bool // a snapshot is wanted, however short the log is
}

// pressure alone decides when a snapshot is due, and when writers wait.
func (u logUsage) pressure() pressure {
	switch {
	case u.atBudget():
		return writersWait
	case u.early || u.long():
		return snapshotDue
	}
	return noPressure
}

// atBudget reports whether the log has no room for further writes. Here and in long, entries that are not applied yet
// do not count against bounds that depend on the state, because they have not added to its size.
func (u logUsage) atBudget() bool {
	if u.grows {
		return u.applied >= u.grown.budget
	}
	return u.used >= u.fixed.budget
}

// long reports whether the log should get a snapshot now, so that writers need not wait later.
func (u logUsage) long() bool {
	switch {
	case !u.grows:
		return u.applied >= u.fixed.full || u.used >= maxThreshold(u.fixed.budget)
	case u.applied < u.fixed.full:
		return false
	case u.lowDisk:
		return true
	}
	return u.applied+u.entries*entryCost >= u.grown.full
}
