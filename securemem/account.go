package securemem

import "context"

// Account tells a [Pool] which buffers belong to one request. The pool finds it in the context, under [AccountKey].
// Work that asks for a buffer while it holds another needs one, or the pool cannot see that it is part of a deadlock.
type Account struct {
	// Large keeps further buffers out of the reserve. It must not change during a call of the pool.
	Large bool

	// Guarded by Pool.mu.
	held  [zoneCount]int // bytes
	waits int            // queued calls
}

// AccountKey is the context key of an *Account.
type AccountKey struct{}

// WithAccount returns a context with a new account for large work.
func WithAccount(ctx context.Context) context.Context {
	return context.WithValue(ctx, AccountKey{}, &Account{Large: true})
}

// Held returns the bytes in the account's buffers. No other goroutine may be using the account.
func (a *Account) Held() int { return a.held[reserveZone] + a.held[commonZone] }
