// Package sysapi holds the documents of the operator API, /v1/sys. The server
// (node/operator), the Go client and the command line all use these types.
//
// Package client publishes most of them under aliases, so no field may be removed or renamed.
// docs/operator.yaml describes the wire format.
package sysapi

import "time"

// Setting is one cluster-wide setting. It has the same name as in a node's configuration file.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Fixed says why the setting cannot be changed. It is "" if it can.
	Fixed string `json:"fixed,omitempty"`
}

// AuditHead is the last audit entry that a node reported in one incarnation (one run of
// its process).
type AuditHead struct {
	Node string    `json:"node"`
	Life string    `json:"life"`
	Seq  uint64    `json:"seq"`  // number of the latest entry
	Hash string    `json:"hash"` // chain hash in hex; covers entry Seq and all earlier ones
	At   time.Time `json:"at"`
}

// ChangeSetting is the body of POST /v1/sys/settings/{name}.
type ChangeSetting struct {
	Value string `json:"value"`
}

// CreateDomain is the body of POST /v1/sys/domains.
type CreateDomain struct {
	Name string `json:"name"`
}
