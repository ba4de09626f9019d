// Package subjects is the request path: it takes every call about a subject
// through the same steps, in the same order.
//
//	read.go     authorize → budget → route → current → audit → open → reply
//	write.go    current → authorize → seal → audit → propose → audit
//	erasure.go  authorize → current → audit → propose → ledger and barrier → audit
//
// It decides rights on the request alone, before it looks anything up. It writes an
// audit entry before it opens a value or proposes a command, so a broken log denies
// the request instead of missing it.
//
// Plaintext exists only in the guarded buffers of the request. Everything that goes
// to package cluster is sealed.
package subjects

import (
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/node/audit"
	"cloakroom/node/audittrail"
	"cloakroom/node/budget"
	"cloakroom/node/events"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/search"
	"cloakroom/node/record"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// Config is what a Service works with. Every field is needed.
type Config struct {
	Cluster *cluster.Cluster
	Records *record.Room
	Keys    *keyring.Keyring
	Audit   *audit.Log
	Trail   *audittrail.Trail
	Feed    *Feed
	Budgets *budget.Gate
	Memory  *securemem.Memory
	Alone   bool // the node has no cluster port, so its answers are never old

	Logger *slog.Logger
	Now    func() time.Time
	Uptime func() time.Duration
	Random io.Reader
}

// Service answers requests about subjects. It is safe for concurrent use.
type Service struct {
	*access
	finder
	workspaces
	cluster *cluster.Cluster
	records *record.Room
	keys    *keyring.Keyring
	gate    *gate.Gate
	trail   *audittrail.Trail
	feed    *events.Feed
	pool    *securemem.Pool
	opaque  Opaque
	reads   reads
	alone   bool
	index   *search.Index
	serving sync.RWMutex // held for reading by the searches of other nodes
	closing sync.Once

	grantLimits grantLimits

	log    *slog.Logger
	now    func() time.Time
	uptime func() time.Duration
	random io.Reader
}

// New returns a service for a node that has its keys. Close it after the last request.
func New(cfg Config) (*Service, error) {
	credentials, err := newCredentials()
	if err != nil {
		return nil, err
	}
	s := &Service{
		access:  &access{cluster: cfg.Cluster, keys: cfg.Keys, now: cfg.Now, credentials: credentials},
		finder:  finder{cfg.Cluster, cfg.Records},
		cluster: cfg.Cluster, records: cfg.Records, keys: cfg.Keys, trail: cfg.Trail, feed: cfg.Feed.rings, pool: cfg.Memory.Pool(),
		opaque: Opaque{cfg.Keys}, alone: cfg.Alone,
		gate: &gate.Gate{Log: cfg.Audit, Trail: cfg.Trail, Budgets: cfg.Budgets, Records: cfg.Records},
		log:  cfg.Logger, now: cfg.Now, uptime: cfg.Uptime, random: cfg.Random,
	}
	if s.index, err = s.newIndex(&cfg); err != nil {
		credentials.cache.Close()
		return nil, err
	}
	return s, nil
}

// Close stops the cache of credentials, and wipes the search index.
func (s *Service) Close() {
	s.closing.Do(func() {
		s.serving.Lock() // for good
		s.credentials.cache.Close()
		s.index.Close()
	})
}

// Warm builds the ciphers of all declared fields, so that no request has to.
func (s *Service) Warm() error {
	if err := s.keys.MakeTokenCiphers(append(s.rulesNow().declared, cloakroom.SubjectField)...); err != nil {
		return fmt.Errorf("make token keys: %w", err)
	}
	return nil
}
