package operator

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"cloakroom/internal/wait"
)

// Config configures a [Server]. Authorizer, Health, Listener, Allocate and Random are required.
type Config struct {
	Authorizer Authorizer
	Health     Health
	Mux        Mux // every call but those of Health
	// Node is the name of this node.
	Node string
	// CaughtUp returns an error while this node is ready but its replicas are not yet up-to-date voters. It may be nil.
	CaughtUp func(context.Context) error
	// Reads says whether the node is answering reads, which the caller of a backup then learns. It may be nil.
	Reads *wait.Reads
	// Level is the newest cluster level that this program knows.
	Level int

	Listener net.Listener // owned by the server from New on
	TLS      *tls.Config  // nil: a unix socket
	// Open serves the metrics without a bearer token. It is meant for a unix socket, whose file mode restricts
	// the callers.
	Open bool
	// Development refuses the changes that a cluster in one process cannot make.
	Development bool
	// Refusal returns why the node cannot take an authorized call now, or nil. The field may be nil.
	Refusal func(*Call) error
	// PublicMetrics returns the page to serve instead of a refusal at /metrics, or nil to keep the refusal.
	// The field may be nil.
	PublicMetrics func(refusal error) http.Handler
	// Allocate returns guarded memory for a share. release wipes the memory and gives it back.
	Allocate func(size int) (memory []byte, release func(), err error)
	// Origin maps a remote address to the key for Limits.Each, such as the host. If it is nil, all
	// connections have the same origin.
	Origin func(net.Addr) string
	// Random fills id with a random request id.
	Random func(id []byte)

	Limits Limits
	Shed   *Shed        // nil: nobody reads the counts
	Logger *slog.Logger // nil: no log
}

// Limits bounds the resources that callers can hold. A zero field selects the default.
type Limits struct {
	Connections int           // open connections; default 256
	Each        int           // open connections of one origin; default a quarter of Connections
	Request     time.Duration // time per request; default 30 s, since a drain answers at once and an unseal in seconds
	Idle        time.Duration // time between two requests; default 1 min
}

// maxBody bounds the body of a request.
const maxBody = 64 << 10

func (cfg Config) fill() (Config, error) {
	if cfg.Limits.Connections == 0 {
		cfg.Limits.Connections = 256
	}
	if cfg.Limits.Each == 0 {
		cfg.Limits.Each = max(cfg.Limits.Connections/4, 1)
	}
	if cfg.Shed == nil {
		cfg.Shed = new(Shed)
	}
	if cfg.Origin == nil {
		cfg.Origin = func(net.Addr) string { return "" }
	}
	if cfg.Limits.Request == 0 {
		cfg.Limits.Request = 30 * time.Second
	}
	if cfg.Limits.Idle == 0 {
		cfg.Limits.Idle = time.Minute
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	var faults []error
	fault := func(bad bool, text string) {
		if bad {
			faults = append(faults, errors.New(text))
		}
	}
	fault(cfg.Authorizer == nil, "Authorizer is missing")
	fault(cfg.Health == nil, "Health is missing")
	fault(cfg.Listener == nil, "Listener is missing")
	fault(cfg.Allocate == nil, "Allocate is missing")
	fault(cfg.Random == nil, "Random is missing")
	fault(cfg.Limits.Connections < 1 || cfg.Limits.Each < 1 || cfg.Limits.Request < time.Millisecond || cfg.Limits.Idle < time.Millisecond, "limits must be positive")
	return cfg, errors.Join(faults...)
}
