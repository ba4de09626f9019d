package sysapi

// Status is a node's status for operators. It says nothing about subjects except their number.
// Sizes are in bytes. Memory is a type parameter, so that clients need not import securemem for
// securemem.Status.
type Status[Memory any] struct {
	Version     string       `json:"version"`
	Go          string       `json:"go"`
	Cluster     string       `json:"cluster"`
	Nodes       []NodeStatus `json:"nodes"`
	Ready       bool         `json:"ready"`
	Recovery    string       `json:"recovery"`
	Subjects    int          `json:"subjects"`
	Erased      int          `json:"erased"`
	Ledger      int          `json:"ledger"` // erasures recorded in this node's replica of the directory
	LedgerLimit int          `json:"ledger_limit,omitempty"`
	Level       uint32       `json:"level"`
	NewestLevel uint32       `json:"newest_level"` // the newest cluster level that this node's program supports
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
	BackupStatus

	Keys *KeysStatus `json:"keys,omitempty"`

	Access *AccessStatus `json:"access,omitempty"`

	Expiring *Expiring `json:"expiring,omitempty"`
	Progress *Progress `json:"progress,omitempty"`

	Checkup *Checkup `json:"checkup,omitempty"` // only at the operator port
	// Duplicates is only at the operator port too, and only after a restore or a recovery.
	Duplicates []Duplicates `json:"duplicates,omitempty"`
	Unclaimed  Unclaimed    `json:"unclaimed,omitzero"` // only at the operator port
}

// Progress says how far a node has checked the stored values of a field for duplicates.
type Progress struct {
	Field   string `json:"field"`
	Percent int    `json:"percent"`
}

// SearchStatus is the search index of one node.
type SearchStatus struct {
	Search      []FieldIndex `json:"search,omitempty"`
	SearchBytes int64        `json:"search_bytes,omitempty"` // part of the record memory
}

// FieldIndex is the progress of the index of one field.
type FieldIndex struct {
	Field   string `json:"field"`
	Shards  int    `json:"shards"`  // shards with a replica on this node
	Indexed int    `json:"indexed"` // number of those shards that are indexed
	State   string `json:"state"`   // ready, building or no-memory
}

// ArenaStatus is the memory of the encrypted records.
type ArenaStatus struct {
	Limit         int64   `json:"limit"`
	Deposits      int64   `json:"deposits"` // the limit for deposits; the rest is for replicas that catch up, and for slow fields
	Mapped        int64   `json:"mapped"`
	Used          int64   `json:"used"`
	Free          int64   `json:"free"`
	Fragmentation float64 `json:"fragmentation"` // the fraction of free cells in mapped chunks
	// Unlocked is the part of Mapped that can reach swap.
	Unlocked *int64 `json:"unlocked,omitempty"`
}

// PoolStatus is the guarded memory of requests.
type PoolStatus struct {
	Total   int    `json:"total"`
	InUse   int    `json:"in_use"`
	Waiting int    `json:"waiting"` // queued requests
	Refused uint64 `json:"refused"` // requests since the start
}

// AuditStatus counts audit entries since the start.
type AuditStatus struct {
	Entries uint64 `json:"entries"`
	Denied  uint64 `json:"denied"`
	Lost    uint64 `json:"lost"`
}

// GroupsStatus is the state of the Raft groups, as this node sees it.
type GroupsStatus struct {
	Node      string        `json:"node"`
	ClockSkew bool          `json:"clock_skew"` // clocks disagree, so nothing expires in shards that this node leads
	ViewMS    int64         `json:"view_ms"`    // how long this node's view of the directory stays valid
	Directory GroupStatus   `json:"directory"`
	Shards    []ShardStatus `json:"shards"`
}

// Unloaded counts the shards that a restore has yet to load.
func (s *GroupsStatus) Unloaded() (n int) {
	for i := range s.Shards {
		if s.Shards[i].Unloaded {
			n++
		}
	}
	return n
}

