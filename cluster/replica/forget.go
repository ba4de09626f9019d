package replica

// Forget asks a replica to replace its log, in files or in memory, so that it holds no data that has
// been removed from the state so far. It returns immediately; [Replica.Forgotten] reports the progress.
//
// No file is deleted before the group has committed a later entry, so a group without a majority
// keeps its files.
func (r *Replica) Forget() { r.forgetting.Store(true) }

// Forgotten returns an index such that no file holds data that was removed at or before it. It returns 0
// if no Forget has completed since the replica started.
func (r *Replica) Forgotten() uint64 { return r.forgotten.Load() }

// forget takes the next step of [Replica.Forget]. The first step ends the current log file. Once a later entry is applied, the
// second step takes a snapshot and deletes the older files. forget returns false after a disk error.
func (r *Replica) forget() bool {
	var err error
	switch {
	case r.cutIndex == 0 && r.cfg.Store == nil:
		r.cutIndex = r.raft.LastIndex()
	case r.cutIndex == 0:
		r.cutIndex, err = r.cfg.Store.Cut()
	case r.AppliedIndex() > r.cutIndex:
		// Drop the entries from memory too, or a new replica would receive and store them.
		if !r.compact(r.cutIndex) {
			return false
		}
		if r.cfg.Store != nil {
			err = r.cfg.Store.Forgotten(r.cutIndex)
		} else if first, _ := r.log.FirstIndex(); first != 0 && first <= r.cutIndex {
			return true // the snapshot failed; the next tick tries again
		}
		if err == nil {
			r.forgetting.Store(false)
			r.forgotten.Store(r.cutIndex)
			r.cutIndex = 0
		}
	}
	if err != nil && r.stopped() == nil {
		r.cutIndex = 0
		r.cfg.Logger.Warn("what was erased is still in the files of a shard; trying again", "group", r.cfg.Group, "error", err)
	}
	return err == nil
}
