// Package subjects is the request path. Package api parses a request and calls a [Service], which takes every
// request of one kind through the same steps:
//
//	read.go         authorize → charge budget → fetch → admit → audit → decrypt → answer
//	internal/write  authorize → validate → load → encrypt → audit → replicate → answer
//	erasure.go      authorize → audit → replicate → ledger and barrier → answer
//
// A node creates a [Feed] before it opens its cluster, and a Service with [New] once it has the keys.
// [Service.Routes] connects it to package api, and [Rights] handles reports, restrictions and holds. The node runs
// [Sweeper.Run], [Announcer.Run], [Feed.Poll] and [Service.UpdateIndex] in the background, and calls
// [Service.Close] after the last request. Service and Rights are safe for concurrent use.
//
// Authorization depends only on the request and the grant, never on stored data. The audit entry is written
// before a value is decrypted or a command is proposed, so a broken audit log fails the request.
//
// Plaintext exists only in guarded memory. Every value that goes to package cluster is encrypted.
package subjects

import (
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster"
	"cloakroom/internal/kdf"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/budget"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/subjects/internal/expiry"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/opaque"
	"cloakroom/node/internal/subjects/internal/scan"
	"cloakroom/node/internal/subjects/internal/schema"
	"cloakroom/node/internal/subjects/internal/slow"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/subjects/internal/stream"
	"cloakroom/node/internal/subjects/internal/write"
	"cloakroom/node/internal/workload"
	"cloakroom/node/record"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// Config holds the dependencies of a Service. Every field is required.
type Config struct {
	Cluster *cluster.Cluster
	Records *record.Codec
	Keys    *keyring.Keyring
	Audit   *audit.Log
	Trail   *audittrail.Trail
	Feed    *stream.Feed
	Budgets *budget.Limiter
	Memory  *securemem.Memory
	Reads   *wait.Reads
	Alone   bool // the node has no cluster port, so its reads are never stale

	MemoryOnly   bool // the node runs with `up --memory-only`
	LoadsBackups bool // the node loads lost shards from backups

	// SpareHeap returns how many bytes of the heap a count of duplicates may take now. It may be nil, for no bound.
	SpareHeap func() int
	// Verifier checks JWTs. It may be nil if the cluster never has a platform.
	Verifier *workload.Verifier

	Logger *slog.Logger
	Now    func() time.Time
	Uptime func() time.Duration
	Random io.Reader
}

// Service answers requests about subjects. It is safe for concurrent use.
type Service struct {
	cluster *cluster.Cluster
	records *record.Codec
	keys    *keyring.Keyring
	opaque  opaque.Codec
	log     *slog.Logger
	now     func() time.Time
	uptime  func() time.Duration
	random  io.Reader

	gate     *gate.Gate
	access   *access.Control
	store    *store.Store
	flags    *flags.Manager
	searcher *scan.Searcher
	slow     *slow.Queue
	writer   *write.Writer
	schema   *schema.Manager
	events   *stream.Server
	expiry   expiry.Config

	duplicates *schema.DuplicateCounter
	expiring   *expiry.Counter

	memoryOnly, loadsBackups bool // see [Config]

	nextBackupRequest atomic.Int64 // the uptime before which this node asks for no further backup

	reads       reads
	grantLimits access.BrowserGrantLimiter
	closing     sync.Once
}

// New returns a service for a node that has its keys. Close it after the last request.
func New(cfg Config) (_ *Service, err error) {
	s := &Service{
		cluster: cfg.Cluster,
		records: cfg.Records,
		keys:    cfg.Keys,
		opaque:  opaque.Codec{Keys: cfg.Keys},
		log:     cfg.Logger,
		now:     cfg.Now,
		uptime:  cfg.Uptime,
		random:  cfg.Random,
		slow:    slow.NewQueue(kdf.Workers(), cfg.Memory.Pool().Stats().Total/4),
		gate:    &gate.Gate{Log: cfg.Audit, Trail: cfg.Trail, Budgets: cfg.Budgets, Records: cfg.Records},
	}
	if s.access, err = access.New(access.Config{Cluster: cfg.Cluster, Keys: cfg.Keys, Gate: s.gate, Now: cfg.Now, Verifier: cfg.Verifier}); err != nil {
		return nil, err
	}
	s.searcher, err = scan.New(scan.Config{Cluster: cfg.Cluster, Records: cfg.Records, Memory: cfg.Memory,
		Access: s.access, Queues: &cfg.Feed.Queues, Reads: cfg.Reads, Logger: cfg.Logger, Uptime: cfg.Uptime})
	if err != nil {
		s.access.Close()
		return nil, err
	}
	s.memoryOnly = cfg.MemoryOnly
	s.loadsBackups = cfg.LoadsBackups
	s.store = &store.Store{Cluster: cfg.Cluster, Records: cfg.Records, Access: s.access, Logger: cfg.Logger}
	s.flags = &flags.Manager{Cluster: cfg.Cluster, Records: cfg.Records, Access: s.access, Store: s.store, Now: cfg.Now}
	s.writer = &write.Writer{
		Cluster:  cfg.Cluster,
		Records:  cfg.Records,
		Keys:     cfg.Keys,
		Access:   s.access,
		Gate:     s.gate,
		Store:    s.store,
		Flags:    s.flags,
		Searcher: s.searcher,
		Slow:     s.slow,
		Relink:   s.relink,
		Reads:    cfg.Reads,
		Logger:   cfg.Logger,
		Now:      cfg.Now,
		Random:   cfg.Random,
	}
	s.schema = &schema.Manager{Cluster: cfg.Cluster, Keys: cfg.Keys, Access: s.access, Gate: s.gate,
		Store: s.store, Searcher: s.searcher, Logger: cfg.Logger, Now: cfg.Now, Uptime: cfg.Uptime, SpareHeap: cfg.SpareHeap}
	s.duplicates = schema.NewDuplicateCounter(s.schema)
	s.events = &stream.Server{
		Cluster: cfg.Cluster,
		Records: cfg.Records,
		Access:  s.access,
		Gate:    s.gate,
		Opaque:  s.opaque,
		Feed:    cfg.Feed,
		Pool:    cfg.Memory.Pool(),
		Alone:   cfg.Alone,
		Logger:  cfg.Logger,
		Now:     cfg.Now,
		Uptime:  cfg.Uptime,
	}
	s.expiry = expiry.Config{
		Cluster: cfg.Cluster,
		Records: cfg.Records,
		Access:  s.access,
		Gate:    s.gate,
		Store:   s.store,
		Flags:   s.flags,
		Logger:  cfg.Logger,
		Uptime:  cfg.Uptime,
		Random:  cfg.Random,
		Reads:   cfg.Reads,
	}
	s.expiring = expiry.NewCounter(s.expiry, s.searcher.Building)
	return s, nil
}

// Close stops the cache of credentials, and wipes the search index.
func (s *Service) Close() {
	s.closing.Do(func() {
		s.searcher.Close()
		s.access.Close()
	})
}
