package server

import (
	"sync/atomic"
	"time"
)

// SlowDisk delays each fsync and fdatasync of the servers that it has started. It needs Linux 5.19.
type SlowDisk struct{ delay atomic.Int64 }

// SetDelay sets how much longer each later call takes. Calls wait side by side.
func (d *SlowDisk) SetDelay(delay time.Duration) { d.delay.Store(int64(delay)) }
