package api

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/securemem"
)

// Config configures a [Server]. It has no clock, because socket deadlines use the system's.
type Config struct {
	Callers Callers
	Monitor Monitor
	// Routes is read only for a caller whom Callers has accepted. So a node may fill it later, when it gets its keys.
	Routes *Routes

	Pool     *securemem.Pool // source of request and reply buffers
	Listener net.Listener    // owned by the server from New on
	TLS      *tls.Config     // nil: no TLS; cloned
	Limits   Limits
	Logger   *slog.Logger // nil: no log

	ExchangeCode CodeExchanger // nil: POST /v1/token is not served
	Browser      *Browser      // nil: this is the API for services

	// PublicMetrics returns a page to serve instead of a refusal at /metrics, or nil to keep the refusal.
	// The field may be nil.
	PublicMetrics func(refusal error) http.Handler

	// MayRebalance reports whether an answer to that caller may end a connection that is 30 to 60 seconds old.
	// nil: no connection ends for its age.
	MayRebalance func(*access.Caller) bool

	// Observe, if not nil, is called for every answered call with its name, its status, and the time from
	// its header to the last byte written.
	Observe func(call string, status int, took time.Duration)
	// Counts may be nil, or shared by several servers.
	Counts *Counts
	// Files returns how many of the process's open files the connections may take. If that is fewer than
	// Limits.Connections, it is the limit. It is called for each new connection, and may be nil.
	Files func() int
	// Reads learns of each resolve and each read of one subject. It may be nil, or shared by several servers.
	Reads *wait.Reads
	// Turns must be shared by the servers that share Pool. nil: the server has its own.
	Turns *Turns

	// Fixed is for benchmarks only. If it returns bytes, the server discards the body and sends those bytes,
	// without authentication, decoding or the service. That gives an upper bound for the server's throughput.
	Fixed func(method, path string) []byte
}

// clone returns the config with defaults filled in, or all its faults.
func (cfg Config) clone() (Config, error) {
	cfg.Limits.fill()
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	var faults []error
	if cfg.Callers == nil || cfg.Monitor == nil || cfg.Routes == nil {
		faults = append(faults, errors.New("a service is missing: callers, monitor or routes"))
	}
	if cfg.Pool == nil {
		faults = append(faults, errors.New("pool is missing"))
	} else if cfg.Turns == nil {
		cfg.Turns = NewTurns(cfg.Pool, cfg.Reads, time.Now)
	}
	if cfg.Listener == nil {
		faults = append(faults, errors.New("listener is missing"))
	}
	if cfg.TLS != nil {
		conf, err := serverTLS(cfg.TLS)
		if err != nil {
			faults = append(faults, err)
		}
		cfg.TLS = conf
	}
	faults = append(faults, cfg.Limits.check())
	return cfg, errors.Join(faults...)
}

// serverTLS clones conf and sets the options that the server depends on.
func serverTLS(conf *tls.Config) (*tls.Config, error) {
	if len(conf.Certificates) == 0 && conf.GetCertificate == nil && conf.GetConfigForClient == nil {
		return nil, errors.New("tls: certificate is missing")
	}
	conf = conf.Clone()
	conf.MinVersion = max(conf.MinVersion, tls.VersionTLS12)
	// HTTP/2 frames pass through buffers that cannot be wiped.
	conf.NextProtos = []string{"http/1.1"}
	// One record, and one write, for a reply of up to 16 KiB.
	conf.DynamicRecordSizingDisabled = true
	return conf, nil
}
