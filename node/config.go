package node

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/node/api"
	"cloakroom/node/audit"
	"cloakroom/node/entry"
	"cloakroom/node/subjects"
	"cloakroom/securemem"
)

// Config is what a node is made of. The zero value of every field but Schema
// and Principals has a default.
type Config struct {
	// Name is this node's in the directory; default "n1".
	Name string
	// Network is where this node meets the others of its cluster. nil: it is
	// alone for good.
	Network *Network
	// Moved gives the new addresses (host:port) of nodes that have left their
	// registered ones, by name.
	Moved map[string]string
	// Linger is what the node gives [Node.Leave] before it is removed from its cluster.
	Linger time.Duration
	// Folder is where the node keeps its directory log, its keyring and who it
	// is. Empty: nothing is on disk, and the node founds a cluster or joins that
	// of the nodes Beside it, with Schema, Principals and Domains; with a folder
	// those stand in the directory.
	Folder string
	FS     disk.FS // of the folder; default: the machine's
	// JoinToken has a node without a cluster taken into one.
	JoinToken []byte
	// ShareFiles hold one share each, in clear. They count toward every unseal of this
	// node. With enough of them, it unseals itself when no other node gives it the keys.
	ShareFiles []string
	// SecretFiles are further files that status names if other users can read them.
	SecretFiles []string
	// CertificateLife is how long a certificate signed here is good for; default
	// 90 days. It is replaced when two thirds of it are over.
	CertificateLife time.Duration
	// RecoveryMode is held to that of the cluster; "" says nothing.
	RecoveryMode string

	// Beside lists live nodes of this process whose cluster this one joins. It
	// takes the keys over from the first that still has them. Empty: this node
	// founds a cluster.
	Beside []*Node

	Memory securemem.Config
	Audit  audit.Config
	// AuditFile is where the audit log is written, unless Audit.File says.
	AuditFile string
	// AuditMaxSize is the size in bytes at which AuditFile is rotated; 0: never.
	AuditMaxSize int64
	AuditKeep    int // rotated files that are kept; 0: all
	Limits       api.Limits
	TLS          *tls.Config // of the data listener; nil: no TLS
	OwnTLS       bool        // the data listener presents the node's certificate of the cluster
	APINames     []string    // further hosts in that certificate
	// Shards and Replication are fixed when a cluster is founded. With a folder,
	// 0 says nothing; another value than the cluster's is refused.
	Shards      int   // data shards, 1 to 64, default 16
	Replication int   // voters of a group, 1 or 3
	spareMemory int64 // of Memory.Limit, that deposits leave free; see FitMemory
	LogBudget   int   // bytes of log for each group, in memory or on disk, default 64 MiB
	Installs    int   // replicas that one node takes over at the same time, default 2
	// DeadAfter and HandoverWindow are the cluster's; 0 says nothing, another
	// value than its own is refused.
	DeadAfter, HandoverWindow time.Duration

	Schema     []directory.Field
	Principals []Principal
	Domains    []string // beside "default", numbered from 1 in this order
	// Approvals has rights that lead to values approved by a second principal, as
	// in a cluster that several people founded. Without a folder only.
	Approvals bool

	// KeepDumpable leaves out the hardening of the process as a whole
	// (RLIMIT_CORE, PR_SET_DUMPABLE): for tests, where the process is shared.
	KeepDumpable bool
	// Fixed is for the bench only: see api.Config.
	Fixed func(method, path string) []byte

	Logger *slog.Logger         // default discards
	Now    func() time.Time     // default time.Now
	Uptime func() time.Duration // since the machine was started, sleep included; default asks the kernel
	Random io.Reader            // default crypto/rand
}

// Principal is somebody who may call, with the token as it was given out.
type Principal struct {
	Name  string
	Token []byte
	Grant directory.Grant
}

// SetBudgets gives the principal budgets such as 100/1m.
func (p *Principal) SetBudgets(texts []string) (err error) {
	p.Grant.Budgets, err = directory.ParseBudgets(texts)
	return err
}

// String hides the token.
func (p Principal) String() string { return "principal " + p.Name }

// GoString hides the token.
func (p Principal) GoString() string { return p.String() }

// fill returns cfg with its defaults, or all its faults.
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
			faults = append(faults, fmt.Errorf("domain %q: the name must be lower-case letters, digits, '_', '-' and '.', a letter first", name))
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

// A new cluster gets these unless its founder says otherwise.
const (
	defaultShards = 16
	replication   = 3 // nodes that hold a shard, if there are as many
	leaseMillis   = 3000
)

// LimitMemory sets what a command line says about memory: the lock mode by its
// name, and the size of the record arena in bytes, 0 for the default.
func (cfg *Config) LimitMemory(lock string, limit int64) (err error) {
	cfg.Memory.Limit = limit
	cfg.Memory.Lock, err = securemem.ParseLockMode(lock)
	return err
}

// RecordIn sets the file of the audit log and what becomes of a request that
// cannot be recorded, by its name in a configuration file.
func (cfg *Config) RecordIn(path, onFailure string) (err error) {
	cfg.AuditFile = path
	cfg.Audit.OnFailure, err = audit.ParseOnFailure(onFailure)
	return err
}

// LimitCallers sets how many connections, requests and streams, of all callers
// and of one, the front door serves at the same time. 0 is the default.
func (cfg *Config) LimitCallers(connections, requests, streams, each int) {
	cfg.Limits.Connections, cfg.Limits.Requests = connections, requests
	cfg.Limits.Streams, cfg.Limits.StreamsEach = streams, each
}

// settings returns what the configuration says about the whole cluster.
func (cfg *Config) settings() entry.Settings {
	return entry.Settings{Shards: cfg.Shards, Replication: cfg.Replication, RecoveryMode: cfg.RecoveryMode,
		DeadAfter: cfg.DeadAfter, Handover: cfg.HandoverWindow}
}
