//go:build unix && !linux

package securemem

import "golang.org/x/sys/unix"

// harden disables core dumps, the only step that is portable beyond Linux. m.mu is held.
func (m *Memory) harden() []Check {
	err := unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{})
	return []Check{
		{Name: "core_limit", OK: err == nil, Detail: "RLIMIT_CORE 0"},
		{Name: "self_read", OK: false, Detail: "not tested: needs Linux"},
	}
}
