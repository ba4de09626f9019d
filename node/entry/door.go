// Package entry is the way into a cluster. A node joins with a token, gets a
// certificate, and then gets the keys: from another node, or from the shares of
// custodians. Each step has two sides:
//
//	               this node asks    this node answers
//	join           join.go           welcome.go, invite.go, replace.go
//	certificate    renew.go          issue.go
//	keys           take.go           give.go
//	addresses      find.go           move.go, move_order.go
//	shares         unseal.go
//
// The secret of a join token is on the heap while its holder keeps it. The keyring
// passes from guarded memory to guarded memory.
package entry

import (
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/node/audit"
	"cloakroom/node/folder"
	"cloakroom/node/stage"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

// Config is what a Door works with.
type Config struct {
	Name      string
	Network   *Network       // nil: the node is alone for good
	Folder    *folder.Folder // nil: nothing is on disk
	JoinToken []byte
	Settings  Settings
	Moved     map[string]string // see [Door.SetMoved]
	OwnTLS    bool              // the API presents the certificates of the cluster
	APINames  []string          // further hosts in them
	// CertificateLife is how long a certificate signed here is valid; default 90 days.
	CertificateLife time.Duration
	// ShareFiles hold one share each; see [Door.ReadShareFiles].
	ShareFiles []string

	Stage  *stage.Tracker
	Memory *securemem.Memory
	Audit  *audit.Log
	Logger *slog.Logger
	Now    func() time.Time
	Uptime func() time.Duration
	Random io.Reader
}

// Door gets this node into its cluster, and lets other nodes in. One goroutine takes
// the steps of a start. All other methods are safe for concurrent use.
type Door struct {
	cfg     Config
	id      directory.ID     // of the cluster; zero until the node has joined
	cluster *cluster.Cluster // nil until Attach
	papers  papers
	// apiPapers are for the same TLS key under the P-256 root. They never reach the cluster port.
	apiPapers papers
	unrenewed atomic.Bool // the last renewal failed

	askedClocks atomic.Pointer[[]clockReading] // of silent nodes

	keys      *keyring.Keyring      // nil until UseKeys; the node owns them
	giving    sync.RWMutex          // read-locked while another goroutine uses the keys
	keyed     atomic.Pointer[keyed] // set while the node has keys
	confirmed atomic.Bool           // the keys match the directory
	brought   chan *keyring.Keyring // the keys that custodians unsealed here
	unsealing unsealing

	remembered         atomic.Pointer[roster]            // the other nodes, as the folder has them
	moved              atomic.Pointer[map[string]string] // see SetMoved
	where              whereabouts
	refusal            atomic.Pointer[Refusal] // why another node has this one wait
	entries, handovers verdicts
	turned             turned
	rejoined           bool // by its token, after a removal
}

// keyed says how the node came by its keys, and when.
type keyed struct {
	at       time.Duration // of Config.Uptime
	byPeople bool          // custodians unsealed it
}

// unsealing is how custodians bring a sealed node its keys.
type unsealing struct {
	mu        sync.Mutex
	gathering *recovery.Gathering // nil before the first share
	file      []byte              // the keyring file it is for
	own       ownShares
	closed    bool
}

// close wipes the shares gathered so far; no further one is taken.
func (u *unsealing) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closed = true
	u.own.wipe()
	if u.gathering != nil {
		u.gathering.Close()
	}
}

// New makes a door. With a folder it reads or makes the TLS key, so that operators
// can recognise the node while it waits to be let in.
func New(cfg Config) (*Door, error) {
	d := &Door{cfg: cfg, brought: make(chan *keyring.Keyring, 1)}
	d.where = whereabouts{claims: map[string]claim{}, met: map[string]meeting{}, orders: map[string]order{}}
	d.SetMoved(cfg.Moved)
	d.papers.life = d.certLife()
	if cfg.Folder == nil {
		return d, nil
	}
	d.id = directory.ID(cfg.Folder.Node().Cluster)
	if err := d.papers.openKey(cfg.Folder, cfg.Random); err != nil {
		return nil, err
	}
	d.recallAPIPapers()
	return d, nil
}

// Attach gives the door the cluster that was opened with its [Door.Port].
func (d *Door) Attach(c *cluster.Cluster) { d.cluster = c }

// ClusterID returns the id of the cluster, once the node has joined one.
func (d *Door) ClusterID() directory.ID { return d.id }

// Close waits until the door no longer uses the keys. It wipes the shares that it has
// gathered, and keys that custodians brought too late.
func (d *Door) Close() {
	d.giving.Lock()
	defer d.giving.Unlock()
	d.keyed.Store(nil)
	d.unsealing.close()
	select {
	case keys := <-d.brought:
		keys.Close()
	default:
	}
}
