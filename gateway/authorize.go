package gateway

import (
	"cmp"
	"crypto/rand"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	attemptTTL    = 30 * time.Minute // long enough to reset a password at the provider
	attemptCookie = "attempt-"       // followed by the state, so that each tab has its own cookie
	maxCookie     = 4000             // browsers drop a cookie of 4,096 bytes, and nginx refuses 8 kB of them
)

// attempt is the state of a sign-in while the visitor is at the provider. It is kept in a cookie, which binds it to the browser.
type attempt struct {
	App string `json:"app"`
	// These are from the application's request.
	RedirectURI   string `json:"redirect_uri,omitempty"`
	State         string `json:"state,omitempty"`
	Nonce         string `json:"nonce,omitempty"`
	Challenge     string `json:"challenge,omitempty"`
	Subject       string `json:"subject,omitempty"` // the only person who may sign in
	Prompt        string `json:"prompt,omitempty"`
	MaxAge        string `json:"max_age,omitempty"`
	Locales       string `json:"locales,omitempty"`
	Display       string `json:"display,omitempty"`
	LoginHint     string `json:"login_hint,omitempty"`
	ACRValues     string `json:"acr_values,omitempty"`
	NeedsACR      bool   `json:"needs_acr,omitempty"` // one of ACRValues is essential
	WantsAuthTime bool   `json:"wants_auth_time,omitempty"`
	FormPost      bool   `json:"form_post,omitempty"`

	ReturnTo string `json:"return_to,omitempty"` // in place of RedirectURI, if no application has asked for a code

	Verifier      string `json:"verifier"`
	ProviderNonce string `json:"provider_nonce"`
	Repeated      bool   `json:"repeated,omitempty"`
	Started       int64  `json:"started,omitempty"`
	BasicScopes   bool   `json:"basic_scopes,omitempty"` // the provider has refused the scope "groups", so ask without it
}

// oauthError is an error of RFC 6749, sections 4.1.2.1 and 5.2. Its text always comes from the gateway, never from a provider.
type oauthError struct {
	status     int
	code, text string
}

func badRequest(code, text string) *oauthError { return &oauthError{http.StatusBadRequest, code, text} }

// authorize is the authorization endpoint (OpenID Connect Core, section 3.1.2).
func (s *Server) authorize(w http.ResponseWriter, r *http.Request) {
	err := r.ParseForm()
	q := r.Form
	app := s.cfg.application(q.Get("client_id"))
	switch {
	case err != nil || len(q["client_id"]) > 1 || len(q["redirect_uri"]) > 1:
		s.reject(w, r, http.StatusBadRequest, "The application's request is malformed.")
		return
	case app == nil:
		s.reject(w, r, http.StatusBadRequest, "The client_id is not among the gateway's applications.")
		return
	case !slices.Contains(app.RedirectURIs, q.Get("redirect_uri")):
		s.reject(w, r, http.StatusBadRequest, "The redirect_uri is not exactly one of the application's redirect_uris.")
		return
	}
	hint, hinted := s.keys.verify(q.Get("id_token_hint"))
	a := &attempt{App: app.ID, RedirectURI: q.Get("redirect_uri"), State: q.Get("state"), Nonce: q.Get("nonce"), Challenge: q.Get("code_challenge"),
		Subject: hint.Subject, Prompt: q.Get("prompt"), MaxAge: q.Get("max_age"), Locales: q.Get("ui_locales"), Display: q.Get("display"),
		ACRValues: q.Get("acr_values"), FormPost: q.Get("response_mode") == "form_post"}
	refusal := checkAuthorization(q)
	if refusal == nil {
		refusal = a.readClaimsParameter(q.Get("claims"))
	}
	a.readLoginHint(q.Get("login_hint"))
	if session := s.readSession(r, app); session != nil && a.prompts("none") {
		a.Subject = cmp.Or(a.Subject, session.Person.String())
	}
	if refusal != nil {
		s.fail(w, r, a, refusal)
	} else if q.Get("id_token_hint") != "" && !hinted {
		s.fail(w, r, a, badRequest("login_required", "The id_token_hint is not from this gateway, or is too old."))
	} else {
		s.toProvider(w, r, a)
	}
}

var (
	s256Challenge = regexp.MustCompile(`^[\w-]{43}$`)
	seconds       = regexp.MustCompile(`^\d{0,10}$`)
)

