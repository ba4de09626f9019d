package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"cloakroom"
)

const (
	sessionCookie = "session-" // followed by the application's id
	sessionIDLen  = 10
)

// session is a person who has signed in to one application. It is in a cookie.
type session struct {
	ID       string              `json:"id"`
	App      string              `json:"app"`
	Provider string              `json:"provider"`
	Person   cloakroom.Pseudonym `json:"person"`
	Groups   []string            `json:"groups,omitempty"` // only those that rules name
	Started  int64               `json:"started"`
	AuthTime int64               `json:"auth_time,omitempty"` // when the person authenticated at the provider, if it has said so

	budgetKey string // checkSession sets it
}

var (
	errNoSession   = cloakroom.Because(cloakroom.ErrUnauthenticated, "sign in at the gateway")
	errClusterAway = cloakroom.Because(cloakroom.ErrUnavailable, "the cluster does not answer the gateway; its log has the cause")
)

// cookieName adds a prefix that makes browsers refuse the cookie if a sibling host, such as the application, sets it.
func (s *Server) cookieName(name string) string {
	if s.cfg.url.Scheme == "https" {
		return "__Host-cloakroom-" + name
	}
	return "cloakroom-" + name
}

// cookie returns a cookie that lasts for ttl, or one that deletes it if ttl is 0.
func (s *Server) cookie(name, value string, ttl time.Duration) *http.Cookie {
	return &http.Cookie{Name: s.cookieName(name), Value: value, Path: "/", MaxAge: cmp.Or(int(ttl.Seconds()), -1),
		HttpOnly: true, Secure: s.cfg.url.Scheme == "https", SameSite: http.SameSiteLaxMode}
}

func (s *Server) readCookie(r *http.Request, name, use string, claims any) bool {
	cookie, err := r.Cookie(s.cookieName(name))
	return err == nil && s.keys.decrypt(use, cookie.Value, claims)
}

// replaceSession sets the cookie of a new session. If the browser has one of the same person, the new one takes its id,
// so that one sign-out ends both cookies. A session of another person ends now.
func (s *Server) replaceSession(w http.ResponseWriter, r *http.Request, app *Application, session *session) error {
	earlier := s.readSessionCookie(r, app)
	if earlier != nil && earlier.Person != session.Person {
		s.endSession(r.Context(), earlier)
	} else if err := s.checkSession(r.Context(), earlier); err == nil {
		session.ID = earlier.ID
	} else if !errors.Is(err, errNoSession) {
		return err
	}
	http.SetCookie(w, s.cookie(sessionCookie+app.ID, s.keys.encrypt(useSession, s.cfg.sessionTTL, session), s.cfg.sessionTTL))
	return nil
}

// readSession returns the session in an application's cookie, or nil. Only checkSession knows whether it has ended.
func (s *Server) readSession(r *http.Request, app *Application) *session {
	session := s.readSessionCookie(r, app)
	if session == nil || s.hasExpired(session) {
		return nil
	}
	return session
}

// readSessionCookie is readSession for the cookie's own lifetime. A sign-out must also reach a session that only a
// shorter session_ttl has ended, because its access tokens still work.
func (s *Server) readSessionCookie(r *http.Request, app *Application) *session {
	cookie, err := r.Cookie(s.cookieName(sessionCookie + app.ID))
	if err != nil {
		return nil
	}
	session, ok := s.keys.decryptSession(cookie.Value)
	if !ok || session.App != app.ID || session.Provider != app.Provider {
		return nil
	}
	return &session
}

// checkSession returns errNoSession if a session is nil or signed out, or if its person is erased, expired or restricted.
func (s *Server) checkSession(ctx context.Context, session *session) error {
	if session == nil {
		return errNoSession
	}
	app := s.cfg.application(session.App)
	if app == nil || app.Provider != session.Provider || s.pending.has(session.key()) {
		return errNoSession
	}
	stored, err := s.readSignIn(ctx, app, session.Person)
	if errors.Is(err, cloakroom.ErrNotFound) {
		return errNoSession
	}
	if err != nil {
		s.clusterFailed("session", err)
		return errClusterAway // never the cluster's own 401, which is about the gateway's token
	}
	v := parseSignIn(stored)
	if v.hasEnded(session) {
		return errNoSession
	}
	session.budgetKey = s.keys.budgetKey(v)
	return nil
}

// endSessions deletes the browser's session cookies, and tries to record the sign-outs in the cluster, so copied cookies fail.
func (s *Server) endSessions(w http.ResponseWriter, r *http.Request, apps ...*Application) {
	for _, app := range apps {
		if session := s.readSessionCookie(r, app); session != nil {
			http.SetCookie(w, s.cookie(sessionCookie+app.ID, "", 0))
			s.endSession(r.Context(), session)
		}
	}
}

func (s *Server) endSession(ctx context.Context, session *session) {
	err := s.revoke(context.WithoutCancel(ctx), session.key())
	if err != nil && !s.pending.add(session.key(), s.now()) {
		s.log.Error("a sign-out is lost, because too many wait for the cluster")
	}
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) && !errors.Is(err, cloakroom.ErrHeld) {
		s.clusterFailed("sign-out", err)
	}
}

// isOwnForm reports whether one of the gateway's pages has sent a request. SameSite does not keep out a sibling host.
func (s *Server) isOwnForm(r *http.Request) bool {
	return r.Method == http.MethodPost && r.Header.Get("Origin") == s.cfg.URL
}

// allowOrigin returns the application whose page has sent a request, or nil, and lets that page read the answer.
func (s *Server) allowOrigin(w http.ResponseWriter, r *http.Request) *Application {
	app := s.cfg.applicationAt(r.Header.Get("Origin"))
	w.Header().Set("Vary", "Origin")
	if app != nil {
		w.Header().Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
		w.Header().Set("Access-Control-Allow-Credentials", "true")
		w.Header().Set("Access-Control-Expose-Headers", "Retry-After")
	}
	return app
}
