package directory

// NoteMemoryOnly sets [View.MemoryOnly], unless the cluster keeps people on disk.
type NoteMemoryOnly struct{}

func noteMemoryOnly(next *View) Result {
	switch {
	case next.MemoryOnly:
		return already()
	case next.Settings.RecoveryMode != "none":
		return conflict("the cluster keeps people on disk")
	}
	next.MemoryOnly = true
	return Result{}
}
