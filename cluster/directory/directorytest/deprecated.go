package directorytest

// Deprecated: Use [Walk.Incarnation].
func (w *Walk) Life() string { return w.Incarnation() }
