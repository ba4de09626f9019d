package audit

// Trouble describes the file's failure and its consequence, in words that can follow "the audit log"
// in a sentence. It returns "" while the file works.
func (l *Log) Trouble() string {
	switch {
	case l.healthy(l.cfg.Now()):
		return ""
	case l.cfg.OnFailure == Count:
		return "cannot be written, so requests go unrecorded"
	}
	return "cannot be written, so the node refuses requests"
}