func checkAuthorization(q url.Values) *oauthError {
	prompts := strings.Fields(q.Get("prompt"))
	switch {
	case repeatsParameter(q):
		return badRequest("invalid_request", "A parameter is there twice.")
	case q.Get("request") != "":
		return badRequest("request_not_supported", "The gateway takes no request objects.")
	case q.Get("request_uri") != "":
		return badRequest("request_uri_not_supported", "The gateway takes no request objects.")
	case q.Get("response_type") == "":
		return badRequest("invalid_request", "The response_type is missing.")
	case q.Get("response_type") != "code":
		return badRequest("unsupported_response_type", "The response_type must be code.")
	case !slices.Contains([]string{"", "query", "form_post"}, q.Get("response_mode")):
		return badRequest("invalid_request", "The response_mode must be query or form_post.")
	case !slices.Contains(strings.Fields(q.Get("scope")), "openid"):
		return badRequest("invalid_scope", "The scope must have openid.")
	case (q.Get("code_challenge") != "" || q.Get("code_challenge_method") != "") && (q.Get("code_challenge_method") != "S256" || !s256Challenge.MatchString(q.Get("code_challenge"))):
		return badRequest("invalid_request", "PKCE needs the method S256, and a challenge of 43 characters.")
	case !seconds.MatchString(q.Get("max_age")):
		return badRequest("invalid_request", "The max_age must be a number of seconds.")
	case slices.Contains(prompts, "none") && len(prompts) > 1:
		return badRequest("invalid_request", "The prompt none must stand alone.")
	case !utf8.ValidString(q.Get("state")) || !utf8.ValidString(q.Get("nonce")):
		return badRequest("invalid_request", "The state and the nonce must be text.")
	}
	return nil
}

func repeatsParameter(q url.Values) bool {
	for name, values := range q {
		if len(values) > 1 && name != "resource" { // RFC 8707 lets that one repeat
			return true
		}
	}
	return false
}

// signIn starts a session without an application's OpenID request. It returns to the page in return_to, or else to /me.
func (s *Server) signIn(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	app := s.cfg.application(cmp.Or(q.Get("application"), s.cfg.signInApplications()[0].ID))
	a := &attempt{}
	if q.Has("return_to") {
		app, a.ReturnTo = s.cfg.returnAddress(q.Get("return_to"))
	}
	if app == nil || app.Provider == "" {
		s.reject(w, r, http.StatusBadRequest, "The address to return to is not that of an application.")
		return
	}
	a.App, a.ReturnTo = app.ID, cmp.Or(a.ReturnTo, "/me?application="+app.ID)
	if q.Has("fresh") {
		a.Prompt, a.MaxAge = "login", "0"
	}
	s.toProvider(w, r, a)
}

// returnAddress returns the application that a page belongs to, or nil, and the page's address with the origin as it is registered.
func (c *Config) returnAddress(text string) (*Application, string) {
	page, err := url.Parse(text)
	if err != nil || page.User != nil {
		return nil, ""
	}
	origin := originOf(page)
	page.Host = strings.TrimPrefix(origin, page.Scheme+"://")
	address := page.String()
	if len(address) > maxCookie/4 {
		address = origin
	}
	return c.applicationAt(origin), address
}

// toProvider stores the attempt in the browser, and sends the visitor to the provider.
func (s *Server) toProvider(w http.ResponseWriter, r *http.Request, a *attempt) {
	p := s.providers[s.cfg.application(a.App).Provider]
	d, err := p.discover(r.Context())
	if err != nil {
		s.fail(w, r, a, s.providerFailed(p, err))
		return
	}
	state := rand.Text()
	a.Verifier, a.ProviderNonce, a.Started = oauth2.GenerateVerifier(), rand.Text(), s.now().Unix()
	cookie := s.cookie(attemptCookie+state, s.keys.encrypt(useAttempt, attemptTTL, a), attemptTTL)
	room := maxCookie - len(cookie.Name) - len(cookie.Value)
	if room < 0 {
		s.fail(w, r, a, badRequest("invalid_request", "The state, the nonce and the hints are too long: together they may have about 2,000 characters."))
		return
	}
	// Delete the cookies of abandoned attempts, which would pile up. Browsers send the oldest first (RFC 6265, section 5.4).
	if p.EndSession != "true" { // otherwise the cookie with the provider's ID token needs this space
		room += maxCookie / 2
	}
	for _, older := range slices.Backward(r.Cookies()) {
		if strings.HasPrefix(older.Name, s.cookieName(attemptCookie)) {
			if room -= len(older.Name) + len(older.Value); room < 0 {
				http.SetCookie(w, s.cookie(strings.TrimPrefix(older.Name, s.cookieName("")), "", 0))
			}
		}
	}
	http.SetCookie(w, cookie)
	options := []oauth2.AuthCodeOption{oidc.Nonce(a.ProviderNonce), oauth2.S256ChallengeOption(a.Verifier)}
	for name, values := range a.passedOn() {
		options = append(options, oauth2.SetAuthURLParam(name, values[0]))
	}
	if a.BasicScopes {
		options = append(options, oauth2.SetAuthURLParam("scope", basicScopes))
	}
	http.Redirect(w, r, d.oauth.AuthCodeURL(state, options...), http.StatusSeeOther)
}
