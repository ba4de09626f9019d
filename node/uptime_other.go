//go:build !linux

package node

import "time"

// newUptime returns a monotonic clock that starts at zero. If that clock stops while the machine sleeps,
// a node that has slept may answer from an expired lease. So only Linux is supported in production.
func newUptime() func() time.Duration {
	begin := time.Now()
	return func() time.Duration { return time.Since(begin) }
}
