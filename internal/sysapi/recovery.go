package sysapi

import (
	"time"

	"cloakroom/internal/actions"
)

// The calls about lost nodes and disks. A recovery takes no bearer token, because the directory that knows the
// principals may be lost.
var (
	RecoveryAgree = Endpoint[Share, RecoveryShares]{Method: "POST", Path: "/v1/sys/recovery/shares", Name: "order-recovery",
		Audited: true, Query: true, Doc: "submits a custodian's share for a recovery, or to accept a restore"}
	RecoveryNameRecipients = Endpoint[Recipients, NamedRecipients]{Method: "POST", Path: "/v1/sys/recovery/recipients", Name: "name-recipients",
		Doc: "names the recipients of the new shares and tokens when a recovery replaces the keys"}
	RecoveryFollow = Endpoint[FollowRecovery, RecoveryProgress]{Method: "POST", Path: "/v1/sys/recovery", Name: "follow-recovery",
		Doc: "shows or confirms the plan of a recovery"}
	LossesList = Endpoint[None, LossList]{Method: "GET", Path: "/v1/sys/losses", Name: "list-losses",
		Needs: needs(actions.Operate), Query: true, Doc: "lists the shards that may have lost subjects"}
	LossesAccept = Endpoint[None, LossList]{Method: "DELETE", Path: "/v1/sys/losses", Name: "accept-loss",
		Needs: needs(actions.Operate), Audited: true, Query: true, Doc: "accepts that shards have permanently lost subjects"}
	NodesWiped = Endpoint[None, None]{Method: "DELETE", Path: "/v1/sys/nodes/{name}/files", Name: "note-wiped", Verb: "note wiped disk",
		Needs: needs(actions.Operate), Audited: true, Repeat: true, Doc: "records that the node's disk is wiped"}
)

// RecoveryOrder is the recovery that custodians agree to with their shares.
type RecoveryOrder struct {
	Gone []string // nodes that will not come back
	From string   // absolute path of a backup file or a copied folder on the node's machine; "": none

	// NewKeys replaces the keys, the shares and all principals. It needs a sealed node, and cannot be combined with Gone.
	NewKeys *Recipients
	// AcceptUnknownErasures lets a restored cluster show and store values. No other field may be set with it.
	AcceptUnknownErasures bool
}

// RecoveryShares counts the custodians who have given their share for one [RecoveryOrder].
type RecoveryShares struct {
	Given     int    `json:"given"`
	Needed    int    `json:"needed"`
	LapsesSec int    `json:"lapses_s"`
	Anew      bool   `json:"anew,omitempty"`   // this order replaced another, whose shares were dropped
	Ticket    string `json:"ticket,omitempty"` // identifies the recovery; set in the answer to the last share
	// UnknownSince is the [Restore.UnknownSince] that an order with AcceptUnknownErasures accepts. A sealed node may not know it.
	UnknownSince time.Time `json:"unknown_since,omitzero"`
	// EarlierRestore is set with UnknownSince if the backup is of a restored cluster.
	EarlierRestore *EarlierRestore `json:"earlier_restore,omitempty"`
	// Accepted says that the restore was accepted before, so that the share was not needed.
	Accepted bool `json:"accepted,omitempty"`
}

// The states of a recovery.
const (
	Planning   = "planning"
	Planned    = "planned"
	Recovering = "recovering"
	Recovered  = "recovered"
	Failed     = "failed"
)

// RecoveryProgress is the state of a recovery.
type RecoveryProgress struct {
	State string        `json:"state"`
	Plan  *RecoveryPlan `json:"plan,omitempty"`
	Error string        `json:"error,omitempty"`
}

// RecoveryPlan is what a recovery does once it is confirmed.
type RecoveryPlan struct {
	// Alone means that the directory continues from a single copy, and loses all changes after Newest.
	Alone    bool        `json:"alone"`
	Newest   time.Time   `json:"newest,omitzero"`
	Shards   []ShardPlan `json:"shards"`
	WaitSec  int         `json:"wait_s"` // seconds until the leases of the missing nodes expire
	Warnings []string    `json:"warnings,omitempty"`
	NewKeys  *NewKeys    `json:"new_keys,omitempty"`
	Unloaded int         `json:"unloaded,omitempty"` // shards that an accepted restore has yet to load
	// Shares is the fingerprint of the shares that are in force afterwards. It is empty with NewKeys.
	Shares string `json:"shares,omitempty"`
	// EarlierRestore is set if the backup of an accepted restore is of a restored cluster.
	EarlierRestore *EarlierRestore `json:"earlier_restore,omitempty"`
}

// ShardPlan names the copy from which one shard recovers.
type ShardPlan struct {
	Shard  int       `json:"shard"`
	Had    int       `json:"had"`              // subjects at the last count that the directory received
	Kept   int       `json:"kept"`             // subjects in the copy
	Node   string    `json:"node,omitempty"`   // the node with the copy; "" if there is no copy
	Backup bool      `json:"backup,omitempty"` // the copy is in the folder [RecoveryOrder.From]
	Newest time.Time `json:"newest,omitzero"`  // the copy has no changes after this time
}

// Loss describes a shard's loss of data that no operator has accepted yet.
type Loss struct {
	Shard   int  `json:"shard"`
	Had     int  `json:"had"`     // subjects at the last count that the directory received
	Kept    int  `json:"kept"`    // subjects in the copy that the shard continued from
	Stopped bool `json:"stopped"` // the shard has no majority, and answers nothing
	// From and Until bound the writes that may be missing from a shard that was lost in memory. From is zero if any earlier
	// write may be missing. Both are zero for a loss below level 10, and after a recovery or a restore.
	From  time.Time `json:"from,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// FollowRecovery is the body of [RecoveryFollow].
type FollowRecovery struct {
	Ticket  string `json:"ticket"`
	Confirm bool   `json:"confirm"`
}

// Recipients are the age public keys for new shares and first bearer tokens. A token without a recipient goes to a custodian.
type Recipients struct {
	Custodians []string `json:"custodians"`
	Threshold  int      `json:"threshold,omitempty"` // 0: a majority
	Operator   string   `json:"operator,omitempty"`
	Access     []string `json:"access,omitempty"`
	Auditor    string   `json:"auditor,omitempty"`
}

// NewKeys describes the keys that a recovery puts in force once it is confirmed.
type NewKeys struct {
	Cluster     string     `json:"cluster"`     // the cluster's new fingerprint
	Fingerprint string     `json:"fingerprint"` // of the node's new TLS key
	Recovery    string     `json:"recovery"`    // fingerprint of the new shares
	Threshold   int        `json:"threshold"`
	Files       []Delivery `json:"files"`
}

// Delivery is a share or a token, as an age file for one person.
type Delivery struct {
	Name string `json:"name"`
	For  string `json:"for"`
	What string `json:"what"`
	Data []byte `json:"data"`
}

// NamedRecipients has the hash by which a [RecoveryOrder] refers to [Recipients].
type NamedRecipients struct {
	Hash string `json:"hash"`
}

// LossList is the answer to [LossesList] and [LossesAccept].
type LossList struct {
	Losses []Loss `json:"losses"`
}
