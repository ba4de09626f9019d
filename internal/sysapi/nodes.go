package sysapi

import (
	"time"

	"cloakroom/internal/actions"
)

// The calls about nodes.
var (
	StatusShow = Endpoint[None, Public]{Method: "GET", Path: "/v1/sys/status", Name: "status", Verb: "read status",
		Doc: "shows the node's stage; with the action `status` or `operate`, the full status"}
	NodesList = Endpoint[None, NodeList]{Method: "GET", Path: "/v1/sys/nodes", Name: "list-nodes",
		Needs: needs(actions.Status, actions.Operate, actions.Custody), Doc: "lists the nodes"}
	NodesShow = Endpoint[None, Node]{Method: "GET", Path: "/v1/sys/nodes/{name}", Name: "show-node", Verb: "read node",
		Needs: needs(actions.Status, actions.Operate, actions.Custody), Doc: "shows one node"}
	NodesSafeToStop = Endpoint[None, SafeToStop]{Method: "GET", Path: "/v1/sys/nodes/{name}/safe-to-stop", Name: "safe-to-stop", Verb: "ask whether the node is safe to stop",
		Needs: needs(actions.Status, actions.Operate), Doc: "says whether the cluster stays available if the node stops"}
	NodesDrain = Endpoint[DrainNode, None]{Method: "POST", Path: "/v1/sys/nodes/{name}/drain", Name: "drain-node",
		Needs: needs(actions.Operate), Audited: true, Doc: "starts or cancels a drain"}
	NodesRemove = Endpoint[None, None]{Method: "DELETE", Path: "/v1/sys/nodes/{name}", Name: "remove-node",
		Needs: needs(actions.Operate), Audited: true, Query: true, Doc: "removes the node"}
	NodesAdmit = Endpoint[AdmitNode, None]{Method: "POST", Path: "/v1/sys/nodes/{name}/admit", Name: "admit-node",
		Needs: needs(actions.Custody), Audited: true, Doc: "allows the node to receive the keys; in a single-person cluster, operate is enough"}
	JoinTokensList = Endpoint[None, UnusedJoinTokens]{Method: "GET", Path: "/v1/sys/join-tokens", Name: "list-join-tokens",
		Needs: needs(actions.Operate), Doc: "lists the hashes of the join tokens that can still be used"}
	JoinTokensCreate = Endpoint[CreateJoinTokens, JoinTokenList]{Method: "POST", Path: "/v1/sys/join-tokens", Name: "create-join-tokens",
		Needs: needs(actions.Operate), Audited: true, Repeat: true, Doc: "makes join tokens"} // Repeat: nobody gets a lost answer
)

// Public is the status that a node gives without a bearer token. It holds nothing about
// subjects, only what is needed to recognise and unseal the node.
type Public struct {
	Version     string        `json:"version"`
	Node        string        `json:"node"`
	Stage       string        `json:"stage"` // joining, pending, sealed, starting, ready, removed
	Sealed      bool          `json:"sealed"`
	Ready       bool          `json:"ready"`
	Cluster     string        `json:"cluster,omitempty"`     // the cluster's id
	Fingerprint string        `json:"fingerprint,omitempty"` // fingerprint of this node's TLS key
	Unseal      *UnsealStatus `json:"unseal,omitempty"`      // progress of unsealing; set only by a sealed node
	Empty       bool          `json:"empty,omitempty"`       // the node waits for `node init` or `node join`
	// Advice says why this node or a moved one cannot reach the cluster, and which command helps.
	Advice string `json:"advice,omitempty"`
	// Reason says why a node that has its keys is not ready, if it knows.
	Reason string `json:"reason,omitempty"`
	// WaitsFor says what the start of the node waits for, and the remedy, if it knows.
	WaitsFor *Warning `json:"waits_for,omitempty"`
	// OldFolders names the outdated copies of folders that keep this node from serving, and the remedy.
	OldFolders *Warning `json:"old_folders,omitempty"`
	// DiskFailed says that the node's folder was deleted, or that its disk has failed or is frozen.
	DiskFailed bool `json:"disk_failed,omitempty"`
	// Seal is the order that has sealed this node, until custodians have unsealed the cluster.
	Seal *Seal `json:"seal,omitempty"`
	// UnknownSince is [Restore.UnknownSince], until custodians accept the restore. A sealed node may not know it.
	UnknownSince time.Time `json:"unknown_since,omitzero"`
	// EarlierRestore is set with UnknownSince if the backup is of a restored cluster.
	EarlierRestore *EarlierRestore `json:"earlier_restore,omitempty"`
	// ShareCommands says why share commands of a sealed node have given no share.
	ShareCommands string `json:"share_commands,omitempty"`
	// SinglePerson says that one person alone can read everything.
	SinglePerson bool `json:"single_person,omitempty"`
	// ClusterFingerprint is the fingerprint of the key that signs the cluster's backups. A node gives it once it has started.
	ClusterFingerprint string `json:"cluster_fingerprint,omitempty"`
}

// KeptOut is the kind of a [Public.WaitsFor] that repeats [Public.Advice].
const KeptOut = "kept-out"

// NoAdmission is the kind of a [Public.WaitsFor] whose node needs an unseal, because too few nodes run to admit it.
const NoAdmission = "no-admission"

// LevelHeader is the newest cluster level that the sender's program knows. A node sends it in the answer to /readyz, and
// the Go client with each [SavedBackup].
const LevelHeader = "Cloakroom-Level"

// NoDirectory is the [Public.Reason] of a node that has no usable directory, and must be recovered from a backup.
const NoDirectory = "its log of the directory is damaged or lost, and no other node has one"

