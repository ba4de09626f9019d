package approval

// Deprecated: use [TTL].
const Life = TTL
