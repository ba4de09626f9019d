package sysapi

// Status is what an operator sees of the node: nothing about any subject but
// how many there are. Sizes are in bytes. Memory is securemem.Status, which clients
// must not have to import.
type Status[Memory any] struct {
	Version     string       `json:"version"`
	Go          string       `json:"go"`
	Cluster     string       `json:"cluster"`
	Nodes       []NodeStatus `json:"nodes"`
	Ready       bool         `json:"ready"`
	Recovery    string       `json:"recovery"`
	Subjects    int          `json:"subjects"`
	Erased      int          `json:"erased"`
	Ledger      int          `json:"ledger"` // erasures recorded, in the replica of the directory here
	Level       uint32       `json:"level"`
	NewestLevel uint32       `json:"newest_level"` // that this node's program knows
	Schema      uint32       `json:"schema_epoch"`
	Keyring     uint64       `json:"keyring_version"`
	Memory      Memory       `json:"memory"`
	Arena       ArenaStatus  `json:"arena"`
	Pool        PoolStatus   `json:"pool"`
	Audit       AuditStatus  `json:"audit"`
	Losses      []Loss       `json:"losses,omitempty"`
	NoBudget    []string     `json:"no_budget,omitempty"` // principals that may read any number of people
	Unwiped     []string     `json:"unwiped,omitempty"`   // removed nodes whose disks may hold files
	GroupsStatus
	SearchStatus

	Access *AccessStatus `json:"access,omitempty"`

	Checkup *Checkup `json:"checkup,omitempty"` // only at the operator port
}

// SearchStatus is the search index of one node.
type SearchStatus struct {
	Search      []FieldIndex `json:"search,omitempty"`
	SearchBytes int64        `json:"search_bytes,omitempty"` // part of the record memory
}

// FieldIndex says how far the index of one field is.
type FieldIndex struct {
	Field   string `json:"field"`
	Shards  int    `json:"shards"`  // that have a replica on this node
	Indexed int    `json:"indexed"` // of those
	State   string `json:"state"`   // ready, building or no-memory
}

// ArenaStatus is the memory of the sealed records.
type ArenaStatus struct {
	Limit         int64   `json:"limit"`
	Deposits      int64   `json:"deposits"` // up to which deposits are taken; the rest is for replicas that catch up
	Mapped        int64   `json:"mapped"`
	Used          int64   `json:"used"`
	Free          int64   `json:"free"`
	Fragmentation float64 `json:"fragmentation"` // free slots in mapped chunks, as a share
}

// PoolStatus is the guarded memory of requests.
type PoolStatus struct {
	Total   int    `json:"total"`
	InUse   int    `json:"in_use"`
	Waiting int    `json:"waiting"` // requests in line
	Refused uint64 `json:"refused"` // requests since the start
}

// AuditStatus counts audit entries since the start.
type AuditStatus struct {
	Entries uint64 `json:"entries"`
	Denied  uint64 `json:"denied"`
	Lost    uint64 `json:"lost"`
}

// GroupsStatus is where the Raft groups stand, as this node sees it.
type GroupsStatus struct {
	Node      string        `json:"node"`
	ClockSkew bool          `json:"clock_skew"` // clocks disagree: nothing expires in a shard led here
	ViewMS    int64         `json:"view_ms"`    // how long requests may still be decided by the view of the directory here
	Directory GroupStatus   `json:"directory"`
	Shards    []ShardStatus `json:"shards"`
}

// NodeStatus is one registered node.
type NodeStatus struct {
	Name    string `json:"name"`
	Address string `json:"address,omitempty"` // of its cluster port
	Alive   bool   `json:"alive"`             // heard lately
	Condition
}

// GroupStatus is one Raft group.
type GroupStatus struct {
	Leader     string         `json:"leader,omitempty"` // node; absent while nobody is known to lead
	Role       string         `json:"role"`             // of the replica here
	Leading    bool           `json:"leading"`
	Majority   bool           `json:"majority"`  // of the voters, enough to go on were heard lately
	Tolerates  int            `json:"tolerates"` // further replicas it goes on without
	Members    []MemberStatus `json:"members"`
	Generation uint32         `json:"generation"`
	Term       uint64         `json:"term"`
	Applied    uint64         `json:"applied"`
	Lag        uint64         `json:"lag"` // entries known committed and not applied here
	LogBytes   int            `json:"log_bytes"`
	Parked     string         `json:"parked,omitempty"`
}

// MemberStatus is one replica of a group.
type MemberStatus struct {
	Node  string `json:"node"`
	State string `json:"state"` // preparing, voter or leaving
	Alive bool   `json:"alive"`
}

// ShardStatus is the group of one shard.
type ShardStatus struct {
	Shard int `json:"shard"`
	GroupStatus
	QueueBytes int   `json:"queue_bytes"`
	LeaseMS    int64 `json:"lease_ms"` // how long the replica here may still answer reads by itself
	Leases     int   `json:"leases"`   // granted by the replica here
	Subjects   int   `json:"subjects"` // in the replica here
	Erased     int   `json:"erased"`
}

// Condition is what a node says of itself when it is asked; of one that does not answer
// only a wrong clock may be known.
type Condition struct {
	Version    string `json:"version,omitempty"`     // of its program
	Level      uint32 `json:"level,omitempty"`       // the newest that its program knows
	DiskFree   int64  `json:"disk_free,omitempty"`   // bytes, in its folder
	MemoryFree int64  `json:"memory_free,omitempty"` // bytes of records that deposits may still bring
	DiskLow    bool   `json:"disk_low,omitempty"`    // it is nearly full
	MemoryLow  bool   `json:"memory_low,omitempty"`  // the same

	Warnings []Warning `json:"warnings,omitempty"`
}
