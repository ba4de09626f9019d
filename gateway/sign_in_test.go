package gateway_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"cloakroom/internal/test/upuser"
)

func TestSignInRenewalAndLogoutFlowsSucceedAndBadRequestsAreRefused(t *testing.T) {
	t.Parallel()
	g := newGatewayRig(t)
	g.run("the application gets only markers", signInGivesMarkers)
	g.run("an application that wants a last name", familyNameIsASetting)
	g.run("no page is a dead end", pagesLinkToApplications)
	g.run("a code works once", codeWorksOnce)
	g.run("wrong token requests", wrongTokenRequests)
	g.run("wrong authorization requests", wrongAuthorizationRequests)
	g.run("wrong answers of the provider", wrongProviderAnswers)
	g.run("bad claims", badClaims)
	g.run("tabs, and a gateway that dies", tabsAndGateways)
	g.run("erased, blocked, restricted and held", signInAndRights)
	g.run("somebody who awaits erasure", signInTellsTheDateOfAnErasure)
	g.run("somebody who was imported", importedPersonSignsIn)
	g.run("the habits of providers", providerQuirks)
	g.run("what an application asks for", applicationRequests)
	g.run("renewals", silentRenewals)
	g.run("logout without a hint", logoutWithoutHint)
	g.run("logout at the provider", logoutAtProvider)
	g.run("refusals are logged", refusalsAreLogged)
	g.run("a budget for many sign-ins", changeBudgetSurvivesInit)
	g.run("new keys", newGatewayKeys)
}

// idToken checks the visitor's ID token as a strict client does, and returns its claims.
func (v *browserUser) idToken() (claims object, _ error) {
	ctx := oidc.ClientContext(v.Context(), &http.Client{Transport: v})
	provider, err := oidc.NewProvider(ctx, gatewayURL)
	must(v.T, err)
	token, err := provider.Verifier(&oidc.Config{ClientID: "shop"}).Verify(ctx, v.tokens["id_token"].(string))
	if err != nil {
		return nil, err
	}
	return claims, token.Claims(&claims)
}

func signInGivesMarkers(g *gatewayRig) {
	ada := g.visitor("Ada", "admins", "support")
	ada.claims["auth_time"], ada.claims["iat"] = 1700000000, 1700000030
	toProvider := ada.authorize("nonce=n1&prompt=login&max_age=60&login_hint=x")
	sent := toProvider.location.Query()
	g.equal("passed on", []any{sent.Get("prompt"), sent.Get("max_age"), sent.Has("login_hint"), sent.Get("nonce") == "n1"}, "[login 60 true false]")
	back := ada.logIn(toProvider)
	g.equal("state and issuer", []string{back.location.Query().Get("state"), back.location.Query().Get("iss")}, []string{"a state&", gatewayURL})
	cookie := back.header.Values("Set-Cookie")[1]
	g.equal("the cookie", strings.HasPrefix(cookie, "__Host-") && strings.HasSuffix(cookie, "; Path=/; Max-Age=43200; HttpOnly; Secure; SameSite=Lax"), true)

	ada.tokens = ada.exchange(back.location.Query().Get("code"), "").json
	claims, err := ada.idToken()
	must(g.T, err)
	must(g.T, ada.id.UnmarshalText([]byte(claims["sub"].(string))))
	marker := ada.id.Marker()
	want := object{"sub": ada.id, "name": marker, "given_name": marker, "preferred_username": marker, "email": marker + "@people.invalid", "email_verified": true, "groups": "[admins]"}
	g.equal("userinfo", ada.userinfo().json, want)
	g.equal("userinfo by POST", ada.call("/userinfo", fmt.Sprint("access_token=", ada.tokens["access_token"])).json, want)
	maps.Copy(want, object{"iss": gatewayURL, "aud": "shop", "nonce": "n1", "auth_time": 1.7e9, "iat": claims["iat"], "exp": claims["iat"].(float64) + 3600})
	g.equal("the ID token", claims, want)

	first := ada.id
	ada.claims["name"], ada.claims["groups"] = "Ada King Quillfeather", "employees"
	g.equal("the pseudonym of the next sign-in", ada.signIn().id, first)
	g.equal("the changed name", ada.sees(first, "display_name"), "Ada King Quillfeather")
	g.equal("the groups", ada.userinfo().json["groups"], "[]")

	hint := fmt.Sprint("id_token_hint=", ada.tokens["id_token"])
	bob := g.visitor("Bob")
	g.equal("another person than the hint", bob.logIn(bob.authorize(hint)).location.Query().Get("error"), "login_required")
	ada.code(hint)
	g.ahead.Store(int64(time.Hour))
	g.equal("an old access token", ada.userinfo().status, 401)
}

