package directory

// RestoreHistory sums up the restores through which a cluster's state has gone. Any of them may have been a rehearsal,
// beside which the original went on to erase people. The zero value means that there was none.
type RestoreHistory struct {
	// Known is the earliest [Restore.Known], in Unix milliseconds. It is 0 if Incomplete is set and no time is known.
	Known int64 `json:"known_ms,omitempty"`
	// Incomplete says that there may have been an earlier restore, whose time was not kept.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Restores returns the history of all restores, including the last.
func (v *View) Restores() RestoreHistory {
	if v.Restore == nil {
		return RestoreHistory{}
	}
	history := v.EarlierRestores()
	if history.Known == 0 || v.Restore.Known < history.Known {
		history.Known = v.Restore.Known
	}
	return history
}

// EarlierRestores returns the history of the backup from which the cluster was last restored. A restore below level 10
// does not keep it, so any other lineage may then have begun with a restore.
func (v *View) EarlierRestores() RestoreHistory {
	switch {
	case v.Restore == nil:
		return RestoreHistory{}
	case v.Restore.Earlier != nil:
		return *v.Restore.Earlier
	}
	return RestoreHistory{Incomplete: v.Lineage.Serial > 1}
}
