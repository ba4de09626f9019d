package sysapi

import "time"

// OrderSeal is the body of POST /v1/sys/seal.
type OrderSeal struct {
	DestroyData bool `json:"destroy_data,omitempty"` // the caller accepts that recovery.mode none loses all data
}

// Seal is an order to seal the cluster, and how far it has come.
type Seal struct {
	At    time.Time    `json:"at"`
	Nodes []SealedNode `json:"nodes"` // the answering node comes first
}

// SealedNode says whether one node has obeyed an order to seal.
type SealedNode struct {
	Name   string `json:"name"`
	Sealed bool   `json:"sealed"`           // it has stopped serving, and its keys are gone or about to go
	Stored bool   `json:"stored"`           // the order is on its disk
	Reason string `json:"reason,omitempty"` // why it is not sealed
}

// NotReached is the [SealedNode.Reason] of a node whose state is unknown.
const NotReached = "it did not answer"
