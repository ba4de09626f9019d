package sysapi

import (
	"time"

	"cloakroom/internal/actions"
)

// The calls that seal and unseal the cluster.
var (
	// The handler writes its own audit entry, because a full disk must not refuse a seal.
	ClusterSeal = Endpoint[OrderSeal, Seal]{Method: "POST", Path: "/v1/sys/seal", Name: "seal",
		Needs: needs(actions.Operate, actions.Custody), Doc: "seals the cluster"}
	// It takes no bearer token: a sealed node cannot check one, and a share is useless without the others.
	NodeUnseal = Endpoint[Share, UnsealStatus]{Method: "POST", Path: "/v1/sys/unseal", Name: "unseal",
		Audited: true, Doc: "submits a custodian's share to unseal the node"}
)

// OrderSeal is the body of [ClusterSeal].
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
	// AgeMillis is how long ago the node was asked, rounded up. It is 0 for the answering node, and for one that was
	// not asked yet.
	AgeMillis int64 `json:"age_ms,omitempty"`
}

// NotReached is the [SealedNode.Reason] of a node whose state is unknown.
const NotReached = "it did not answer"
