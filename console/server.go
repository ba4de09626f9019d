// Package console serves the web console of `cloakroom ui` on loopback.
//
// The page holds no cluster token. It names one of a fixed list of calls and one of the tokens, and the [Server]
// makes that call with the Go client. DESIGN.md has the reasons.
package console

import (
	"cmp"
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

//go:embed static/*.html static/*.css static/*.js static/*.svg
var files embed.FS

// Config configures a Server. Tokens, Operators, API and ReportPage are required.
type Config struct {
	Listen    string // a loopback address; "" takes a free port
	Tokens    []TokenFile
	Operators []client.Config // the operator ports, without tokens
	// API returns the API ports, without tokens. advertised are the addresses that the nodes name, if they are known.
	API   func(advertised []string) ([]client.Config, error)
	Flags string // is appended to each command that the page shows
	// Development says that this is `cloakroom dev`, whose nodes are killed and restarted instead of replaced.
	Development bool
	Hint        func(error) string
	ReportPage  func(io.Writer, *client.Report) error // writes a person's report as HTML
	SignedIn    func(nextURL string)                  // a page has used the code, and nextURL has a new one
}

// TokenFile is a bearer token, and the name of its file for the commands that the page shows.
type TokenFile struct {
	File string
	client.Token
}

// Server is a running console. It is safe for concurrent use.
type Server struct {
	cfg       Config
	addr      string
	http      *http.Server
	serving   sync.WaitGroup
	operators *pool
	api       apiPool
	watcher   watcher

	mu     sync.Mutex
	code   string // the one-time code in the URL, which a page exchanges for secret
	secret string // authenticates the calls of the page that signed in last
}

// ErrNotLoopback refuses an address that other machines could reach.
var ErrNotLoopback = errors.New("want a loopback address, such as 127.0.0.1:8400: from another machine, use `ssh -L`")

// Start opens the port and serves it until Close.
func Start(cfg Config) (*Server, error) {
	cfg.Listen = cmp.Or(cfg.Listen, "127.0.0.1:0")
	if _, _, err := net.SplitHostPort(cfg.Listen); err != nil || !isLoopback(cfg.Listen) {
		return nil, ErrNotLoopback
	}
	if len(cfg.Tokens) == 0 || len(cfg.Operators) == 0 || cfg.API == nil {
		return nil, errors.New("configure console: a required field is empty")
	}
	listener, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("open the console's port: %w", err)
	}
	s := &Server{cfg: cfg, addr: listener.Addr().String(), code: rand.Text(), operators: newPool(cfg.Operators)}
	s.api.configs = cfg.API
	for _, token := range cfg.Tokens {
		s.watcher.callers = append(s.watcher.callers, caller{File: token.File})
	}
	static, _ := fs.Sub(files, "static") // the name is valid
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(static))
	mux.HandleFunc("POST /sign-in", s.signIn)
	mux.HandleFunc("POST /calls/{name}", s.serveCall)
	s.http = &http.Server{Handler: guard(mux), ReadHeaderTimeout: 10 * time.Second}
	s.serving.Go(func() { _ = s.http.Serve(listener) }) // ends with Close
	return s, nil
}

// URL returns the address that signs a page in, once. Browsers do not send its fragment.
func (s *Server) URL() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return "http://" + s.addr + "/#code=" + s.code
}

// Close ends all connections.
func (s *Server) Close() error {
	err := s.http.Close()
	s.serving.Wait()
	s.operators.close()
	s.api.close()
	return err
}

func isLoopback(hostPort string) bool {
	host := (&url.URL{Host: hostPort}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// policy allows only the console's own files, and lets only lit-html turn text into markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
	"form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types lit-html"

// guard refuses the requests of other sites.
func guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("Cache-Control", "no-store")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("X-Content-Type-Options", "nosniff")
		switch origin := r.Header.Get("Origin"); {
		case !isLoopback(r.Host): // another site can point its own name at 127.0.0.1
			http.Error(w, "The console answers only at localhost and loopback addresses.", http.StatusForbidden)
		case origin != "http://"+r.Host && (origin != "" || r.Method == http.MethodPost):
			http.Error(w, "The console takes requests only from its own page.", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// secretHeader carries the code at the sign-in, and the secret afterwards. A cookie would reach every port of the host.
const secretHeader = "Cloakroom-Console"

func presents(r *http.Request, secret string) bool {
	return secret != "" && subtle.ConstantTimeCompare([]byte(r.Header.Get(secretHeader)), []byte(secret)) == 1
}

// signIn exchanges the code for a secret. The page that had the secret before is signed out.
func (s *Server) signIn(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	valid, secret := presents(r, s.code), rand.Text()
	if valid {
		s.code, s.secret = rand.Text(), secret
	}
	s.mu.Unlock()
	if !valid {
		answer(w, http.StatusUnauthorized, refusal{Kind: "signed-out", Text: "This address has been used already, or is from an earlier start."})
		return
	}
	if s.cfg.SignedIn != nil {
		s.cfg.SignedIn(s.URL())
	}
	answer(w, http.StatusOK, secret)
}

const maxBody = 64 << 10

func (s *Server) serveCall(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	signedIn := presents(r, s.secret)
	s.mu.Unlock()
	if !signedIn {
		answer(w, http.StatusUnauthorized, refusal{Kind: "signed-out", Text: "Another page has signed in, or the console was started again."})
		return
	}
	var req request
	if json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&req) != nil { // its error could quote an address
		answer(w, http.StatusBadRequest, refusal{Text: "The input is malformed, or longer than 64 KiB."})
		return
	}
	result, err := s.call(r.Context(), r.PathValue("name"), &req)
	if err != nil {
		answer(w, http.StatusBadGateway, s.describe(err))
		return
	}
	answer(w, http.StatusOK, result)
}

// refusal is the answer to a call that has failed.
type refusal struct {
	Kind string `json:"kind,omitempty"` // "signed-out", "outcome-unknown", or the name of a node's problem
	Text string `json:"text"`
	Hint string `json:"hint,omitempty"`
}

// describe converts an error into a message for the page.
func (s *Server) describe(err error) refusal {
	f := refusal{Text: cli.ErrorText(err)}
	if p, ok := errors.AsType[*client.Problem](err); ok {
		f.Kind = p.Name()
		if p.Detail != "" && len(p.Faults) == 0 {
			f.Text = p.Detail // without the status and the request's id
		}
	}
	if errors.As(err, new(changeError)) && connect.MayBeDone(err) {
		f.Kind = "outcome-unknown"
		if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			f.Text = "The cluster has not confirmed the change in time. That can take half a minute after a node has failed."
		}
	} else if hint, given := cli.HintOf(err); given {
		f.Hint = hint
	} else if s.cfg.Hint != nil {
		f.Hint = s.cfg.Hint(err)
	}
	return f
}

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // only the connection can fail
}
