package gateway_test

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/gateway"
	"cloakroom/internal/test/upuser"
)

const (
	gatewayURL     = "https://id.shop.example"
	shopOrigin     = "https://www.shop.example"
	wikiOrigin     = "https://wiki.shop.example"
	providerSecret = "provider-secret"
	shopSecret     = "the secret+of/the%shop"
)

const gatewaySchema = `fields:
  - {name: display_name, type: text, purposes: [display], max_retention: 2y}
  - {name: email, type: email, purposes: [contact], max_retention: 3y, unique: true}
`

const gatewayFile = `url: https://id.shop.example
self_erasure: true
cloakroom: { addresses: [http://%s] }
providers:
  - { name: staff, issuer: %s, client_id: shop, client_secret_file: staff.secret, admit: { claim: groups, values: [employees] } }
applications:
  - { id: shop, secret_file: shop.secret, redirect_uris: [https://www.shop.example/back], origins: [https://www.shop.example],
      post_logout_redirect_uris: [https://www.shop.example/bye], groups: [admins] }
  - { id: wiki, secret_file: wiki.secret, redirect_uris: [https://wiki.shop.example/back], origins: [https://wiki.shop.example], domain: wiki, family_name: true }
readers:
  - { who: signed-in, fields: [display_name], budget: 5/24h }
  - { who: { provider: staff, group: support }, fields: [display_name, email], purpose: support, budget: 8/24h }
  - { who: self, fields: [display_name, email] }
`

// gatewayRig is a real node, a provider, and two gateways with one folder and a clock that tests can move.
type gatewayRig struct {
	*upuser.User
	node     *upuser.Program
	provider *testProvider
	proxyTo  [2]string // the addresses of the gateways
	proxy    *http.Transport
	metrics  http.Handler // of the first gateway
	log      *upuser.Buffer
	ahead    *atomic.Int64
}

func newGatewayRig(t *testing.T) *gatewayRig { return newGatewayRigWith(t, gatewaySchema, gatewayFile) }

func newGatewayRigWith(t *testing.T, schema, file string, upFlags ...string) *gatewayRig {
	g := &gatewayRig{User: newUser(t), log: new(upuser.Buffer), ahead: new(atomic.Int64), proxy: new(http.Transport)}
	g.node = g.Up(append(upFlags, "--schema", upuser.WriteText(t, g.Home, "schema.yaml", schema))...)
	g.provider = newTestProvider(t, g.now)
	upuser.WriteText(t, g.Home, "staff.secret", providerSecret+"\r\n")
	upuser.WriteText(t, g.Home, "shop.secret", shopSecret)
	upuser.WriteText(t, g.Home, "gateway.yaml", fmt.Sprintf(file, g.Addrs[0], g.provider.URL))
	g.as("access", "gateway init --config gateway.yaml")
	g.as("access", "principals create officer --action rights,erase,resolve,read,deposit,update --all-fields --all-domains --all-issuers --purpose any --out 'my shop/officer.token'")
	for i := range g.proxyTo {
		g.start(i, g.config("gateway.yaml"))
	}
	t.Cleanup(func() {
		for _, secret := range []string{"Quillfeather", "quillfeather", "subject-", "provider-code-", "eyJ", providerSecret, shopSecret} {
			if strings.Contains(g.log.String(), secret) {
				t.Errorf("the log has %q:\n%s", secret, g.log)
			}
		}
	})
	return g
}

func (g *gatewayRig) config(name string) *gateway.Config {
	cfg, err := gateway.ReadConfig(filepath.Join(g.Home, name))
	must(g.T, err)
	return cfg
}

// start puts a new gateway behind the proxy, as its first or second.
func (g *gatewayRig) start(i int, cfg *gateway.Config) {
	server, err := gateway.New(cfg, slog.New(slog.NewTextHandler(g.log, nil)), g.now)
	must(g.T, err)
	listener := httptest.NewServer(server.Handler())
	g.proxyTo[i], g.metrics = listener.Listener.Addr().String(), cmp.Or(g.metrics, server.MetricsHandler())
	g.Cleanup(server.Close)
	g.Cleanup(listener.Close)
}

func (g *gatewayRig) now() time.Time { return time.Now().Add(time.Duration(g.ahead.Load())) }

// run runs a subtest with the same node and gateways.
func (g *gatewayRig) run(name string, test func(g *gatewayRig)) {
	g.T.Run(name, func(t *testing.T) {
		rig, user := *g, *g.User
		user.T, rig.User = t, &user
		defer g.ahead.Store(0)
		test(&rig)
	})
}

func (g *gatewayRig) as(principal, command string) string {
	g.Helper()
	return g.Shell("cloakroom " + command + " --token-file 'my shop/" + principal + ".token'")
}

func (g *gatewayRig) readFile(name string) string {
	text, err := os.ReadFile(filepath.Join(g.Home, name))
	must(g.T, err)
	return strings.TrimSpace(string(text))
}

// browserUser is a browser, and a person with an account at the provider.
type browserUser struct {
	*gatewayRig
	jar    http.CookieJar
	at     int // the gateway that the proxy chooses
	claims object
	id     cloakroom.Pseudonym // from the last sign-in
	tokens object
}

// visitor returns somebody whose name and address contain the word that must not appear in any log.
func (g *gatewayRig) visitor(name string, groups ...string) *browserUser {
	jar, _ := cookiejar.New(nil)
	unique := strings.ToLower(rand.Text())
	return &browserUser{gatewayRig: g, jar: jar, claims: object{"sub": "subject-" + unique, "name": name + " Quillfeather", "email": unique + "@quillfeather.example",
		"groups": append(groups, "employees", "chess")}}
}

