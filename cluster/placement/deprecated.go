package placement

// Deprecated: Use [Health].
type Sight = Health