// NodeStatus is one registered node.
type NodeStatus struct {
	Name    string `json:"name"`
	Address string `json:"address,omitempty"` // address of the node's cluster port
	Alive   bool   `json:"alive"`             // heard from recently
	Condition
}

// GroupStatus is one Raft group.
type GroupStatus struct {
	Leader     string         `json:"leader,omitempty"` // the node's name; absent while no leader is known
	Role       string         `json:"role"`             // role of this node's replica
	Leading    bool           `json:"leading"`
	Majority   bool           `json:"majority"`  // a majority of the voters was heard from recently
	Tolerates  int            `json:"tolerates"` // how many more replicas may fail
	Members    []MemberStatus `json:"members"`
	Generation uint32         `json:"generation"`
	Term       uint64         `json:"term"`
	Applied    uint64         `json:"applied"`
	Lag        uint64         `json:"lag"` // entries known to be committed that this node has not applied
	LogBytes   int            `json:"log_bytes"`
	Parked     string         `json:"parked,omitempty"`
}

// MemberStatus is one replica of a group.
type MemberStatus struct {
	Node  string `json:"node"`
	State string `json:"state"` // preparing, voter or leaving
	Alive bool   `json:"alive"`
	// Complete says that a preparing replica has caught up, and only has no vote. Only the operator port sets it.
	Complete bool `json:"complete,omitempty"`
	// Lost says that the replica's log cannot be used again, even if its node joins again.
	Lost bool `json:"lost,omitempty"`
	// NotWorking says that a voter on a live node is loading, is out of service, or has not answered in time.
	NotWorking bool `json:"not_working,omitempty"`
}

// ShardStatus is the group of one shard.
type ShardStatus struct {
	Shard int `json:"shard"`
	GroupStatus
	QueueBytes int   `json:"queue_bytes"`
	LeaseMS    int64 `json:"lease_ms"` // time left on this node's read lease
	Leases     int   `json:"leases"`   // read leases that this node's replica has granted
	Subjects   int   `json:"subjects"` // subjects in this node's replica
	Erased     int   `json:"erased"`
	Unloaded   bool  `json:"unloaded,omitempty"` // a restore has yet to load it

	// ReadReplicas are not among Members. A node that has one of them reports the role "absent".
	ReadReplicas []ReadReplicaStatus `json:"read_replicas,omitempty"`
}

// ReadReplicaStatus is one read replica of a shard.
type ReadReplicaStatus struct {
	Node    string `json:"node"`
	Alive   bool   `json:"alive"`
	Ready   bool   `json:"ready"` // it has a read lease, and answers reads; only the operator port sets it
	Leaving bool   `json:"leaving,omitempty"`
}

// Condition is a node's report on itself. For a node that does not answer, it holds at most a
// warning about that node's clock.
type Condition struct {
	Version    string `json:"version,omitempty"`     // version of the node's program
	Level      uint32 `json:"level,omitempty"`       // the newest cluster level that its program supports
	DiskFree   int64  `json:"disk_free,omitempty"`   // bytes, in its folder
	MemoryFree int64  `json:"memory_free,omitempty"` // bytes of record memory left for deposits
	DiskLow    bool   `json:"disk_low,omitempty"`    // the disk is nearly full
	MemoryLow  bool   `json:"memory_low,omitempty"`  // the record memory is nearly full

	MemoryRoom        int64 `json:"memory_room,omitempty"`        // bytes of record memory that deposits may fill in all; 0 if unknown
	MemoryReclaimable int64 `json:"memory_reclaimable,omitempty"` // bytes that compaction is about to free

	Reads      uint64 `json:"reads,omitempty"`       // successful requests that have read people since the node started
	Writes     uint64 `json:"writes,omitempty"`      // those that have changed people
	People     int    `json:"people,omitempty"`      // subjects in the shards that it leads
	MemoryUsed int64  `json:"memory_used,omitempty"` // bytes of record memory

	Warnings []Warning `json:"warnings,omitempty"`
}

// Fill returns how full a node is, in whole percent, from its MemoryFree and its MemoryRoom, which must not be 0.
func Fill(free, room int64) int64 { return 100 * (room - free) / room }
