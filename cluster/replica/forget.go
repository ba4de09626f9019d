package replica

// Forget has a replica with a store rid its files of all that was removed so far. It
// returns immediately; [Replica.Forgotten] tells how far that has come.
//
// Nothing goes before the group has committed a later entry, so a group without a majority
// keeps its files.
func (r *Replica) Forget() { r.forgetting.Store(r.cfg.Store != nil) }

// Forgotten returns an index up to which no file holds what was removed; 0 if that is not
// known of any since the replica started.
func (r *Replica) Forgotten() uint64 { return r.forgotten.Load() }

// forget takes the next step of that. It returns false if the disk refused it.
func (r *Replica) forget() bool {
	var err error
	switch {
	case r.cut == 0:
		r.cut, err = r.cfg.Store.Cut()
	case r.AppliedIndex() > r.cut:
		// From memory too: a new replica would be sent those entries, and write them down.
		if !r.compact(r.cut) {
			return false
		}
		if err = r.cfg.Store.Forgotten(r.cut); err == nil {
			r.forgetting.Store(false)
			r.forgotten.Store(r.cut)
			r.cut = 0
		}
	}
	if err != nil && r.stopped() == nil {
		r.cut = 0
		r.cfg.Logger.Warn("what was erased is still in the files of a shard; trying again", "group", r.cfg.Group, "error", err)
	}
	return err == nil
}
