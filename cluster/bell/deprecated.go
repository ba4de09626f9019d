// Package bell wakes goroutines that wait for a condition.
//
// Deprecated: The cluster uses an internal package for that.
package bell

import "cloakroom/cluster/internal/notify"

// Bell broadcasts a wake-up to all waiters. The zero value is ready to use.
type Bell struct{ notify.Notifier }

// Ring wakes all waiters.
func (b *Bell) Ring() { b.Notify() }
