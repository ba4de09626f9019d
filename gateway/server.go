// Package gateway lets an application sign people in and show their names without a bearer token of its own.
//
// To applications, a [Server] is an OpenID Connect provider that hands out markers. To the real providers it is a client,
// and to the cluster an ordinary caller. It stores nothing but its keys and tokens, so any gateway can answer any request.
// It never logs a JWT claim or a value. DESIGN.md has the reasons.
package gateway

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"cloakroom/client"
	"cloakroom/internal/elements"
)

const (
	// maxBody fits a resolve of 1,000 ids with room to spare.
	maxBody = 128 << 10
	// clusterTimeout is a little more than the time for which a node waits for a shard.
	clusterTimeout = 7 * time.Second

	pagePolicy = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'"
)

// Server answers the HTTP requests of browsers and applications. It is safe for concurrent use.
type Server struct {
	cfg       *Config
	log       *slog.Logger
	now       func() time.Time
	keys      *keyring
	clients   map[principalID]*client.Client
	providers map[string]*provider
	metrics   *metrics
	pending   pendingSignOuts
	stop      context.CancelFunc
	retrying  sync.WaitGroup

	startedAfter int64 // from sessions.json
}

// New reads the secrets, keys and tokens that cfg names. It calls neither the cluster nor a provider.
func New(cfg *Config, log *slog.Logger, now func() time.Time) (*Server, error) {
	s := &Server{cfg: cfg, log: log, now: now, keys: &keyring{cfg: cfg, now: now, log: log},
		clients: map[principalID]*client.Client{}, providers: map[string]*provider{}, metrics: newMetrics()}
	if err := s.keys.load(); err != nil {
		return nil, err
	}
	if err := cfg.ReadSecrets(); err != nil {
		return nil, err
	}
	sessions, err := cfg.readSessionsFile()
	if err != nil {
		return nil, err
	}
	s.startedAfter = sessions.StartedAfter
	for _, p := range cfg.Principals() {
		options := cfg.ClientConfig()
		options.TokenFile = p.TokenFile
		if len(p.Grant.Purposes) > 0 {
			options.Purpose = p.Grant.Purposes[0]
		}
		for _, suffix := range []string{"", whole} {
			options.PartialBudget = suffix != whole
			c, err := client.New(options)
			if err != nil {
				return nil, fmt.Errorf("principal %s: %w", p.Grant.Name, err)
			}
			s.clients[principalID{p.id.role + suffix, p.id.domain}] = c
		}
	}
	for _, p := range cfg.Providers {
		s.providers[p.Name] = newProvider(p, cfg.URL, log, now)
	}
	ctx, stop := context.WithCancel(context.Background())
	s.stop, s.pending.list = stop, map[sessionKey]*pendingSignOut{}
	s.retrying.Go(func() { s.retrySignOuts(ctx) }) // Close stops it
	return s, nil
}

// ClientConfig returns the configuration of a client for the cluster's API, without a token.
func (c *Config) ClientConfig() client.Config {
	return client.Config{Addr: strings.Join(c.Cloakroom.Addresses, ","), CACert: c.Cloakroom.CAFile, Total: clusterTimeout}
}

// Close closes the idle connections, and drops the sign-outs that are not stored yet.
func (s *Server) Close() {
	s.stop()
	s.retrying.Wait()
	for _, c := range s.clients {
		c.Close()
	}
	for _, p := range s.providers {
		p.transport.CloseIdleConnections()
	}
}

// cluster returns the client that has a role in the domain of an application.
func (s *Server) cluster(role string, app *Application) *client.Client {
	return s.clients[principalID{role, app.Domain}]
}

// Handler returns the routes for browsers and applications.
func (s *Server) Handler() http.Handler {
	mux := s.probes()
	if len(s.cfg.signInApplications()) == 0 {
		return mux
	}
	for route, handler := range map[string]http.HandlerFunc{
		"GET /.well-known/openid-configuration": s.discovery,

		"GET /jwks":           s.jwks,
		"GET POST /authorize": s.authorize,
		"GET /sign-in":        s.signIn,
		"GET /callback":       s.callback,
		"GET /callback/{_}":   s.callback,
		"POST /token":         s.token,
		"GET POST /userinfo":  s.userinfo,

		"GET /cloakroom.js":        script(elements.GatewayScript()),
		"POST OPTIONS /v1/resolve": fromPage(s, s.resolve),
		"POST OPTIONS /v1/search":  fromPage(s, s.search),
		"GET POST /sign-out":       s.signOut,
		"GET /signed-out":          s.signedOut,
		"GET /me":                  s.me,
		"POST /me":                 s.edit,
		"POST /me/erase":           s.erase,
		"GET /{$}":                 http.RedirectHandler("/me", http.StatusSeeOther).ServeHTTP,
	} {
		words := strings.Fields(route)
		path := words[len(words)-1]
		for _, method := range words[:len(words)-1] {
			mux.Handle(method+" "+path, s.metrics.measure(path, handler))
		}
	}
	return http.MaxBytesHandler(s.withHeaders(s.withErrorPage(mux)), maxBody)
}

// MetricsHandler returns the routes for monitoring.
func (s *Server) MetricsHandler() http.Handler {
	mux := s.probes()
	mux.Handle("GET /metrics", s.metrics.handler())
	return mux
}

// probes returns a new mux with the two health checks. They pass even if a provider is unreachable, because names still resolve.
func (s *Server) probes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, struct{}{}) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if _, err := s.clients[s.cfg.SchemaPrincipal().id].Keys(r.Context()); err != nil { // also checks that a token is valid
			s.clusterFailed("probe", err)
			writeProblem(w, errClusterAway)
			return
		}
		writeJSON(w, http.StatusOK, struct{}{})
	})
	return mux
}

func (s *Server) withHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Security-Policy", pagePolicy+"; frame-ancestors 'none'")
		h.Set("Referrer-Policy", "same-origin") // with no-referrer, the gateway's own forms would send the Origin null
		next.ServeHTTP(w, r)
	})
}

// withErrorPage shows a browser a page with links, where mux would answer 404 or 405 in plain text.
func (s *Server) withErrorPage(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Accept"), "text/html") {
			if refuse, pattern := mux.Handler(r); pattern == "" {
				refusal := &withoutBody{ResponseWriter: w}
				refuse.ServeHTTP(refusal, r)
				s.message(w, refusal.status, "There is no page at this address.")
				return
			}
		}
		mux.ServeHTTP(w, r)
	})
}

// withoutBody lets a handler set headers, notes its status, and sends nothing.
type withoutBody struct {
	http.ResponseWriter
	status int
}

func (w *withoutBody) WriteHeader(status int)      { w.status = status }
func (w *withoutBody) Write(b []byte) (int, error) { return len(b), nil }

func script(text string) http.HandlerFunc {
	etag := fmt.Sprintf(`"%.8x"`, sha256.Sum256([]byte(text)))
	return func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", "public, max-age=300, stale-while-revalidate=86400, stale-if-error=86400")
		h.Set("Content-Type", "text/javascript; charset=utf-8")
		h.Set("Access-Control-Allow-Origin", "*") // for the attribute integrity
		h.Set("Cross-Origin-Resource-Policy", "cross-origin")
		h.Set("ETag", etag)
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(text))
	}
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	if w.Header().Get("Content-Type") == "" {
		w.Header().Set("Content-Type", "application/json")
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the caller has gone
}
