package budget

// Gate is the former name of [Limiter].
//
// Deprecated: Use Limiter.
type Gate = Limiter
