package sysapi

// Public is the status that a node gives without a token. It holds nothing about
// subjects, only what is needed to recognise and unseal the node.
type Public struct {
	Version     string        `json:"version"`
	Node        string        `json:"node"`
	Stage       string        `json:"stage"` // joining, pending, sealed, starting, ready, removed
	Sealed      bool          `json:"sealed"`
	Ready       bool          `json:"ready"`
	Cluster     string        `json:"cluster,omitempty"`     // id
	Fingerprint string        `json:"fingerprint,omitempty"` // of this node's TLS key
	Unseal      *UnsealStatus `json:"unseal,omitempty"`      // of a sealed node
	Empty       bool          `json:"empty,omitempty"`       // it waits for `node init` or `node join`
	// Advice says what keeps this node or a moved one out of the cluster, and which command helps.
	Advice string `json:"advice,omitempty"`
	// Reason says why a node that has its keys is not ready, if it knows.
	Reason string `json:"reason,omitempty"`
	// OldFolders says which old copies of folders keep this node from serving, and what helps.
	OldFolders *Warning `json:"old_folders,omitempty"`
	// SinglePerson says that one person alone can read everything.
	SinglePerson bool `json:"single_person,omitempty"`
}

// NoDirectory is the [Public.Reason] of a node that only a backup can help.
const NoDirectory = "its log of the directory is damaged or lost, and no other node has one"

// UnsealStatus is the progress of an unseal.
type UnsealStatus struct {
	Sealed bool `json:"sealed"`
	Given  int  `json:"given"`  // shares, since the first of this round
	Needed int  `json:"needed"` // k; 0 when unknown
	// LapsesSec is after how many seconds the shares given are forgotten; 0:
	// there are none.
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
	Waits       bool   `json:"waits,omitempty"`      // until a custodian admits it
	AsksFrom    string `json:"asks_from,omitempty"`  // a new address that nobody has agreed to
	MoveNeeds   string `json:"move_needs,omitempty"` // "operator" or "custodian", once the other has agreed
	Drain       *Drain `json:"drain,omitempty"`

	Version    string `json:"version,omitempty"`     // of its program; "": it did not answer
	Level      uint32 `json:"level,omitempty"`       // the newest that its program knows
	DiskFree   int64  `json:"disk_free,omitempty"`   // bytes, in its folder
	MemoryFree int64  `json:"memory_free,omitempty"` // bytes of records that deposits may still bring
	DiskLow    bool   `json:"disk_low,omitempty"`    // it is nearly full
	MemoryLow  bool   `json:"memory_low,omitempty"`  // the same
}

// Drain is the progress of draining a node.
type Drain struct {
	LeadersOnly bool   `json:"leaders_only,omitempty"`
	Done        bool   `json:"done"`
	Left        int    `json:"left"`              // replicas still there, or leads if LeadersOnly
	Nowhere     bool   `json:"nowhere,omitempty"` // there is no other node for them
	Detail      string `json:"detail,omitempty"`  // what it waits for, in words
}

// DrainNode is the body of POST /v1/sys/nodes/{name}/drain.
type DrainNode struct {
	LeadersOnly bool `json:"leaders_only,omitempty"`
	Cancel      bool `json:"cancel,omitempty"`
}

// AdmitNode is the body of POST /v1/sys/nodes/{name}/admit.
type AdmitNode struct {
	Fingerprint string `json:"fingerprint"`
}

// CreateJoinTokens is the body of POST /v1/sys/join-tokens.
type CreateJoinTokens struct {
	TTL   string `json:"ttl"`
	Count int    `json:"count"`
}

// SafeToStop is the answer to GET /v1/sys/nodes/{name}/safe-to-stop.
type SafeToStop struct {
	Safe    bool     `json:"safe"`
	Reasons []string `json:"reasons"`
}
