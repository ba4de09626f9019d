package sysapi

// SetAddresses is the body of POST /v1/sys/addresses.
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