// The shop does not have the setting, and signInGivesMarkers compares all its claims.
func familyNameIsASetting(g *gatewayRig) {
	ada, wiki := g.visitor("Ada"), "client_id=wiki&redirect_uri="+wikiOrigin+"/back"
	ada.claims["family_name"] = "Quillfeather"
	ada.tokens = ada.exchange(ada.code(wiki), wiki+"&client_secret="+url.QueryEscape(g.readFile("wiki.secret"))).json
	g.equal("userinfo", ada.userinfo().json["family_name"], "\u2060")
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(ada.tokens["id_token"].(string), ".")[1])
	must(g.T, err)
	g.contains("the ID token", string(payload), "\"family_name\":\"\u2060\"")
	g.contains("discovery", ada.call("/.well-known/openid-configuration", "").text, `"family_name"`)
}

func pagesLinkToApplications(g *gatewayRig) {
	const elsewhere = "https://elsewhere.example/"
	ada, stranger := g.visitor("Ada").signIn(), g.visitor("Bob")
	for _, c := range []struct {
		who           *browserUser
		address, body string
		status        int
	}{
		{stranger, "/callback?state=old&code=old", "", 400},
		{stranger, "/authorize?client_id=shop&redirect_uri=" + elsewhere, "", 400},
		{stranger, "/sign-in?return_to=" + elsewhere, "", 400},
		{stranger, "/sign-out?post_logout_redirect_uri=" + elsewhere, "", 200},
		{stranger, "/me", "", 200},
		{stranger, "/me", "application=shop", 403},
		{stranger, "/me/erase", "application=shop", 403},
		{stranger, "/me/erase", "", 405},
		{stranger, "/nowhere", "", 404},
		{ada, "/me", "", 200},
		{ada, "/sign-out", "", 200},
	} {
		got := c.who.call(c.address, c.body, "Accept", "text/html")
		g.equal(c.address, []any{got.status, got.header.Get("Content-Type"), strings.Contains(got.text, elsewhere)}, []any{c.status, "text/html; charset=utf-8", false})
		g.contains(c.address, got.text, `<a href="`+shopOrigin+`/">Go to shop</a>`)
		g.contains(c.address, got.text, `<a href="`+wikiOrigin+`/">Go to wiki</a>`)
	}
	g.equal("the answer to a program", stranger.call("/nowhere", "").text, "404 page not found\n")
}

func codeWorksOnce(g *gatewayRig) {
	ada := g.visitor("Ada")
	for range 5 {
		code, statuses := ada.code(""), make([]int, 10)
		var all sync.WaitGroup
		for i := range statuses {
			shop := ada.copy()
			shop.at = i % 2
			all.Go(func() { statuses[i] = shop.exchange(code, "").status })
		}
		all.Wait()
		slices.Sort(statuses)
		g.equal("ten at once", statuses, "[200 400 400 400 400 400 400 400 400 400]")
		g.equal("once more", ada.exchange(code, "").json["error"], "invalid_grant")
	}
	late := ada.code("")
	g.ahead.Store(int64(61 * time.Second))
	g.equal("an old code", ada.exchange(late, "").json["error"], "invalid_grant")
}

