// Package subjects is the request path. Package api parses a request and calls a [Service], which takes every
// request of one kind through the same steps:
//
//	read.go     authorize → charge budget → fetch → check view → audit → decrypt → reply
//	write.go    check view → authorize → encrypt → audit → propose → audit
//	erasure.go  authorize → check view → audit → propose → ledger and barrier → audit
//
// A node creates a [Feed] before it opens its cluster, and a Service with [New] once it has the keys.
// [RightsOf] returns the part of the service that handles reports, restrictions and holds. The node runs
// [Sweeper.Run], [Announcer.Run], [Feed.Poll] and [Service.UpdateIndex] in the background, and calls
// [Service.Close] after the last request. Service and Rights are safe for concurrent use.
//
// Authorization depends only on the request and the grant, never on stored data. The audit entry is written
// before a value is decrypted or a command is proposed, so a broken audit log fails the request.
//
// Plaintext exists only in guarded memory. Every value that goes to package cluster is encrypted.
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

// Config holds the dependencies of a Service. Every field is required.
type Config struct {
	Cluster *cluster.Cluster
	Records *record.Room
	Keys    *keyring.Keyring
	Audit   *audit.Log
	Trail   *audittrail.Trail
	Feed    *Feed
	Budgets *budget.Gate
	Memory  *securemem.Memory
	Alone   bool // the node has no cluster port, so its reads are never stale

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
	cluster    *cluster.Cluster
	records    *record.Room
	keys       *keyring.Keyring
	gate       *gate.Gate
	auditTrail *audittrail.Trail
	feed       *events.Feed
	pool       *securemem.Pool
	opaque     Opaque
	reads      reads
	alone      bool
	index      *search.Index
	serving    sync.RWMutex // held for reading by the searches of other nodes
	closing    sync.Once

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
		cluster: cfg.Cluster, records: cfg.Records, keys: cfg.Keys, auditTrail: cfg.Trail, feed: cfg.Feed.rings, pool: cfg.Memory.Pool(),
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
		s.serving.Lock() // never unlocked
		s.credentials.cache.Close()
		s.index.Close()
	})
}

// Warm builds the ciphers of all declared fields, so that no request has to.
func (s *Service) Warm() error {
	if err := s.keys.MakeTokenCiphers(append(s.currentRules().declared, cloakroom.SubjectField)...); err != nil {
		return fmt.Errorf("make token keys: %w", err)
	}
	return nil
}
