// Package sysapi holds the documents of the operator API, /v1/sys. The server
// (node/operator), the Go client and the command line all use these types.
//
// Package client releases most of them under aliases, so their fields must stay.
// docs/operator.yaml describes the wire.
package sysapi

import "time"

// Setting is one setting of the whole cluster, by its name in a node's file.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Fixed says why it can't be changed; "": it can.
	Fixed string `json:"fixed,omitempty"`
}

// AuditHead is the last audit entry that a node reported in one life (one run of
// its process).
type AuditHead struct {
	Node string    `json:"node"`
	Life string    `json:"life"`
	Seq  uint64    `json:"seq"`  // number of the latest entry
	Hash string    `json:"hash"` // in hex, over it and all before it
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
