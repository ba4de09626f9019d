package audit

// Trouble says what is wrong with the file and what follows from it, as the predicate of a
// sentence. It returns "" while the file works.
func (l *Log) Trouble() string {
	switch {
	case l.works(l.cfg.Now()):
		return ""
	case l.cfg.OnFailure == Count:
		return "cannot be written, so requests go unrecorded"
	}
	return "cannot be written, so the node refuses requests"
}
