package gateway_test

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"
)

type object = map[string]any

// testProvider is an OpenID Connect provider that can misbehave, which a real one cannot be made to. `make clients` has a real one.
type testProvider struct {
	*httptest.Server
	now func() time.Time

	mu     sync.Mutex
	key    jose.JSONWebKey
	logins map[string]*login // by code, which is also the access token
	hangs  bool
	closes atomic.Bool // the next request finds its connection closed
}

// login is what the provider says about one visitor.
type login struct {
	claims, userinfo object
	sign             func(claims object) string // nil: with the provider's key

	userinfoStatus int // 0: 200

	challenge string
	used      bool
}

func newTestProvider(t *testing.T, now func() time.Time) *testProvider {
	p := &testProvider{now: now, logins: map[string]*login{}}
	p.rotate()
	p.Server = httptest.NewServer(p)
	t.Cleanup(p.Close)
	return p
}

func (p *testProvider) rotate() {
	private, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key = jose.JSONWebKey{Key: private, KeyID: rand.Text(), Algorithm: "ES256"}
}

func signJWT(algorithm jose.SignatureAlgorithm, key any, claims object) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, nil)
	if err != nil {
		panic(err)
	}
	token, _ := jwt.Signed(signer).Claims(claims).Serialize()
	return token
}

// answer signs in a visitor who was redirected to that address, and returns the provider's next redirect.
func (p *testProvider) answer(request *url.URL, l login) string {
	q, code := request.Query(), "provider-code-"+rand.Text()
	claims := object{"iss": p.URL, "aud": "shop", "nonce": q.Get("nonce"), "exp": p.now().Add(time.Hour).Unix()}
	maps.Copy(claims, l.claims)
	l.claims, l.challenge = claims, q.Get("code_challenge")
	p.mu.Lock()
	defer p.mu.Unlock()
	p.logins[code] = &l
	return q.Get("redirect_uri") + "?" + url.Values{"code": {code}, "state": {q.Get("state")}, "iss": {p.URL}}.Encode()
}

func (p *testProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_ = r.ParseForm() // so that the server notices when the caller goes
	if p.closes.Swap(false) {
		panic(http.ErrAbortHandler)
	}
	p.mu.Lock()
	if p.hangs {
		p.mu.Unlock()
		<-r.Context().Done()
		return
	}
	defer p.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	reply := func(status int, body any) {
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body)
	}
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		reply(200, object{"issuer": p.URL, "authorization_endpoint": p.URL + "/auth", "token_endpoint": p.URL + "/token", "jwks_uri": p.URL + "/keys",
			"userinfo_endpoint": p.URL + "/userinfo", "id_token_signing_alg_values_supported": []string{"ES256", "HS256", "none"},
			"authorization_response_iss_parameter_supported": true, "end_session_endpoint": p.URL + "/logout", "scopes_supported": []string{"openid", "groups"}})
	case "/keys":
		reply(200, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Public()}})
	case "/token":
		l := p.logins[r.FormValue("code")]
		if _, secret, _ := r.BasicAuth(); l == nil || l.used || secret != providerSecret || oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) != l.challenge {
			reply(400, object{"error": "invalid_grant", "error_description": "no grant for Quillfeather"})
			return
		}
		l.used = true
		token := signJWT(jose.ES256, p.key, l.claims)
		if l.sign != nil {
			token = l.sign(l.claims)
		}
		reply(200, object{"token_type": "Bearer", "access_token": r.FormValue("code"), "id_token": token})
	case "/userinfo":
		l := p.logins[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")]
		info := object{"sub": l.claims["sub"]}
		maps.Copy(info, l.userinfo)
		reply(cmp.Or(l.userinfoStatus, 200), info)
	}
}
