package operator

import "cloakroom/internal/sysapi"

// The documents that the interfaces of [Config] take and return.
type (
	Public           = sysapi.Public
	UnsealStatus     = sysapi.UnsealStatus
	Drain            = sysapi.Drain
	Grant            = sysapi.Grant
	Principal        = sysapi.Principal
	Request          = sysapi.Request
	Asked            = sysapi.Asked
	RecoveryOrder    = sysapi.RecoveryOrder
	RecoveryShares   = sysapi.RecoveryShares
	RecoveryProgress = sysapi.RecoveryProgress
	RecoveryPlan     = sysapi.RecoveryPlan
	ShardPlan        = sysapi.ShardPlan
	Loss             = sysapi.Loss
	Setting          = sysapi.Setting
	AuditHead        = sysapi.AuditHead
)

// Node is [sysapi.Node] with the condition as a struct of its own, which the
// status of a node embeds too. A test checks that both have the same fields.
type Node struct {
	Name        string `json:"name"`
	State       string `json:"state"`                 // pending, member, draining, removed
	Address     string `json:"address,omitempty"`     // of its cluster port
	API         string `json:"api,omitempty"`         // where callers reach it
	Zone        string `json:"zone,omitempty"`        // what fails together
	Fingerprint string `json:"fingerprint,omitempty"` // of its TLS key
	Alive       bool   `json:"alive"`                 // heard lately
	Here        bool   `json:"here,omitempty"`        // the node that was asked
	Boot        uint64 `json:"boot,omitempty"`        // how often it has started
	Replicas    int    `json:"replicas"`
	Leads       int    `json:"leads"`
	Waits       bool   `json:"waits,omitempty"` // until a custodian admits it
	Drain       *Drain `json:"drain,omitempty"` // of one that is draining
	Condition
}

// Condition is what a node says of itself when it is asked; of one that does not answer
// nothing is known.
type Condition struct {
	Version    string `json:"version,omitempty"`     // of its program
	Level      uint32 `json:"level,omitempty"`       // the newest that its program knows
	DiskFree   int64  `json:"disk_free,omitempty"`   // bytes, in its folder
	MemoryFree int64  `json:"memory_free,omitempty"` // bytes of records that deposits may still bring
	DiskLow    bool   `json:"disk_low,omitempty"`    // it is nearly full
	MemoryLow  bool   `json:"memory_low,omitempty"`  // the same
}
