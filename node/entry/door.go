// Package entry gets a node into its cluster, and lets other nodes in. A node joins with a join token,
// gets a certificate, and then gets the cluster's keys from another node or from custodians' shares.
//
// [Door] holds the state of all these steps. When a node starts, one goroutine calls, in this order:
//
//  1. [New], which loads or generates the node's TLS key.
//  2. [Door.Join], which uses the join token unless the node is already a member.
//  3. [Door.Port] for the configuration of the cluster port, and [Door.Attach] once that port is open.
//  4. [Door.AwaitKeys] and [Door.UseKeys].
//  5. [Door.CheckKeys] once the directory is up, and [Door.Confirm] to let other nodes have the keys.
//
// A node that founds a cluster generates its keys and calls UseKeys before Port. [Door.Tend],
// [Door.FindOthers] and [Door.AskClocks] run in the background after Attach. The methods for operators,
// such as [Door.Unseal], [Door.Admit] and [Door.CreateJoinTokens], are safe for concurrent use.
//
// Each step has two sides:
//
//	               this node asks    this node answers
//	join           join.go           join_serve.go, invite.go, replace.go
//	certificate    renew.go          issue.go
//	keys           keys_take.go      keys_give.go
//	addresses      discovery.go      move.go, move_order.go
//	shares         unseal.go
//
// The secret of a join token is on the heap while its holder keeps it. The keyring passes from guarded
// memory to guarded memory.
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

// Config configures a Door.
type Config struct {
	Name      string
	Network   *Network       // nil: the node never has peers
	Folder    *folder.Folder // nil: nothing is on disk
	JoinToken []byte
	Settings  Settings
	Moved     map[string]string // see [Door.SetMoved]
	OwnTLS    bool              // the API server presents the cluster's certificates
	APINames  []string          // further hosts in those certificates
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

// Door gets this node into its cluster, and lets other nodes in. One goroutine calls the start-up
// methods (see the package comment). All other methods are safe for concurrent use.
type Door struct {
	cfg     Config
	id      directory.ID     // of the cluster; zero until the node has joined
	cluster *cluster.Cluster // nil until Attach
	creds   tlsCredentials
	// apiCreds certify the same TLS key under the P-256 root. The cluster port never uses them.
	apiCreds    tlsCredentials
	renewFailed atomic.Bool

	askedClocks atomic.Pointer[[]clockReading] // of silent nodes

	keys         *keyring.Keyring         // nil until UseKeys; the node owns them
	keysMu       sync.RWMutex             // read-locked while the keys are in use, so that Close waits
	keyState     atomic.Pointer[keyState] // set while the node has keys
	confirmed    atomic.Bool              // the keys match the directory
	unsealedKeys chan *keyring.Keyring    // passes the keys from an unseal to AwaitKeys
	unsealing    unsealing

	savedMembers       atomic.Pointer[memberList]        // the content of members.json
	moved              atomic.Pointer[map[string]string] // see SetMoved
	book               addressBook
	refusal            atomic.Pointer[Refusal] // why another node makes this one wait
	entries, handovers verdicts
	refusals           refusalLog
	rejoined           bool // the node has used its join token after a removal
}

// keyState records how and when the node got its keys.
type keyState struct {
	at           time.Duration // of Config.Uptime
	byCustodians bool          // the keys came from an unseal
}

// unsealing is the state of an unseal in progress.
type unsealing struct {
	mu        sync.Mutex
	gathering *recovery.Gathering // nil before the first share
	file      []byte              // the keyring file that the shares must open
	own       ownShares
	closed    bool
}

// close wipes the shares gathered so far, and refuses further ones.
func (u *unsealing) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closed = true
	u.own.wipe()
	if u.gathering != nil {
		u.gathering.Close()
	}
}

// New returns a Door. With a folder it reads or generates the TLS key, so that operators can recognise
// the node by its fingerprint while it waits for admission.
func New(cfg Config) (*Door, error) {
	d := &Door{cfg: cfg, unsealedKeys: make(chan *keyring.Keyring, 1)}
	d.book = addressBook{claims: map[string]claim{}, met: map[string]meeting{}, orders: map[string]moveOrder{}}
	d.SetMoved(cfg.Moved)
	d.creds.life = d.certLife()
	if cfg.Folder == nil {
		return d, nil
	}
	d.id = directory.ID(cfg.Folder.Node().Cluster)
	if err := d.creds.openKey(cfg.Folder, cfg.Random); err != nil {
		return nil, err
	}
	d.loadAPICertificate()
	return d, nil
}

// Attach sets the cluster that was opened with the configuration from [Door.Port].
func (d *Door) Attach(c *cluster.Cluster) { d.cluster = c }

// ClusterID returns the id of the cluster, once the node has joined one.
func (d *Door) ClusterID() directory.ID { return d.id }

// Close waits until the Door no longer uses the keys. It wipes the gathered shares, and any unsealed
// keys that AwaitKeys did not take.
func (d *Door) Close() {
	d.keysMu.Lock()
	defer d.keysMu.Unlock()
	d.keyState.Store(nil)
	d.unsealing.close()
	select {
	case keys := <-d.unsealedKeys:
		keys.Close()
	default:
	}
}