// UnsealStatus is the progress of an unseal.
type UnsealStatus struct {
	Sealed bool `json:"sealed"`
	Given  int  `json:"given"`  // shares given in this round
	Needed int  `json:"needed"` // the threshold; 0 if unknown
	// LapsesSec is the number of seconds until the node forgets the given shares, or 0 if it has none.
	LapsesSec int `json:"lapses_s,omitempty"`
}

// Node is one node of the cluster, as the node that was asked sees it.
type Node struct {
	Name        string `json:"name"`
	State       string `json:"state"` // pending, member, draining, removed
	Address     string `json:"address,omitempty"`
	API         string `json:"api,omitempty"`
	Zone        string `json:"zone,omitempty"`
	Fingerprint string `json:"fingerprint,omitempty"`
	Alive       bool   `json:"alive"`
	Here        bool   `json:"here,omitempty"` // the node that was asked
	Boot        uint64 `json:"boot,omitempty"`
	Replicas    int    `json:"replicas"`
	Leads       int    `json:"leads"`
	Waits       bool   `json:"waits,omitempty"`      // the node waits for a custodian to admit it
	AsksFrom    string `json:"asks_from,omitempty"`  // a new address that nobody has confirmed
	MoveNeeds   string `json:"move_needs,omitempty"` // who has yet to confirm the move: "operator" or "custodian"
	Drain       *Drain `json:"drain,omitempty"`

	Version    string `json:"version,omitempty"`     // version of the node's program; "" if it did not answer
	Level      uint32 `json:"level,omitempty"`       // the newest cluster level that its program supports
	DiskFree   int64  `json:"disk_free,omitempty"`   // bytes, in its folder
	MemoryFree int64  `json:"memory_free,omitempty"` // bytes of record memory left for deposits
	DiskLow    bool   `json:"disk_low,omitempty"`    // the disk is nearly full
	MemoryLow  bool   `json:"memory_low,omitempty"`  // the record memory is nearly full

	MemoryRoom        int64 `json:"memory_room,omitempty"`        // bytes of record memory that deposits may fill in all; 0 if unknown
	MemoryReclaimable int64 `json:"memory_reclaimable,omitempty"` // bytes that compaction is about to free

	ReadReplicas      int `json:"read_replicas,omitempty"`       // its read replicas, which do not count in Replicas
	ReadReplicasReady int `json:"read_replicas_ready,omitempty"` // those of them that answer reads

	// ReadReplicasReason says why the node lacks read replicas of some shards, although they are turned on.
	ReadReplicasReason string `json:"read_replicas_reason,omitempty"`

	// RecentReads counts the requests that have read people at the node in the last minute.
	// It is nil if the node did not answer.
	RecentReads *uint64 `json:"recent_reads,omitempty"`

	Machine *Machine `json:"machine,omitempty"` // nil if the node did not answer
}

// Machine is what a node had on its machine at its start, apart from its data. A drain moves none of it.
type Machine struct {
	ShareFiles    []string `json:"share_files,omitempty"`    // paths
	ShareCommands int      `json:"share_commands,omitempty"` // how many; their arguments may be secret
	TokenFiles    []string `json:"token_files,omitempty"`    // paths of those in the folder of `cloakroom up`
	BackupTo      string   `json:"backup_to,omitempty"`      // where `cloakroom up` saves backups
}

// Drain is the progress of draining a node.
type Drain struct {
	LeadersOnly bool      `json:"leaders_only,omitempty"`
	Done        bool      `json:"done"`
	Left        int       `json:"left"`               // replicas still on the node, or leaders if LeadersOnly
	Nowhere     bool      `json:"nowhere,omitempty"`  // no other node can take them
	Shortage    *Shortage `json:"shortage,omitempty"` // set if the reason for Nowhere is a lack of room
	Detail      string    `json:"detail,omitempty"`   // what the drain waits for, in words
	// SetAside is the folder in which the node keeps old logs until no shard is stopped or has a loss. Done is false until then.
	SetAside string `json:"set_aside,omitempty"`
	// Audit is set once the node has no replicas left. Done is false while its log is being copied.
	Audit AuditHandOver `json:"audit,omitzero"`
}

// AuditHandOver is the progress of copying the audit log of a drained node to one that stays.
type AuditHandOver struct {
	State  string `json:"state"`
	To     string `json:"to,omitempty"`
	Reason string `json:"reason,omitempty"` // why it was skipped, or has failed
}

// The states of an [AuditHandOver].
const (
	HandOverCopying = "copying"
	HandOverDone    = "done"
	HandOverSkipped = "skipped" // no node can read the log, or none can take it
	HandOverFailed  = "failed"
)

// DrainNode is the body of [NodesDrain].
type DrainNode struct {
	LeadersOnly bool `json:"leaders_only,omitempty"`
	Cancel      bool `json:"cancel,omitempty"`
}

// AdmitNode is the body of [NodesAdmit].
type AdmitNode struct {
	Fingerprint string `json:"fingerprint"`
}

// CreateJoinTokens is the body of [JoinTokensCreate].
type CreateJoinTokens struct {
	TTL   string `json:"ttl"`
	Count *int   `json:"count"` // nil: 1
}

// SafeToStop is the answer to [NodesSafeToStop].
type SafeToStop struct {
	Safe    bool     `json:"safe"`
	Reasons []string `json:"reasons"`
}

// NodeList is the answer to [NodesList].
type NodeList struct {
	Nodes []Node `json:"nodes"`
}

// UnusedJoinTokens is the answer to [JoinTokensList].
type UnusedJoinTokens struct {
	SecondsLeft map[string]int64 `json:"seconds_left"` // by the SHA-256 of a token's secret, in hex
}

// JoinTokenList is the answer to [JoinTokensCreate].
type JoinTokenList struct {
	Tokens []string `json:"tokens"`
}
