package node

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/folder"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/subjects"
	"cloakroom/securemem"
)

// Config configures a node. Every field except Schema and Principals has a default.
type Config struct {
	// Name is the node's name in the directory; default "n1".
	Name string
	// Network configures the cluster port. If it is nil, the node never has peers.
	Network *Network
	// Moved maps the names of nodes that have left their registered addresses to their new
	// addresses (host:port).
	Moved map[string]string
	// Linger is the timeout that the node passes to [Node.Leave] before it is removed from its cluster.
	Linger time.Duration
	// KeepConnections stops the API from ending a busy connection because of its age.
	KeepConnections bool
	// RemovalDelay is how long the node keeps answering at least, between failing its readiness probe and its removal.
	RemovalDelay time.Duration
	// Folder holds the node's logs, keyring file and identity. If it is empty, nothing is on disk, and
	// the node either founds a cluster from Schema, Principals and Domains or joins the nodes in Beside.
	// A node with a folder reads schema, principals and domains from the directory instead.
	Folder string
	FS     disk.FS // holds Folder; default: the operating system's
	// JoinToken lets a node that is in no cluster join one.
	JoinToken []byte
	// ShareFiles hold one share each, in clear. They count toward every unseal of this
	// node. With enough of them, it unseals itself when no other node gives it the keys.
	ShareFiles []string
	// ShareCommands are programs that print one share each, with their arguments separated by spaces.
	// They count like ShareFiles, and run only when no other node gives the keys.
	ShareCommands []string
	// Restart is called when an order to seal, or new keys, have stopped the node and wiped its memory, and after
	// three seconds at the latest. It should end the process, and start one with order in SealOrder. Default: nothing.
	Restart   func(order []byte)
	SealOrder []byte
	// SecretFiles lists further files that the status warns about if other users can read them.
	SecretFiles []string
	// JoinNames are DNS names of the cluster, each with a cluster port. A join tries all their addresses after
	// those in the token.
	JoinNames []string
	// MayLeaveLoopback lets a cluster's only member unseal itself at a new address, if it is registered at 127.0.0.1.
	MayLeaveLoopback bool
	// OwnRestore says that this process has called [PrepareRestore] for Folder, so that it trusts the new tokens there.
	OwnRestore bool
	// MemoryOnly is the flag --memory-only of `up`. Once a cluster with recovery.mode none has lost people, it then
	// remembers the erasure of an unknown pseudonym, on all its nodes.
	MemoryOnly bool
	// FindBackup is for a node with a folder. Shards that were only in memory, and are lost, begin again with the backup that
	// it returns. If it or its result is nil, they begin empty.
	FindBackup func(context.Context, BackupQuery) (*StoredBackup, error)
	// BackupFolder names the place where FindBackup looks. Without it, lost shards do not wait for this node.
	BackupFolder string
	// StoreBackup, if set, adds a file to that place.
	StoreBackup func(ctx context.Context, name string, write func(io.Writer) error) error
	// CheckAge, if set, is called when a cluster's only node has read its directory, before it accepts any token. An error ends
	// the start. It must return soon, even if a disk hangs.
	CheckAge func(context.Context, StoredDirectory) error
	// BackupsWereOff says that the last run has saved no backups, so FindBackup need not find one.
	BackupsWereOff bool
	// CompleteBackup is the hash of a backup with every write, as `up` has stored it at a stop below level 10. Loading that
	// backup is no loss.
	CompleteBackup string
	// CertificateLife is the lifetime of the certificates that this node signs; default 90 days.
	// A certificate is renewed after two thirds of its lifetime.
	CertificateLife time.Duration
	// RecoveryMode, if not empty, is checked against the cluster's recovery mode.
	RecoveryMode string

	// Beside lists running nodes of this process whose cluster this node joins. It copies the keys
	// from the first one that still has them. If Beside is empty, a node without a folder founds a cluster.
	Beside []*Node
	// Development makes the operator server refuse changes to nodes, keys, backups and settings.
	Development bool

	Memory securemem.Config
	Audit  audit.Config
	// AuditFile is the path of the audit log. If it is set, the node sets Audit.File.
	AuditFile string
	// AuditMaxSize is the size in bytes at which AuditFile is rotated; 0: never.
	AuditMaxSize int64
	AuditKeep    int // rotated files that are kept; 0: all
	Limits       api.Limits
	TLS          *tls.Config // configuration for the API server; nil: no TLS
	OwnTLS       bool        // the API server presents the node's cluster certificate
	APINames     []string    // further hosts in that certificate
	// Shards and Replication are fixed when a cluster is founded. With a folder, 0 means unspecified,
	// and any other value is checked against the cluster's.
	Shards      int // data shards, 1 to 64, default 16
	Replication int // voters per group, 1 or 3
	LogBudget   int // bytes of log for each group, default 64 MiB; a large shard's log on disk may exceed it
	Installs    int // replicas that one node takes over at the same time, default 2

	// FitMemory sets these.
	budget      *Budget // nil: the operator has configured a limit
	maxHeap     int64
	slowWorkers int // the workers of slow fields whose memory deposits leave free

	// DeadAfter and HandoverWindow are cluster settings. 0 means unspecified, and any other value is
	// checked against the cluster's.
	DeadAfter, HandoverWindow time.Duration
	// ReadReplicas is a cluster setting too. nil means unspecified.
	ReadReplicas *bool

	Schema     []directory.Field
	Principals []Principal
	Domains    []string // domains in addition to "default", numbered from 1 in this order
	// Approvals requires a second principal to approve rights that give access to values, as in a
	// cluster founded by several people. It applies only without a folder.
	Approvals bool

	// Setup is stored in each backup, signed but not encrypted, so that a restore can compare its settings with it.
	Setup map[string]string
	// Machine is shown to an operator who drains or removes the node. It may be nil.
	Machine *sysapi.Machine
	// ShareInFolder is the path of a share in the folder of `cloakroom up`, or "". The node warns while that file exists.
	ShareInFolder string

	// KeepDumpable skips the process-wide hardening (RLIMIT_CORE, PR_SET_DUMPABLE). It is for tests,
	// which share their process.
	KeepDumpable bool
	// Fixed is for benchmarks only. If it returns bytes, the API server answers with those instead of handling the request.
	Fixed func(method, path string) []byte

	Logger *slog.Logger         // default discards
	Now    func() time.Time     // default time.Now
	Uptime func() time.Duration // time since the machine was started, sleep included; default asks the kernel
	Random io.Reader            // default crypto/rand

	carrier cluster.Carrier // default TCP; tests set a network in memory

	// Only tests set these.
	changeCluster func(*cluster.Config)
	beforeIndex   func(context.Context) // delays the build of the search index
	beforeLoad    func(context.Context) // delays the load of lost shards
}

