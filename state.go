package cloakroom

// State describes a pseudonym or a source as a deposit would find it.
type State string

// The states. The state of the pseudonym takes precedence over that of the source.
const (
	StateStored     State = "stored"     // the person exists, even if no read returns them
	StateErased     State = "erased"     // the pseudonym never takes a value again
	StateBlocked    State = "blocked"    // the source must not get a new person
	StateRestricted State = "restricted" // the source belongs to a person with a restriction or an objection
	StateAbsent     State = "absent"     // none of these
)
