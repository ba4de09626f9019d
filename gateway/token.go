package gateway

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/gateway/internal/mailtemplate"
)

const (
	codeTTL  = time.Minute
	tokenTTL = time.Hour // of ID tokens and access tokens

	// codeBudget lets each code read one person. Its window outlasts the code, also if the gateways' clocks differ by a minute.
	codeBudget = "1/2m"
)

// code is the content of an authorization code.
type code struct {
	Session     *session `json:"session"` // its groups are those that the application gets
	ID          string   `json:"id"`
	RedirectURI string   `json:"redirect_uri"`
	Nonce       string   `json:"nonce,omitempty"`
	Challenge   string   `json:"challenge,omitempty"`
	ACR         string   `json:"acr,omitempty"`
	AMR         []string `json:"amr,omitempty"`
}

func (s *Server) discovery(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, http.StatusOK, map[string]any{
		"issuer":                 s.cfg.URL,
		"authorization_endpoint": s.cfg.URL + "/authorize",
		"token_endpoint":         s.cfg.URL + "/token",
		"userinfo_endpoint":      s.cfg.URL + "/userinfo",
		"jwks_uri":               s.cfg.URL + "/jwks",
		"end_session_endpoint":   s.cfg.URL + "/sign-out",

		"scopes_supported":                      []string{"openid", "profile", "email", "groups"},
		"claims_supported":                      []string{"sub", "name", "given_name", "family_name", "preferred_username", "email", "email_verified", "groups", "auth_time", "acr", "amr"},
		"response_types_supported":              []string{"code"},
		"response_modes_supported":              []string{"query", "form_post"},
		"grant_types_supported":                 []string{"authorization_code"},
		"subject_types_supported":               []string{"public"},
		"id_token_signing_alg_values_supported": []string{"RS256"},
		"token_endpoint_auth_methods_supported": []string{"client_secret_basic", "client_secret_post"},
		"code_challenge_methods_supported":      []string{"S256"},
		"request_uri_parameter_supported":       false,

		"authorization_response_iss_parameter_supported": true,
	})
}

func (s *Server) jwks(w http.ResponseWriter, _ *http.Request) {
	var set jose.JSONWebKeySet
	keys, _ := s.keys.live()
	for _, k := range keys {
		set.Keys = append(set.Keys, k.Signing.Public())
	}
	writeJSON(w, http.StatusOK, set)
}

// token is the token endpoint (OpenID Connect Core, section 3.1.3).
func (s *Server) token(w http.ResponseWriter, r *http.Request) {
	c, refusal := s.redeem(r)
	if refusal != nil {
		id, _, _ := r.BasicAuth()
		s.logRefusal(r, cmp.Or(id, r.PostForm.Get("client_id")), refusal.text)
		if refusal.status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", `Basic realm="cloakroom"`)
		}
		writeOAuthError(w, refusal)
		return
	}
	id := s.claimsOf(c.Session)
	maps.Copy(id, map[string]any{"iss": s.cfg.URL, "aud": c.Session.App, "iat": s.now().Unix(), "exp": s.now().Add(tokenTTL).Unix()})
	if c.Nonce != "" {
		id["nonce"] = c.Nonce
	}
	if c.ACR != "" {
		id["acr"] = c.ACR
	}
	if len(c.AMR) > 0 {
		id["amr"] = c.AMR
	}
	if c.Session.AuthTime != 0 {
		id["auth_time"] = c.Session.AuthTime
	}
	writeJSON(w, http.StatusOK, map[string]any{"token_type": "Bearer", "expires_in": int(tokenTTL.Seconds()), "scope": "openid profile email groups",
		"id_token": s.keys.sign(id), "access_token": s.keys.encrypt(useAccess, tokenTTL, c.Session)})
}

