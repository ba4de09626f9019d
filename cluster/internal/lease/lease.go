// Package lease keeps the records of read leases. A group's leader has a [Table] of the leases that it
// has granted, and each replica has a [Holder], which says until when it may answer reads. LEASES.md of
// package cluster has the protocol and the reason for each rule.
//
// The leader calls [Table.Record] for each lease that it grants. The replica applies its log up to the
// returned index and calls [Holder.Extend]. A read calls [Holder.Until], copies its records, and then
// checks the clock. Before the leader acknowledges an erasure, it waits for the replicas that
// [Table.Before] returns, and until the time that [Table.PriorLeaseExpiry] returns.
//
// All times are the uptime of one node's machine, which is never set back. The package reads no clock
// and sends nothing. Its types are safe for concurrent use.
package lease

import (
	"sync/atomic"
	"time"
)

// Usable returns how much of a lease of that length its holder may use. The rest is a margin for clock
// drift: if the leader's clock runs less than a ninth faster than the holder's, the holder stops using
// the lease before it expires at the leader.
func Usable(length time.Duration) time.Duration { return length - length/10 }

// Holder records until when one replica may answer reads from its own state. The zero value holds
// no lease.
type Holder struct{ until atomic.Int64 }

// Extend allows the replica to answer reads up to the time until. The replica must already have applied
// the index of the lease. Extend never shortens the lease, because grants may arrive in any order.
func (h *Holder) Extend(until time.Duration) {
	for {
		now := h.until.Load()
		if int64(until) <= now || h.until.CompareAndSwap(now, int64(until)) {
			return
		}
	}
}

// Until returns the time until which the replica may answer reads. A read must call it before it
// copies data, and check the clock afterwards. A lease that arrives after the copy may cover an index
// that the copy lacks.
func (h *Holder) Until() time.Duration { return time.Duration(h.until.Load()) }
