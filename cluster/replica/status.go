package replica

// Status describes a replica for operators.
type Status struct {
	Group       string
	Identity    Identity
	Generation  uint32
	Leading     bool
	Leader      Identity // the leader that this replica knows of; zero if unknown
	Term        uint64
	LastIndex   uint64 // newest entry in the log
	Commit      uint64
	Applied     uint64 // all entries up to here have had their effect
	LogBytes    int    // live entries, in memory or on disk
	LogMapped   int    // memory of the log: with a store its tail, otherwise all of it and spares
	LogBudget   int    // size at which writers wait
	Compactions uint64
	Parked      string // the reason, or "" if the replica is not parked
}

// Status returns the replica's current status.
func (r *Replica) Status() Status {
	used, mapped := r.log.size()
	progress := r.Progress()
	s := Status{
		Group: r.cfg.Group, Identity: r.cfg.Identity, Generation: r.cfg.Generation,
		Leading: r.Leads(), Term: progress.Term, LastIndex: progress.Last,
		Commit: progress.Commit, Applied: progress.Applied, LogBytes: used, LogMapped: mapped,
		LogBudget: r.log.budget(), Compactions: r.compactions.Load(),
	}
	s.Leader, _ = r.Leader()
	if reason := r.parked.Load(); reason != nil {
		s.Parked = (*reason).Error()
	}
	return s
}
