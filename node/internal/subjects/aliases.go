package subjects

import (
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/expiry"
	"cloakroom/node/internal/subjects/internal/opaque"
	"cloakroom/node/internal/subjects/internal/schema"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/subjects/internal/stream"
)

// The parts of the service that a node holds or runs itself.
type (
	// Feed collects the changes of all shards for event streams, expiries and the search index.
	Feed = stream.Feed
	// Sweeper wipes expired subjects and values.
	Sweeper = expiry.Sweeper
	// Announcer emits an event for each expiry.
	Announcer = expiry.Announcer
	// Tokens tells package cluster which records belong to a subject.
	Tokens = store.Tokens
	// Opaque encrypts the strings that callers receive and later send back, such as Cloakroom-Index.
	Opaque = opaque.Codec
)

// MaxTokenBytes bounds a bearer token.
const MaxTokenBytes = api.MaxTokenBytes

// NewFeed returns a feed. It must exist before the cluster is opened, so it takes a function that returns the
// cluster later.
func NewFeed(shards int, of func() *cluster.Cluster, uptime func() time.Duration) (*Feed, error) {
	return stream.NewFeed(shards, of, uptime)
}

// NewSweeper returns the sweeper for the subjects of a service.
func NewSweeper(s *Service) *Sweeper { return &Sweeper{Config: s.expiry, EraseDue: s.eraseDue} }

// NewAnnouncer returns the announcer for the subjects of a service.
func NewAnnouncer(s *Service, feed *Feed) *Announcer {
	return &Announcer{Config: s.expiry, Schedules: &feed.Schedules}
}

// ParseSchema reads the fields of a new cluster's schema as [Service.SetSchema] does.
func ParseSchema(document []byte) ([]directory.Field, error) {
	return schema.ParseFirst(document)
}