// redeem checks a token request, and spends its code.
func (s *Server) redeem(r *http.Request) (c code, _ *oauthError) {
	if r.ParseForm() != nil || repeatsParameter(r.PostForm) {
		return c, badRequest("invalid_request", "The body is not a form, or has a parameter twice.")
	}
	form, app := r.PostForm, s.authenticate(r)
	switch verifier := form.Get("code_verifier"); {
	case app == nil:
		return c, &oauthError{http.StatusUnauthorized, "invalid_client", "The client_id or its secret is wrong. Every application needs a secret."}
	case form.Get("grant_type") != "authorization_code":
		return c, badRequest("unsupported_grant_type", "The grant_type must be authorization_code.")
	case !s.keys.decrypt(useCode, form.Get("code"), &c) || c.Session.App != app.ID:
		return c, badRequest("invalid_grant", "The code has expired, or is not for this application.")
	case form.Get("redirect_uri") != c.RedirectURI:
		return c, badRequest("invalid_grant", "The redirect_uri is not that of the authorization request.")
	case (c.Challenge != "" || verifier != "") && oauth2.S256ChallengeFromVerifier(verifier) != c.Challenge: // also without a challenge: RFC 9700, section 4.8
		return c, badRequest("invalid_grant", "The code_verifier does not match the code_challenge.")
	}
	err := s.checkSession(r.Context(), c.Session)
	if err == nil {
		err = s.spend(r.Context(), c.ID)
	}
	switch {
	case errors.Is(err, errNoSession):
		return c, badRequest("invalid_grant", "The session has ended.")
	case errors.Is(err, cloakroom.ErrBudgetExceeded):
		s.log.Warn("a code was used twice, or too many others were used in two minutes", "application", app.ID)
		return c, badRequest("invalid_grant", "The code was used already.")
	case err != nil:
		return c, errTryLater
	}
	return c, nil
}

// spend marks a code as used, and returns [cloakroom.ErrBudgetExceeded] if any gateway has used it before. It resolves a random
// id with the code as the actor. Each actor's budget is one person, so a second use exceeds it. The cluster counts budgets
// exactly, so the gateways need no shared list of used codes.
func (s *Server) spend(ctx context.Context, code string) error {
	var nobody cloakroom.Pseudonym
	rand.Read(nobody[:])
	nobody.SetRandomForm()
	_, err := s.clients[principalID{roleCodes + whole, defaultDomain}].Resolve(client.WithActor(ctx, code), []cloakroom.Pseudonym{nobody}, client.Query{Fields: []string{signInField}})
	if err != nil && !errors.Is(err, cloakroom.ErrBudgetExceeded) {
		s.clusterFailed("code", err)
	}
	return err
}

// authenticate returns the application whose id and secret a token request has, or nil.
func (s *Server) authenticate(r *http.Request) *Application {
	id, secret, basic := r.BasicAuth()
	if !basic {
		return s.cfg.authenticate(r.PostForm.Get("client_id"), r.PostForm.Get("client_secret"))
	}
	id, _ = url.QueryUnescape(id)
	if other := r.PostForm.Get("client_id"); other != "" && other != id {
		return nil
	}
	if decoded, err := url.QueryUnescape(secret); err == nil && s.cfg.authenticate(id, decoded) != nil {
		secret = decoded // RFC 6749, section 2.3.1, which many clients ignore
	}
	return s.cfg.authenticate(id, secret)
}

// authenticate returns the application with that id and secret, or nil.
func (c *Config) authenticate(id, secret string) *Application {
	app := c.application(id)
	if app == nil {
		return nil
	}
	secret = strings.TrimSpace(secret) // some programs send the file with its line break
	got, want := sha256.Sum256([]byte(secret)), sha256.Sum256([]byte(app.secret))
	if subtle.ConstantTimeCompare(got[:], want[:]) != 1 {
		return nil
	}
	return app
}

// userinfo is the UserInfo endpoint (OpenID Connect Core, section 5.3).
func (s *Server) userinfo(w http.ResponseWriter, r *http.Request) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		token = r.PostFormValue("access_token")
	}
	var session session
	err := errNoSession
	if s.keys.decrypt(useAccess, token, &session) {
		err = s.checkSession(r.Context(), &session)
	}
	if errors.Is(err, errNoSession) {
		w.Header().Set("WWW-Authenticate", `Bearer error="invalid_token"`)
		const reason = "The access token is not valid, or its session has ended."
		s.logRefusal(r, session.App, reason)
		writeOAuthError(w, &oauthError{http.StatusUnauthorized, "invalid_token", reason})
	} else if err != nil {
		writeOAuthError(w, errTryLater)
	} else {
		writeJSON(w, http.StatusOK, s.claimsOf(&session))
	}
}

// claimsOf returns all that an application learns about a person.
func (s *Server) claimsOf(session *session) map[string]any {
	marker := session.Person.Marker()
	c := map[string]any{"sub": session.Person.String(), "name": marker, "given_name": marker, "preferred_username": marker,
		"email": marker + "@" + s.cfg.AliasDomain, "email_verified": true}
	app := s.cfg.application(session.App)
	if app.FamilyName == "true" {
		c["family_name"] = mailtemplate.FamilyName
	}
	if len(app.Groups) > 0 {
		c["groups"] = append([]string{}, session.Groups...) // also if it is empty, so that the application removes a role
	}
	return c
}

func writeOAuthError(w http.ResponseWriter, e *oauthError) {
	writeJSON(w, e.status, map[string]string{"error": e.code, "error_description": e.text})
}
