package sysapi

import "time"

// RecoveryOrder is the recovery that custodians agree to with their shares.
type RecoveryOrder struct {
	Gone []string // nodes that will not come back
	From string   // absolute path of a copied folder on the node's machine; "": none
}

// RecoveryShares counts the custodians who have agreed to an order.
type RecoveryShares struct {
	Given     int    `json:"given"`
	Needed    int    `json:"needed"`
	LapsesSec int    `json:"lapses_s"`
	Anew      bool   `json:"anew,omitempty"`   // shares for another order were dropped
	Ticket    string `json:"ticket,omitempty"` // with the last share: it names the recovery
}

// RecoveryProgress is the state of a recovery.
type RecoveryProgress struct {
	State string        `json:"state"` // planning, planned, recovering, recovered or failed
	Plan  *RecoveryPlan `json:"plan,omitempty"`
	Error string        `json:"error,omitempty"`
}

// RecoveryPlan is what a recovery does once it is confirmed.
type RecoveryPlan struct {
	// Alone: the directory goes on from one copy, which knows nothing after Newest.
	Alone    bool        `json:"alone"`
	Newest   time.Time   `json:"newest,omitzero"`
	Shards   []ShardPlan `json:"shards"`
	WaitSec  int         `json:"wait_s"` // until the leases of the missing nodes are over
	Warnings []string    `json:"warnings,omitempty"`
}

// ShardPlan names the copy from which one shard recovers.
type ShardPlan struct {
	Shard  int       `json:"shard"`
	Had    int       `json:"had"`              // subjects, as the directory was last told
	Kept   int       `json:"kept"`             // subjects in the copy
	Node   string    `json:"node,omitempty"`   // that has the copy; "": there is none
	Backup bool      `json:"backup,omitempty"` // the copy is in the folder of the order
	Newest time.Time `json:"newest,omitzero"`  // of the copy
}

// Loss is what a shard has lost, until an operator accepts it.
type Loss struct {
	Shard   int  `json:"shard"`
	Had     int  `json:"had"`     // subjects, as the directory was last told
	Kept    int  `json:"kept"`    // subjects in the copy that it went on from
	Stopped bool `json:"stopped"` // it has no majority, and answers nothing
}

// FollowRecovery is the body of POST /v1/sys/recovery.
type FollowRecovery struct {
	Ticket  string `json:"ticket"`
	Confirm bool   `json:"confirm"`
}