func wrongTokenRequests(g *gatewayRig) {
	ada, verifier := g.visitor("Ada").signIn(), oauth2.GenerateVerifier()
	plain, withPKCE := ada.code(""), ada.code("code_challenge_method=S256&code_challenge="+oauth2.S256ChallengeFromVerifier(verifier))
	for _, c := range []struct{ code, changes, want string }{
		{plain, "client_secret=", "invalid_client"},
		{plain, "client_secret=" + providerSecret, "invalid_client"},
		{plain, "client_id=nobody", "invalid_client"},
		{plain, "client_id=wiki&client_secret=" + g.readFile("wiki.secret"), "invalid_grant"},
		{plain, "redirect_uri=" + shopOrigin + "/back/", "invalid_grant"},
		{plain, "grant_type=refresh_token", "unsupported_grant_type"},
		{plain, "code_verifier=" + verifier, "invalid_grant"},
		{plain, "code=a&code=b", "invalid_request"},
		{ada.tokens["access_token"].(string), "", "invalid_grant"},
		{withPKCE, "", "invalid_grant"},
		{withPKCE, "code_verifier=" + oauth2.GenerateVerifier(), "invalid_grant"},
		{withPKCE, "code_verifier=" + verifier, "<nil>"},
	} {
		g.equal(c.changes, ada.exchange(c.code, c.changes).json["error"], c.want)
	}
	for code, secret := range map[string]string{plain: url.QueryEscape(shopSecret), ada.code(""): shopSecret} {
		got := ada.call("/token", "grant_type=authorization_code&redirect_uri="+shopOrigin+"/back&code="+code, "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("shop:"+secret)))
		g.equal("client_secret_basic", got.status, 200)
	}
}

func wrongAuthorizationRequests(g *gatewayRig) {
	ada := g.visitor("Ada")
	for _, near := range []string{"", "/", "/back/", "/Back", "/back?x", "/back#", "/back/../back", ":443/back", ".other.example/back", "@other.example/back"} {
		got := ada.authorize("redirect_uri=" + url.QueryEscape(shopOrigin+near))
		g.equal(near, []any{got.status, got.location}, "[400 ]")
		g.equal("return to "+near, ada.call("/sign-in?return_to="+url.QueryEscape(shopOrigin+near), "").status == 400, strings.Contains(near, "other"))
	}
	for _, changes := range []string{"client_id=nobody", "client_id=wiki", "client_id=shop&client_id=wiki"} {
		g.equal(changes, ada.authorize(changes).status, 400)
	}
	for changes, want := range map[string]string{
		"response_type=token": "unsupported_response_type", "response_type=": "invalid_request", "scope=email": "invalid_scope",
		"response_mode=fragment": "invalid_request", "request=x": "request_not_supported", "request_uri=x": "request_uri_not_supported",
		"nonce=a&nonce=b": "invalid_request", "max_age=-1": "invalid_request", "prompt=none+login": "invalid_request", "nonce=%ff": "invalid_request",
		"id_token_hint=x": "login_required", "code_challenge=" + strings.Repeat("a", 43): "invalid_request", "nonce=" + strings.Repeat("n", 3000): "invalid_request",
	} {
		back := ada.authorize(changes).location
		g.equal(changes, []string{back.Host, back.Query().Get("error"), back.Query().Get("state")}, []string{"www.shop.example", want, "a state&"})
	}
	ada.code("nonce=" + strings.Repeat("n", 2000))
}

func wrongProviderAnswers(g *gatewayRig) {
	ada := g.visitor("Ada")
	refused := func(what string, back reply, want string) {
		g.Helper()
		g.equal(what, back.location.Query().Get("error"), want)
		g.equal(what+": a session", ada.sees(invented(1)[0], "display_name"), 401)
		g.equal(what+": the provider's text", strings.Contains(back.location.String(), "Quillfeather"), false)
	}
	with := func(changes object, l login) reply {
		l.claims = maps.Clone(ada.claims)
		maps.Copy(l.claims, changes)
		return ada.call(g.provider.answer(ada.authorize("").location, l), "")
	}
	for what, changes := range map[string]object{
		"nonce": {"nonce": "another"}, "no nonce": {"nonce": nil}, "audience": {"aud": "wiki"}, "two audiences": {"aud": []string{"shop", "wiki"}}, "azp": {"azp": "wiki"},
		"issuer": {"iss": "https://other.example"}, "expired": {"exp": 1700000000}, "no subject": {"sub": ""}, "long subject": {"sub": strings.Repeat("subject-", 200)},
	} {
		refused(what, with(changes, login{}), "server_error")
	}
	stranger := newTestProvider(g.T, g.now)
	for what, sign := range map[string]func(object) string{
		"another key": func(c object) string { return signJWT(jose.ES256, stranger.key, c) },
		"HS256":       func(c object) string { return signJWT(jose.HS256, []byte(strings.Repeat(providerSecret, 3)), c) },
		"no token":    func(object) string { return "" },
		"none": func(c object) string {
			body, _ := json.Marshal(c)
			return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(body) + "."
		},
	} {
		refused(what, with(nil, login{sign: sign}), "server_error")
	}
	for _, groups := range []any{nil, "", "employees2", []string{"chess"}, object{"employees": true}} {
		refused(fmt.Sprint("groups ", groups), with(object{"groups": groups}, login{}), "access_denied")
	}
	noGroups := login{claims: object{"sub": "subject-1"}, userinfo: object{"sub": "subject-2", "groups": "employees"}}
	refused("userinfo of another person", ada.call(g.provider.answer(ada.authorize("").location, noGroups), ""), "server_error")
	refused("max_age without auth_time", ada.logIn(ada.authorize("max_age=0")), "server_error")

	answer := func() string { return g.provider.answer(ada.authorize("").location, login{claims: ada.claims}) }
	refused("another iss", ada.call(strings.Replace(answer(), "iss=http", "iss=https", 1), ""), "server_error")
	refused("no iss", ada.call(strings.Replace(answer(), "iss=", "x=", 1), ""), "server_error")
	refused("another path", ada.call(strings.Replace(answer(), "/callback", "/callback/other", 1), ""), "server_error")
	refused("a refusal", ada.call(answer()+"&error=access_denied&error_description=Quillfeather", ""), "access_denied")
	refused("a failure", ada.call(answer()+"&error=Quillfeather", ""), "server_error")
	wrongCode := func(toProvider reply) reply {
		return ada.call(strings.Replace(g.provider.answer(toProvider.location, login{}), "code=", "code=x", 1), "")
	}
	refused("codes that never work", wrongCode(wrongCode(ada.authorize(""))), "server_error")
	g.equal("a wrong state", ada.call(answer()+"x", "").status, 400)
	g.equal("another browser", g.visitor("Bob").call(answer(), "").status, 400)
	old := answer()
	g.ahead.Store(int64(31 * time.Minute))
	g.equal("an old sign-in", ada.call(old, "").status, 400)

	g.provider.rotate()
	ada.signIn()
}

func badClaims(g *gatewayRig) {
	bob := g.visitor("Bob").signIn()
	const old = "Ada Quillfeather, ada@quillfeather.example"
	ada := g.visitor("Ada")
	for _, c := range []struct {
		claims, userinfo object
		want             string
	}{
		{object{}, nil, old},
		{object{"name": " ", "email": ""}, nil, old},
		{object{"name": object{"a": 1}, "email": []int{1}}, object{"profile": object{}}, old},
		{object{"name": strings.Repeat("Quillfeather ", 800), "email": "new@quillfeather.example"}, nil, "Ada Quillfeather, new@quillfeather.example"},
		{object{"name": "Ada\x00Quillfeather", "email": strings.Repeat("q", 100_000)}, nil, old},
		{object{"name": "<b>Quillfeather</b>\n&", "email": "Quillfeather"}, nil, "<b>Quillfeather</b> &, ada@quillfeather.example"},
		{object{"name": "Eve Quillfeather", "email": bob.claims["email"]}, nil, "Eve Quillfeather, ada@quillfeather.example"},
		{object{"email": "new@quillfeather.example", "email_verified": false}, nil, old},
		{object{"preferred_username": "new@quillfeather.example"}, nil, old},
		{object{}, object{"given_name": "Augusta", "family_name": "Quillfeather"}, "Augusta Quillfeather, ada@quillfeather.example"},
	} {
		ada.claims = object{"sub": ada.claims["sub"], "groups": "employees", "name": "Ada Quillfeather", "email": "ada@quillfeather.example"}
		ada.signIn()
		c.claims["sub"], c.claims["groups"] = ada.claims["sub"], "employees"
		back := ada.call(g.provider.answer(ada.authorize("").location, login{claims: c.claims, userinfo: c.userinfo}), "")
		g.equal("a code", back.location.Query().Has("code"), true)
		g.equal("the values", ada.sees(ada.id, "display_name email"), c.want)
		g.equal("markup in /me", strings.Contains(ada.call("/me", "").text, "<b>"), false)
	}
	nobody := g.visitor("")
	nobody.claims["name"], nobody.claims["email"] = nil, bob.claims["email"]
	g.equal("a new person without a usable claim", nobody.signIn().sees(nobody.id, "display_name email"), "")
	g.equal("linked by the address", nobody.id == bob.id, false)
}

func tabsAndGateways(g *gatewayRig) {
	ada := g.visitor("Ada")
	for range 50 {
		ada.authorize("") // and never comes back
	}
	u, _ := url.Parse(gatewayURL)
	g.equal("cookies that nginx takes", len(fmt.Sprint(ada.jar.Cookies(u))) < 6500, true)

	tabs, subjects := []reply{ada.authorize("state=0"), ada.authorize("state=1")}, make([]any, 2)
	var both sync.WaitGroup
	for i, tab := range tabs {
		v := *ada
		v.at = i
		both.Go(func() {
			back := v.logIn(tab).location.Query()
			g.equal("the state", back.Get("state"), i)
			v.at = 1 - i
			v.tokens = v.exchange(back.Get("code"), "").json
			subjects[i] = v.userinfo().json["sub"]
		})
	}
	both.Wait()
	g.equal("the person of each tab", subjects, []any{ada.signIn().id, ada.id})

	callback := g.provider.answer(ada.authorize("").location, login{claims: ada.claims})
	ada.copy().call(callback, "") // this answer is lost, and the proxy asks the other gateway
	ada.at = 1
	g.equal("the exchange", ada.exchange(ada.logIn(ada.call(callback, "")).location.Query().Get("code"), "").status, 200)
}

func signInAndRights(g *gatewayRig) {
	ada, bob := g.visitor("Ada").signIn(), g.visitor("Bob").signIn()
	id := ada.id.String()
	state := func(what, want string) {
		g.Helper()
		got := []string{ada.sees(bob.id, "display_name"), bob.sees(ada.id, "display_name"), ada.logIn(ada.authorize("")).location.Query().Get("error")}
		g.equal(what+": what she sees, what others see, her sign-in", strings.Join(got, "; "), want)
	}
	g.as("officer", "object --purpose display "+id)
	state("an objection", "Bob Quillfeather; missing; ")
	g.as("officer", "object --purpose display --lift "+id)
	g.as("officer", "restrict --all "+id)
	state("restricted", "401; missing; access_denied")
	g.as("officer", "restrict --all --lift "+id)

	g.as("officer", "hold "+id)
	logged := g.log.String()
	ada.claims["name"] = "Eve Quillfeather"
	state("held", "Bob Quillfeather; Ada Quillfeather; ")
	copied := ada.copy()
	g.equal("the sign-out", ada.call("/sign-out", " ", "Origin", shopOrigin).status, 204)
	g.equal("a copy of the cookie", copied.sees(ada.id, "display_name"), 401)
	g.equal("the log", g.log.String(), logged)
	g.as("officer", "hold --lift "+id)

	code := ada.signIn().code("")
	g.as("officer", "erase "+id)
	g.equal("the application's token and code", []int{ada.userinfo().status, ada.exchange(code, "").status}, "[401 400]")
	state("erased", "401; missing; ")
	g.equal("the same person after the erasure", ada.signIn().id.String() == id, false)
	g.as("officer", "erase --block-source "+ada.id.String())
	state("blocked", "401; missing; access_denied")
}

func signInTellsTheDateOfAnErasure(g *gatewayRig) {
	ada := g.visitor("Ada").signIn()
	id := ada.id.String()
	var status struct {
		EraseAt time.Time `json:"erase_at"`
	}
	must(g.T, json.Unmarshal([]byte(g.as("officer", "erase --schedule "+id)), &status))
	got := ada.logIn(ada.authorize(""))
	g.equal("the status", got.status, http.StatusConflict)
	g.contains("the page", got.text, "will be erased on "+status.EraseAt.UTC().Format("2 January 2006"))
	g.equal("the pseudonym in the page or the log", strings.Contains(got.text+g.log.String(), id), false)
	g.equal("a silent renewal", ada.logIn(ada.authorize("prompt=none")).location.Query().Get("error"), "login_required")
	g.contains("the erasure after the sign-ins", g.as("officer", "erase --cancel "+id), `"state":"cancelled"`)
	g.equal("the pseudonym after the cancellation", ada.signIn().id, id)
}

func importedPersonSignsIn(g *gatewayRig) {
	ada := g.visitor("Ada")
	id := g.Shell(fmt.Sprintf(`echo '{"display_name":"Old Quillfeather"}' | cloakroom deposit --issuer %s --subject %s`, g.provider.URL, ada.claims["sub"]))
	g.equal("the pseudonym", ada.signIn().id, id)
	g.equal("the name", ada.sees(ada.id, "display_name"), "Ada Quillfeather")
	g.contains("the field whose retention sign-ins renew", g.as("officer", "report --json "+id), "signed out:")
}

func newGatewayKeys(g *gatewayRig) {
	keyOf := func(v *browserUser) string { return strings.Split(v.tokens["id_token"].(string), ".")[0] }
	keys := func() int { return len(g.visitor("").call("/jwks", "").json["keys"].([]any)) }
	ada := g.visitor("Ada").signIn()
	g.Shell("cloakroom gateway rotate-keys --config gateway.yaml")
	g.equal("published, and in use", []any{keys(), keyOf(g.visitor("Bob").signIn()) != keyOf(ada)}, "[2 false]")
	g.equal("a private part", strings.Contains(ada.call("/jwks", "").text, `"d"`), false)
	g.ahead.Store(int64(11 * time.Minute))
	bob := g.visitor("Bob").signIn()
	g.equal("in use later", keyOf(bob) != keyOf(ada), true)
	for _, v := range []*browserUser{ada, bob} {
		_, err := v.idToken()
		g.equal("the ID token and the session", []any{err, v.sees(ada.id, "display_name")}, "[<nil> Ada Quillfeather]")
	}
	g.ahead.Store(int64(13 * time.Hour))
	g.equal("keys after the last session", keys(), 1)
	g.ahead.Store(0)

	upuser.WriteText(g.T, g.Home, "gateway-data/keys.json", `{"format":1,"keys":[{}]}`)
	g.equal("with a damaged file", ada.sees(ada.id, "display_name"), "Ada Quillfeather")
	g.Shell("cloakroom gateway rotate-keys --config gateway.yaml --revoke")
	g.equal("after --revoke", ada.sees(ada.id, "display_name"), 401)
	ada.signIn()
}

func TestASignInWorksWhenTheProviderClosesAnIdleConnection(t *testing.T) {
	t.Parallel()
	g := newGatewayRig(t)
	g.visitor("Ada").signIn()
	bob := g.visitor("Bob")
	toProvider := bob.authorize("")
	g.provider.closes.Store(true)
	answer := bob.logIn(toProvider).location.Query()
	g.equal("the error", answer.Get("error"), "")
	g.equal("the application has a code", answer.Has("code"), true)
}

func TestGatewayGivesUpOnAProviderThatHangs(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it waits ten seconds beside a real node")
	}
	t.Parallel()
	g := newGatewayRig(t)
	ada, bob := g.visitor("Ada").signIn(), g.visitor("Bob")
	toProvider := ada.authorize("")
	g.provider.mu.Lock()
	g.provider.hangs = true
	g.provider.mu.Unlock()
	var both sync.WaitGroup
	both.Go(func() { g.equal("the exchange", ada.logIn(toProvider).location.Query().Get("error"), "server_error") })
	bob.at = 1
	both.Go(func() { g.equal("the discovery", bob.authorize("").location.Query().Get("error"), "server_error") })
	g.equal("names meanwhile", ada.sees(ada.id, "display_name"), "Ada Quillfeather")
	both.Wait()
	g.contains("the log", g.log.String(), "exchange the code")
}
