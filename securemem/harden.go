package securemem

// Harden protects the process from inspection and returns the result of each step. It disables core
// dumps, checks the flags of its regions, checks that the kernel refuses to read its keys, and then
// sets PR_SET_DUMPABLE to 0. [Memory.Status] reports the result too. A second call returns the first result.
//
// A failed step is not an error: the caller decides, by lock mode, whether to go on.
func (m *Memory) Harden() []Check {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hardening == nil {
		m.hardening = m.harden()
	}
	return append([]Check(nil), m.hardening...)
}
