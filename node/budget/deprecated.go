package budget

import "time"

// Gate is the former name of [Limiter].
//
// Deprecated: Use Limiter.
type Gate = Limiter

// ClaimTime is the former name of [Limiter.DebitTime].
//
// Deprecated: Use DebitTime.
func (lim *Limiter) ClaimTime() time.Duration { return lim.DebitTime() }
