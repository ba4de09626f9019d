package operator

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// Config says what a door is made of. Gate, Health, Listener and Lend must be
// given; the routes of a part that is nil are not there.
type Config struct {
	Gate    Gate
	Health  Health
	Keys    Keys
	Members Members
	Entry   Entry
	Moves   Moves
	Rights  Rights
	Tokens  Tokens
	Roll    Roll
	Domains Domains
	// Settings changes what all nodes have in common; nil: no such calls.
	Settings   Settings
	Trail      Trail
	Logs       Logs
	Canaries   Canaries
	Recovery   Recovery
	Reinstater Reinstater

	Approvals Approvals
	Budgets   Budgets
	Grants    Grants
	// CaughtUp returns why the other nodes cannot rely on this ready node yet. nil: they always can.
	CaughtUp func(context.Context) error

	Listener net.Listener // owned by the server from New on
	TLS      *tls.Config  // nil: a unix socket
	// Open needs no token for metrics: on a unix socket, whose file mode says
	// who may come.
	Open bool
	// PublicMetrics returns the page that takes the place of a refusal at /metrics, or nil
	// if the refusal stands. It may be nil.
	PublicMetrics func(refusal error) http.Handler
	// Lend returns memory that is wiped and taken back by release: for shares.
	Lend func(size int) (memory []byte, release func(), err error)
	// Origin says what the connections of one caller have in common: a host. nil:
	// they all come from one.
	Origin func(net.Addr) string
	// Random draws request ids.
	Random func(id []byte)

	Limits Limits
	Shed   *Shed        // nil: nobody reads the counts
	Logger *slog.Logger // nil: no log
}

// Limits bound what callers can make a door hold. A zero field takes the
// default.
type Limits struct {
	Connections int           // open at the same time, 256
	Each        int           // of these, of one origin, 64
	Request     time.Duration // for one request, 30 s: a drain answers immediately, an unseal within seconds
	Idle        time.Duration // between two requests, 1 min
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
	fault(cfg.Gate == nil, "Gate is missing")
	fault(cfg.Health == nil, "Health is missing")
	fault(cfg.Listener == nil, "Listener is missing")
	fault(cfg.Lend == nil, "Lend is missing")
	fault(cfg.Random == nil, "Random is missing")
	fault(cfg.Limits.Connections < 1 || cfg.Limits.Each < 1 || cfg.Limits.Request < time.Millisecond || cfg.Limits.Idle < time.Millisecond, "limits must be positive")
	return cfg, errors.Join(faults...)
}
