package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	providerTimeout = 8 * time.Second // for one request
	discoveryTTL    = time.Hour
	maxProviderBody = 1 << 20
	basicScopes     = "openid profile email"
)

// provider is the gateway's client for a real provider.
type provider struct {
	*Provider
	redirectURL string
	log         *slog.Logger
	now         func() time.Time
	transport   *http.Transport
	http        *http.Client
	discovered  atomic.Pointer[discovered]

	warnedUnmarked atomic.Bool
}

// discovered holds the endpoints and settings from a provider's discovery document.
type discovered struct {
	at       time.Time
	oauth    *oauth2.Config
	verifier *oidc.IDTokenVerifier

	Userinfo    string   `json:"userinfo_endpoint"`
	EndSession  string   `json:"end_session_endpoint"`
	Scopes      []string `json:"scopes_supported"`
	SendsIssuer bool     `json:"authorization_response_iss_parameter_supported"`
}

func newProvider(cfg *Provider, gatewayURL string, log *slog.Logger, now func() time.Time) *provider {
	p := &provider{Provider: cfg, redirectURL: gatewayURL + cfg.Callback, log: log.With("provider", cfg.Name), now: now}
	p.transport = &http.Transport{IdleConnTimeout: time.Minute, DialContext: dial, Proxy: func(r *http.Request) (*url.URL, error) {
		if isLocal(r.URL.Hostname()) {
			return nil, nil
		}
		return http.ProxyFromEnvironment(r)
	}}
	p.http = &http.Client{Transport: p, Timeout: providerTimeout}
	return p
}

// dial does not ask DNS about a name under localhost. Such a name may use plain http, so it must stay on this machine.
func dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if host, port, _ := net.SplitHostPort(addr); isLocal(host) && net.ParseIP(host) == nil {
		addr = "localhost:" + port
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// RoundTrip refuses plain http, also after a redirect, and limits the answer.
func (p *provider) RoundTrip(r *http.Request) (*http.Response, error) {
	if parseURL(r.URL.String()) == nil {
		return nil, errors.New("the address is not https")
	}
	// A provider may close an idle connection just as a request arrives. With this key, which is not sent, the transport
	// then repeats a POST too. If the provider has used the code after all, it refuses it, and the visitor fetches another.
	r = r.Clone(r.Context())
	r.Header["Idempotency-Key"] = nil
	answer, err := p.transport.RoundTrip(r)
	if err == nil {
		answer.Body = http.MaxBytesReader(nil, answer.Body, maxProviderBody)
	}
	return answer, err
}

// discover returns the provider's endpoints. It keeps the earlier ones while the provider does not answer.
func (p *provider) discover(ctx context.Context) (*discovered, error) {
	old := p.discovered.Load()
	if old != nil && p.now().Sub(old.at) < discoveryTTL {
		return old, nil
	}
	d := &discovered{at: p.now()}
	found, err := oidc.NewProvider(oidc.ClientContext(ctx, p.http), p.Issuer)
	if err == nil {
		err = found.Claims(d)
	}
	if err != nil && old != nil {
		return old, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the discovery document: %.300s", err)
	}
	scopes := p.Scopes
	if len(scopes) == 0 {
		scopes = strings.Fields(basicScopes)
		if slices.Contains(d.Scopes, "groups") {
			scopes = append(scopes, "groups")
		}
	}
	d.oauth = &oauth2.Config{ClientID: p.ClientID, ClientSecret: p.secret, Endpoint: found.Endpoint(), RedirectURL: p.redirectURL, Scopes: scopes}
	d.verifier = found.Verifier(&oidc.Config{ClientID: p.ClientID, Now: p.now})
	p.discovered.Store(d)
	return d, nil
}

// errCodeRefused means that the provider did not take the code.
var errCodeRefused = errors.New("the provider refused the code or the gateway's secret")

// identity is what a provider has said about a visitor.
type identity struct {
	claims  claims
	idToken string
}

// exchange returns the verified identity for the provider's answer to an attempt. Its errors quote no claim and no token.
func (p *provider) exchange(ctx context.Context, answer url.Values, a *attempt) (*identity, error) {
	d, err := p.discover(ctx)
	if err != nil {
		return nil, err
	}
	if (d.SendsIssuer || answer.Has("iss")) && answer.Get("iss") != p.Issuer { // RFC 9207
		return nil, errors.New("the answer names another issuer, or none")
	}
	limited, cancel := context.WithTimeout(oidc.ClientContext(ctx, p.http), providerTimeout) // Exchange can send two requests
	defer cancel()
	token, err := d.oauth.Exchange(limited, answer.Get("code"), oauth2.VerifierOption(a.Verifier))
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return nil, fmt.Errorf("%w: status %d, %s", errCodeRefused, refusal.Response.StatusCode, errorCode(refusal.ErrorCode))
	} else if _, network := errors.AsType[*url.Error](err); network {
		return nil, fmt.Errorf("exchange the code: %w", err)
	} else if err != nil {
		return nil, errors.New("exchange the code: the answer holds no token")
	}
	raw, _ := token.Extra("id_token").(string)
	id, err := d.verifier.Verify(ctx, raw)
	if err != nil {
		reason, _, _ := strings.Cut(err.Error(), "claims") // what follows "failed to unmarshal claims" can quote one
		return nil, fmt.Errorf("verify the ID token: %.300s", reason)
	}
	var c claims
	switch err := id.Claims(&c); {
	case err != nil || id.Subject == "":
		return nil, errors.New("the ID token has no subject")
	case id.Nonce != a.ProviderNonce:
		return nil, errors.New("the ID token has another nonce")
	case (len(id.Audience) > 1 || c["azp"] != nil) && c["azp"] != p.ClientID:
		return nil, errors.New("the ID token was issued to another client")
	}
	if d.Userinfo == "" || p.Userinfo == "false" {
		return &identity{c, raw}, nil
	}
	// Some providers put groups and email_verified only into userinfo, so the ID token alone could admit the wrong person.
	info, err := p.userinfo(ctx, d.Userinfo, token, id.Subject)
	if err != nil {
		return nil, fmt.Errorf("%w (if the ID token has all claims, set `userinfo: false`)", err)
	}
	return &identity{c.withUserinfo(info), raw}, nil
}

// userinfo does not use go-oidc's call, which fails as a whole if one claim has an unusual type.
func (p *provider) userinfo(ctx context.Context, address string, token *oauth2.Token, subject string) (c claims, _ error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, fmt.Errorf("read userinfo: %w", err)
	}
	token.SetAuthHeader(request)
	answer, err := p.http.Do(request)
	if err != nil {
		return nil, fmt.Errorf("read userinfo: %w", err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK || err != nil || c.UnmarshalJSON(body) != nil || c.text("sub") != subject {
		return nil, fmt.Errorf("read userinfo: status %d, and no JSON about the subject of the ID token", answer.StatusCode)
	}
	return c, nil
}

var plainCode = regexp.MustCompile(`^[a-z_]{1,40}$`)

// errorCode returns a provider's error code if it is safe to log.
func errorCode(code string) string {
	if plainCode.MatchString(code) {
		return code
	}
	return "no usual error code"
}
