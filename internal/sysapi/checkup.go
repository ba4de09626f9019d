package sysapi

import "fmt"

// FullDisk is the number of free bytes below which a replica cannot begin the next file of its log.
const FullDisk = 4 << 20

// Checkup holds the answers of all nodes, collected for one status.
type Checkup struct {
	Replication int           `json:"replication"`
	Nodes       []NodeCheckup `json:"nodes"`

	DirectoryVoters int       `json:"directory_voters,omitempty"` // the intended number
	Shortage        *Shortage `json:"shortage,omitempty"`
	// Rebalancing says that a replica is moving to another node, or is about to.
	Rebalancing bool `json:"rebalancing,omitempty"`
	// LevelHolds says what keeps the cluster's level from rising by itself.
	LevelHolds []string `json:"level_holds,omitempty"`
}

// Shortage is the room for replicas that the cluster lacks now, or would lack after the loss of one node.
type Shortage struct {
	Bytes  int64  `json:"bytes"`
	Shards []int  `json:"shards,omitempty"` // shards that have too few copies now because of it
	Text   string `json:"text"`
	Action string `json:"action"`
}

// NodeCheckup is one node's part of a [Checkup].
type NodeCheckup struct {
	Name    string   `json:"name"`
	Answers bool     `json:"answers"`
	Refusal string   `json:"refusal,omitempty"` // the problem type of its /readyz
	Unheard []string `json:"unheard,omitempty"` // nodes that it has not heard from
	Behind  int      `json:"behind,omitempty"`  // number of the node's voters that are out of service or have not caught up
	Stopped bool     `json:"stopped,omitempty"` // the node shut down cleanly a short while ago
	Missed  bool     `json:"missed,omitempty"`  // the node has been unreachable for longer than a restart takes

	Unresolved bool `json:"unresolved,omitempty"` // the host name in its address does not resolve
	// ClosedTo lists nodes that cannot connect to its cluster port, although it runs.
	ClosedTo []string `json:"closed_to,omitempty"`
	// SlowTo lists nodes that can connect to its cluster port, but get no answer in time.
	SlowTo []string `json:"slow_to,omitempty"`
	// NeedsLimit is the memory.limit, in bytes, to give a stopped node that would be full on its return.
	NeedsLimit int64 `json:"needs_limit,omitempty"`
	// OldProgram is the version with which the node last tried to start, if that lacks the cluster's level.
	OldProgram string `json:"old_program,omitempty"`
	// WaitsFor is the node's [Public.WaitsFor]. Without a Refusal, it says why the handshake with the node fails.
	WaitsFor *Warning `json:"waits_for,omitempty"`
	// Indexing is set while the node builds its search index after a start, and makes progress.
	Indexing *IndexProgress `json:"indexing,omitempty"`
}

// IndexProgress says how much of its search index a node has built.
type IndexProgress struct {
	Shards  int `json:"shards"`  // shards with a replica on the node
	Indexed int `json:"indexed"` // number of those shards that are indexed
}

// String returns a phrase such as "3 of 16 shards done".
func (p IndexProgress) String() string {
	return fmt.Sprintf("%d of %d shards done", p.Indexed, p.Shards)
}
