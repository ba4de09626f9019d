package sysapi

import (
	"time"

	"cloakroom/internal/actions"
)

// The calls about keys and shares. A call with a share takes no bearer token: a share proves more, and a new
// custodian may have no token yet.
var (
	KeysShow = Endpoint[None, KeysStatus]{Method: "GET", Path: "/v1/sys/keys", Name: "show-keys",
		Needs: needs(actions.Status, actions.Operate, actions.Custody), Doc: "shows the state of keys and shares"}
	KeysRotate = Endpoint[None, KeysStatus]{Method: "POST", Path: "/v1/sys/keys/rotate", Name: "rotate-keys",
		Needs: needs(actions.Operate), Audited: true, Doc: "starts a rotation of the data key"}
	RekeyOpen = Endpoint[RekeyOrder, RekeyStatus]{Method: "POST", Path: "/v1/sys/keys/rekey", Name: "open-rekey", Verb: "order new shares",
		Needs: needs(actions.Custody), Audited: true, Doc: "requests new shares"}
	RekeyCancel = Endpoint[None, None]{Method: "DELETE", Path: "/v1/sys/keys/rekey", Name: "cancel-rekey", Verb: "cancel new shares",
		Needs: needs(actions.Custody), Audited: true, Doc: "cancels the request for new shares"}
	RekeyApprove = Endpoint[Share, RekeyStatus]{Method: "POST", Path: "/v1/sys/keys/rekey/shares", Name: "approve-rekey", Verb: "approve new shares",
		Audited: true, Query: true, Doc: "approves the request for new shares with a current share"}
	RekeyConfirm = Endpoint[Share, ConfirmedShare]{Method: "POST", Path: "/v1/sys/keys/confirm", Name: "confirm-share",
		Audited: true, Repeat: true, Doc: "confirms a new share"}
)

// PhaseIdle is the [KeysStatus.Phase] between two rotations.
const PhaseIdle = "idle"

// KeysStatus is the state of the data key and of the shares.
type KeysStatus struct {
	Version     uint64    `json:"version"`       // of the keyring
	Epoch       int       `json:"epoch"`         // the key epoch under which new data is encrypted
	LowestEpoch int       `json:"lowest_epoch"`  // the oldest key epoch that is not retired
	Rotated     time.Time `json:"rotated"`       // when the latest rotation began, or the cluster was founded
	Next        time.Time `json:"next,omitzero"` // when keys.rotate_every starts the next one

	Phase string    `json:"phase"` // idle, stage, switch, rewrap, forget or retire
	Since time.Time `json:"since,omitzero"`
	Stuck bool      `json:"stuck,omitempty"` // the phase has lasted too long
	// Records and Waits are only in the answer of [KeysShow], which asks all nodes.
	Records int      `json:"records_left,omitempty"` // records that are not rewrapped yet
	Waits   []string `json:"waits_for,omitempty"`    // what holds the phase back
	// RemovedDisks names the removed nodes whose disks may hold writes that a shard has lost. After a rotation, the
	// cluster's keys no longer open their logs. The schedule starts no rotation meanwhile.
	RemovedDisks []string `json:"removed_disks,omitempty"`

	Shares    *ShareSet `json:"shares,omitempty"`
	NewShares *ShareSet `json:"new_shares,omitempty"` // the next set, until its custodians have confirmed their shares
}

// ShareSet describes one set of shares.
type ShareSet struct {
	Fingerprint string    `json:"fingerprint"`
	Threshold   int       `json:"threshold"`
	Count       int       `json:"count"`
	Since       time.Time `json:"since,omitzero"`        // when it replaced another set
	Unconfirmed []int     `json:"unconfirmed,omitempty"` // numbers of the shares that still need their custodian's confirmation
}

// RekeyOrder asks for new shares.
type RekeyOrder struct {
	Custodians []string `json:"custodians"`          // age recipients, one for each share
	Threshold  int      `json:"threshold,omitempty"` // 0: a majority
	Revoke     []string `json:"revoke,omitempty"`    // principals of custodians who leave
}

// RekeyStatus is the state of a [RekeyOrder].
type RekeyStatus struct {
	Order     string `json:"order"` // identifies the order; shares are given for it
	Given     int    `json:"given"` // shares of the current set that approve it
	Needed    int    `json:"needed"`
	LapsesSec int    `json:"lapses_s"`
	Anew      bool   `json:"anew,omitempty"` // this order replaced another, whose shares were dropped
	// Once the order is approved, Deliveries holds each new share, encrypted with age for its custodian.
	NewShares  *ShareSet `json:"new_shares,omitempty"`
	Deliveries [][]byte  `json:"deliveries,omitempty"`
}

// ConfirmedShare is the answer to a custodian who has shown a new share.
type ConfirmedShare struct {
	Number int      `json:"number"`
	Shares ShareSet `json:"shares"` // the share's set; it is in force if none is unconfirmed
	// Completed says that this confirmation was the last one, and has put the set in force.
	Completed bool `json:"completed,omitempty"`
}
