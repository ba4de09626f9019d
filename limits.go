package cloakroom

// Limits that callers can rely on. No configuration of a node exceeds them.
const (
	// Slots is the number of parts into which pseudonyms are divided; see [Slot].
	Slots = 4096
	// MaxShards is the largest number of data shards.
	MaxShards = 64
	// MaxResolveIDs is the most pseudonyms one resolve may name.
	MaxResolveIDs = 1000
	// MaxBatchSubjects is the most subjects one batch deposit may carry.
	MaxBatchSubjects = 10_000
	// MaxSubjectBytes bounds the sum of a subject's values, in bytes.
	MaxSubjectBytes = 64 << 10
	// MaxSlowValues is the most values of slow fields that one call may read or write.
	MaxSlowValues = 16
	// MaxFields bounds the fields of a schema, retired ones included.
	MaxFields = 64
	// MaxNameBytes bounds the name of a field, purpose, domain, principal or node.
	MaxNameBytes = 64
	// MaxIssuerBytes bounds the name of an issuer, as in the iss of an OpenID Connect ID token.
	MaxIssuerBytes = 255
	// MaxSourceBytes bounds the name that an issuer has for a subject.
	MaxSourceBytes = 1024
	// MaxIdempotencyKeyBytes bounds the Idempotency-Key header.
	MaxIdempotencyKeyBytes = 255
	// MaxEntryBytes bounds one batch of commands before encryption. A single larger
	// command gets a batch of its own.
	MaxEntryBytes = 256 << 10
)

// ValidName reports whether name can be that of a field, purpose, domain,
// principal or node: 1 to [MaxNameBytes] of a-z 0-9 _ - . with a letter first.
func ValidName(name string) bool {
	if len(name) == 0 || len(name) > MaxNameBytes || name[0] < 'a' || name[0] > 'z' {
		return false
	}
	for _, c := range []byte(name) {
		letter := 'a' <= c && c <= 'z' || '0' <= c && c <= '9'
		if !letter && c != '_' && c != '-' && c != '.' {
			return false
		}
	}
	return true
}
