package replica

import "context"

// Deprecated: Use [Replica.AwaitSpace].
func (r *Replica) AwaitRoom(ctx context.Context) error { return r.AwaitSpace(ctx) }

// Deprecated: Use [Replica.ProposeNoop].
func (r *Replica) Nudge() { r.ProposeNoop() }

// Deprecated: Use [Replica.Persist].
func (r *Replica) Settle(store Store) error { return r.Persist(store) }

// Deprecated: Use [WriteSeed].
func Sow(cfg Config) error { return WriteSeed(cfg) }
