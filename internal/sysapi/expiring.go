package sysapi

import "time"

// Expiring counts the values in the whole cluster that expire within 30 days. Provisional people are left out.
type Expiring struct {
	Counted time.Time       `json:"counted,omitzero"` // zero until the node has counted every shard
	Fields  []ExpiringField `json:"fields,omitempty"` // only those with such values

	Schema    uint32    `json:"-"` // the epoch of the schema by which the node has counted
	Unclaimed Unclaimed `json:"-"` // of the same count; the status has it only at the operator port
}

// Unclaimed counts the provisional people who still have a value.
type Unclaimed struct {
	People        int       `json:"people"`
	First         time.Time `json:"first"`          // when the first of them expires
	ClaimsStopped bool      `json:"claims_stopped"` // nearly none of a domain's latest sign-ups was claimed
}

// ExpiringField is one field of [Expiring].
type ExpiringField struct {
	Field  string    `json:"field"`
	Values int       `json:"values"`
	First  time.Time `json:"first"` // when the first of them expires

	Outdated  int       `json:"outdated,omitzero"`  // those of Values that have the expiry of an earlier, shorter retention
	Shortened int       `json:"shortened,omitzero"` // those of Values that a shorter retention will end earlier
	From      time.Time `json:"from,omitzero"`      // when that retention begins to apply
}