// copy returns another browser with the same cookies.
func (v *browserUser) copy() *browserUser {
	other := *v
	other.jar, _ = cookiejar.New(nil)
	u, _ := url.Parse(gatewayURL)
	other.jar.SetCookies(u, v.jar.Cookies(u))
	return &other
}

// RoundTrip acts as the proxy that terminates TLS.
func (v *browserUser) RoundTrip(r *http.Request) (*http.Response, error) {
	inner := r.Clone(r.Context())
	inner.URL.Scheme, inner.URL.Host = "http", v.proxyTo[v.at]
	return v.proxy.RoundTrip(inner)
}

type reply struct {
	status   int
	header   http.Header
	location *url.URL // empty without a redirect
	text     string
	json     object
}

// call sends a GET, or a POST if there is a body. headers are names and values in turns.
func (v *browserUser) call(address, body string, headers ...string) (got reply) {
	v.Helper()
	method := map[bool]string{true: "GET", false: "POST"}[body == ""]
	r, _ := http.NewRequest(method, gatewayURL+strings.TrimPrefix(address, gatewayURL), strings.NewReader(strings.TrimSpace(body)))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	browser := http.Client{Transport: v, Jar: v.jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	answer, err := browser.Do(r)
	if err != nil {
		v.Error(err)
		return got
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	got = reply{status: answer.StatusCode, header: answer.Header, text: string(text)}
	got.location, _ = url.Parse(answer.Header.Get("Location"))
	_ = json.Unmarshal(text, &got.json)
	return got
}

// authorize sends the shop's request. The parameters of changes replace the usual ones.
func (v *browserUser) authorize(changes string) reply {
	v.Helper()
	q := url.Values{"client_id": {"shop"}, "redirect_uri": {shopOrigin + "/back"}, "response_type": {"code"}, "scope": {"openid"}, "state": {"a state&"}}
	changed, _ := url.ParseQuery(changes)
	for name, values := range changed {
		q[name] = values
	}
	return v.call("/authorize?"+q.Encode(), "")
}

// logIn goes on from a redirect to the provider, and returns the gateway's answer to the callback.
func (v *browserUser) logIn(toProvider reply) reply {
	v.Helper()
	return v.call(v.provider.answer(toProvider.location, login{claims: v.claims}), "")
}

func (v *browserUser) code(changes string) string {
	v.Helper()
	back := v.logIn(v.authorize(changes))
	if back.location.Query().Get("code") == "" {
		v.Fatalf("no code: %d %s %s\n%s", back.status, back.location, back.text, v.log)
	}
	return back.location.Query().Get("code")
}

// exchange is the shop's token request.
func (v *browserUser) exchange(code, changes string) reply {
	v.Helper()
	q := url.Values{"grant_type": {"authorization_code"}, "code": {code}, "redirect_uri": {shopOrigin + "/back"}, "client_id": {"shop"}, "client_secret": {shopSecret}}
	changed, _ := url.ParseQuery(changes)
	for name, values := range changed {
		q[name] = values
	}
	return v.call("/token", q.Encode())
}

func (v *browserUser) userinfo() reply {
	return v.call("/userinfo", "", "Authorization", fmt.Sprint("Bearer ", v.tokens["access_token"]))
}

func (v *browserUser) signIn() *browserUser {
	v.Helper()
	got := v.exchange(v.code(""), "")
	v.tokens = got.json
	if err := v.id.UnmarshalText(fmt.Append(nil, v.userinfo().json["sub"])); err != nil {
		v.Fatalf("no tokens: %s\n%s", got.text, v.log)
	}
	return v
}

func (v *browserUser) resolve(fields string, ids ...cloakroom.Pseudonym) reply {
	v.Helper()
	body, _ := json.Marshal(object{"ids": ids, "fields": strings.Fields(fields), "partial_budget": true})
	return v.call("/v1/resolve", string(body), "Origin", shopOrigin)
}

// sees returns the values that v gets for a person. Otherwise it returns the status, or the answer's list that names the person.
func (v *browserUser) sees(id cloakroom.Pseudonym, fields string) string {
	v.Helper()
	got := v.resolve(fields, id)
	if got.status != http.StatusOK {
		return fmt.Sprint(got.status)
	}
	var seen []string
	values, _ := got.json["subjects"].(object)[id.String()].(object)
	for _, field := range strings.Fields(fields) {
		if value, has := values[field]; has {
			seen = append(seen, value.(string))
		}
	}
	for _, list := range []string{"missing", "over_budget", "unavailable"} {
		if strings.Contains(fmt.Sprint(got.json[list]), id.String()) {
			seen = append(seen, list)
		}
	}
	return strings.Join(seen, ", ")
}

func (g *gatewayRig) equal(what string, got, want any) {
	g.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		g.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func (g *gatewayRig) contains(what, got, want string) {
	g.Helper()
	if !strings.Contains(got, want) {
		g.Errorf("%s: no %q in %s", what, want, got)
	}
}

func invented(n int) (ids []cloakroom.Pseudonym) {
	for range n {
		var id cloakroom.Pseudonym
		rand.Read(id[:])
		id.SetRandomForm()
		ids = append(ids, id)
	}
	return ids
}

func inParallel(jobs ...func()) {
	var all sync.WaitGroup
	for _, job := range jobs {
		all.Go(job)
	}
	all.Wait()
}