// Principal is a caller with its bearer token in clear.
type Principal struct {
	Name  string
	Token []byte
	Grant directory.Grant
}

// SetBudgets parses budgets such as 100/1m and puts them into the principal's grant.
func (p *Principal) SetBudgets(texts []string) (err error) {
	p.Grant.Budgets, err = directory.ParseBudgets(texts)
	return err
}

// String hides the token.
func (p Principal) String() string { return "principal " + p.Name }

// GoString hides the token.
func (p Principal) GoString() string { return p.String() }

// fill returns cfg with defaults filled in, and an error that lists every invalid field.
func (cfg Config) fill() (Config, error) {
	if cfg.Name == "" {
		cfg.Name = "n1"
	}
	if cfg.Shards == 0 && cfg.Folder == "" {
		cfg.Shards = defaultShards
	}
	if cfg.FS == nil {
		cfg.FS = disk.OS()
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Restart == nil {
		cfg.Restart = func([]byte) {}
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Uptime == nil {
		cfg.Uptime = newUptime()
	}
	if cfg.Random == nil {
		cfg.Random = rand.Reader
	}
	if cfg.Memory.Logger == nil {
		cfg.Memory.Logger = cfg.Logger
	}
	if cfg.Audit.Logger == nil {
		cfg.Audit.Logger = cfg.Logger
	}
	if cfg.Audit.Now == nil {
		cfg.Audit.Now = cfg.Now
	}
	var faults []error
	if cfg.Folder != "" && cfg.Network == nil {
		faults = append(faults, errors.New("a node with a folder has a cluster port: Network is missing"))
	}
	if cfg.Folder != "" && len(cfg.Beside) > 0 {
		faults = append(faults, errors.New("a node with a folder joins by its token, not beside others"))
	}
	if (cfg.Shards < 1 || cfg.Shards > 64) && (cfg.Shards != 0 || cfg.Folder == "") {
		faults = append(faults, fmt.Errorf("cluster.shards is %d: want 1 to 64", cfg.Shards))
	}
	if len(cfg.Name) > cloakroom.MaxNameBytes {
		faults = append(faults, fmt.Errorf("node.name has %d bytes: want at most %d", len(cfg.Name), cloakroom.MaxNameBytes))
	}
	if len(cfg.Schema) == 0 && cfg.Folder == "" {
		faults = append(faults, errors.New("the schema declares no field"))
	}
	for i, name := range cfg.Domains {
		if !cloakroom.ValidName(name) {
			faults = append(faults, fmt.Errorf(
				"domain %q: the name must be 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first", name))
		}
		if name == "default" || slices.Contains(cfg.Domains[:i], name) {
			faults = append(faults, fmt.Errorf("domain %q is there already", name))
		}
	}
	for _, p := range cfg.Principals {
		if len(p.Token) == 0 || len(p.Token) > subjects.MaxTokenBytes {
			faults = append(faults, fmt.Errorf("principal %s: want a token of 1 to %d bytes", p.Name, subjects.MaxTokenBytes))
		}
	}
	return cfg, errors.Join(faults...)
}

// Defaults for a new cluster.
const (
	defaultShards = 16
	replication   = 3 // replicas per shard, if there are that many nodes
	leaseMillis   = 3000
)

// LimitMemory sets the memory lock mode by name, and the size of the record arena in bytes.
// A limit of 0 selects the default.
func (cfg *Config) LimitMemory(lock string, limit int64) (err error) {
	cfg.Memory.Limit = limit
	cfg.Memory.Lock, err = securemem.ParseLockMode(lock)
	return err
}

// RecordIn sets the path of the audit log. onFailure names, as in the configuration file, the policy
// for a request whose audit entry cannot be written.
func (cfg *Config) RecordIn(path, onFailure string) (err error) {
	cfg.AuditFile = path
	cfg.Audit.OnFailure, err = audit.ParseOnFailure(onFailure)
	return err
}

// LimitCallers limits the API server's concurrent connections, requests and streams. each limits the
// streams of one caller. 0 selects the default.
func (cfg *Config) LimitCallers(connections, requests, streams, each int) {
	cfg.Limits.Connections, cfg.Limits.Requests = connections, requests
	cfg.Limits.Streams, cfg.Limits.StreamsEach = streams, each
}

// settings returns the cluster-wide settings in cfg.
func (cfg *Config) settings() membership.JoinSettings {
	return membership.JoinSettings{Shards: cfg.Shards, Replication: cfg.Replication, RecoveryMode: cfg.RecoveryMode,
		DeadAfter: cfg.DeadAfter, Handover: cfg.HandoverWindow, ReadReplicas: cfg.ReadReplicas}
}

// Exposed returns a warning, with its remedy, for the node's folder and for each secret file that
// other users can read.
func (cfg *Config) Exposed() (list []string) {
	for _, e := range cfg.exposures() {
		list = append(list, e.Text+": "+e.Action)
	}
	return list
}

func (cfg *Config) exposures() []folder.Exposure {
	if cfg.Folder == "" {
		return nil
	}
	return folder.Exposed(cfg.Folder, slices.Concat(cfg.ShareFiles, cfg.SecretFiles))
}

// apiChain returns the certificates that Config.TLS presents, in DER.
func (cfg *Config) apiChain() [][]byte {
	switch conf := cfg.TLS; {
	case conf == nil:
	case conf.GetCertificate != nil:
		if shown, err := conf.GetCertificate(&tls.ClientHelloInfo{}); err == nil && shown != nil {
			return shown.Certificate
		}
	case len(conf.Certificates) > 0:
		return conf.Certificates[0].Certificate
	}
	return nil
}
