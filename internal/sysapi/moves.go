package sysapi

import "cloakroom/internal/actions"

// AddressesSet is the call for nodes that have moved.
var AddressesSet = Endpoint[SetAddresses, Moves]{Method: "POST", Path: "/v1/sys/addresses", Name: "set-addresses",
	Needs: needs(actions.Operate, actions.Custody), Audited: true, Doc: "registers new addresses of nodes; an operator and a custodian must both call it, except in a single-person cluster"}

// SetAddresses is the body of [AddressesSet].
type SetAddresses struct {
	Addresses map[string]string `json:"addresses"` // host:port of the cluster port, by node
}

// Moves is the answer to [SetAddresses].
type Moves struct {
	Moves []Move `json:"moves"`
}

// Move is a new address of a node.
type Move struct {
	Node       string `json:"node"`
	Registered string `json:"registered"` // the address until now
	Address    string `json:"address"`
	// Needs says who has yet to confirm the address: "operator", "custodian" or "".
	Needs string `json:"needs,omitempty"`
}
