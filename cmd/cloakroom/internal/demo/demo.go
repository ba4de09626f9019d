// Package demo is a small shop whose server handles only pseudonyms. The browser reads and
// writes the names itself, with grants that this server mints. `cloakroom dev` serves it at /demo.
//
// orders.go and the templates are the part to copy. The shop has no login: it answers only
// on loopback, and a code stands in for the session of an employee.
package demo

import (
	"bytes"
	"crypto/subtle"
	"embed"
	"errors"
	"html/template"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"cloakroom"
	"cloakroom/client"
)

//go:embed page.html static
var files embed.FS

// Config says how the shop reaches Cloakroom. All fields but Customers are required.
type Config struct {
	Client    *client.Client        // its token may delegate, resolve, deposit and erase
	Customers []cloakroom.Pseudonym // of the sample orders
	Code      string                // every request that changes something must have it
	NodeURLs  []string              // the browser listeners; the page has their scheme

	NodeStates func() []string                  // of each node: "alive", "dead", or a state in between
	SetAlive   func(node int, alive bool) error // the first node is 1
}

// Shop is the demo's handler. It is safe for concurrent use.
type Shop struct {
	cfg       Config
	mux       *http.ServeMux
	templates *template.Template

	mu      sync.Mutex
	orders  []order                      // the database; it only grows
	pending map[cloakroom.Pseudonym]bool // pseudonyms that sign-up forms were given
	erased  map[cloakroom.Pseudonym]bool // so that their rows offer no second erasure
}

// New returns a shop with a few sample orders.
func New(cfg Config) (*Shop, error) {
	if cfg.Client == nil || cfg.Code == "" || len(cfg.NodeURLs) == 0 || cfg.NodeStates == nil || cfg.SetAlive == nil {
		return nil, errors.New("configure demo: a required field is empty")
	}
	s := &Shop{
		cfg: cfg, mux: http.NewServeMux(),
		pending: map[cloakroom.Pseudonym]bool{}, erased: map[cloakroom.Pseudonym]bool{},
		templates: template.Must(template.ParseFS(files, "page.html")),
	}
	for _, id := range cfg.Customers {
		s.addOrder(id)
	}
	if len(cfg.Customers) > 1 {
		s.addOrder(cfg.Customers[1]) // one erasure then reaches two rows
	}
	s.mux.Handle("GET /demo/{$}", http.RedirectHandler("/demo", http.StatusFound))
	s.mux.Handle("GET /demo/static/{file}", http.StripPrefix("/demo/", http.FileServerFS(files)))
	s.handle("GET /demo", s.showPage)
	s.handle("POST /demo/orders", s.showOrders) // a POST keeps the search out of URLs
	s.handle("POST /demo/grant", s.renewGrant)
	s.handle("GET /demo/nodes", s.showNodes)
	s.handle("POST /demo/sign-up/grant", s.withCode(s.beginSignUp))
	s.handle("POST /demo/sign-up", s.withCode(s.finishSignUp))
	s.handle("POST /demo/erase", s.withCode(s.erase))
	s.handle("POST /demo/nodes", s.withCode(s.changeNode))
	return s, nil
}

const maxBody = 4 << 10

// ServeHTTP refuses requests of other sites, and routes the rest.
func (s *Shop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "+
		"connect-src 'self' "+strings.Join(s.cfg.NodeURLs, " ")+"; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "strict-origin")
	h.Set("X-Content-Type-Options", "nosniff")

	// Another site can point its own name at 127.0.0.1, but the Host then has that name.
	host := (&url.URL{Host: r.Host}).Hostname()
	if host != "localhost" && !net.ParseIP(host).IsLoopback() {
		http.Error(w, "The demo answers only at localhost and loopback addresses.", http.StatusForbidden)
		return
	}
	origin, reads := r.Header.Get("Origin"), r.Method == http.MethodGet || r.Method == http.MethodHead
	if origin != s.origin(r) && (origin != "" || !reads) {
		http.Error(w, "The demo takes requests only from its own page.", http.StatusForbidden)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	if err := r.ParseForm(); err != nil {
		http.Error(w, "The form is malformed or too long.", http.StatusBadRequest)
		return
	}
	s.mux.ServeHTTP(w, r)
}

// origin is the page's origin. A real application has it in its configuration.
func (s *Shop) origin(r *http.Request) string {
	scheme, _, _ := strings.Cut(s.cfg.NodeURLs[0], ":")
	return scheme + "://" + r.Host
}

type handler func(http.ResponseWriter, *http.Request) error

// statusError is a refusal with a sentence for the visitor.
type statusError struct {
	status int
	text   string
}

func (e statusError) Error() string { return e.text }

// explain converts an error into a message for the visitor. The client's errors hold no personal value.
func explain(err error) statusError {
	if refusal, ok := errors.AsType[statusError](err); ok {
		return refusal
	}
	return statusError{http.StatusBadGateway, "A call to Cloakroom failed: " + err.Error()}
}

// handle adds a route, and sends its errors as text.
func (s *Shop) handle(pattern string, h handler) {
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if err := h(w, r); err != nil {
			refusal := explain(err)
			http.Error(w, refusal.text, refusal.status)
		}
	})
}

// withCode refuses a request that lacks [Config.Code]. The address that dev prints has the code after the #, which a browser puts
// in no request and no Referer. The page's script sends the code in the body.
func (s *Shop) withCode(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if subtle.ConstantTimeCompare([]byte(r.PostFormValue("code")), []byte(s.cfg.Code)) != 1 {
			return statusError{http.StatusForbidden, "To change something, open the whole address that cloakroom dev printed, with its code."}
		}
		return next(w, r)
	}
}

func (s *Shop) render(w http.ResponseWriter, name string, data any) error {
	var page bytes.Buffer
	if err := s.templates.ExecuteTemplate(&page, name, data); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = page.WriteTo(w) // the browser may be gone
	return nil
}
