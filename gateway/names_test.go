package gateway_test

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/test/upuser"
)

func TestGatewayResolvesNamesOnlyAsSessionsRulesAndBudgetsAllow(t *testing.T) {
	t.Parallel()
	g := newGatewayRig(t)
	g.run("rules", readersRules)
	g.run("budgets", readersBudgets)
	g.run("only the cookie and an origin open the route", onlyTheCookieReads)
	g.run("malformed requests", malformedResolves)
	g.run("domains", readersDomains)
	g.run("signing out", signingOut)
	g.run("erasing oneself", erasingOneself)
	g.run("erasing oneself gives no new budget", budgetOutlastsErasure)
	g.run("a restricted session erases nobody", restrictedSessionErasesNobody)
	g.run("no round trip undoes a sign-out", roundTripsKeepSignOuts)
	g.run("a changed session_ttl", changedSessionTTL)
	g.run("a canary", canaryMarker)
	g.run("a sealed cluster", gatewayAndSealedCluster)
}

func readersRules(g *gatewayRig) {
	ada, bob, sam := g.visitor("Ada").signIn(), g.visitor("Bob").signIn(), g.visitor("Sam", "support").signIn()
	both := fmt.Sprint("Ada Quillfeather, ", ada.claims["email"])
	g.equal("herself", ada.sees(ada.id, "display_name email"), both)
	g.equal("signed in", bob.sees(ada.id, "display_name email"), "Ada Quillfeather")
	g.equal("only a field of self", bob.sees(ada.id, "email"), "missing")
	g.equal("the group", sam.sees(ada.id, "display_name email"), both)
	g.equal("a field of no rule", sam.sees(ada.id, "sign_in"), 403)
	g.equal("no session", g.visitor("Eve").sees(ada.id, "display_name"), 401)

	got := bob.call("/v1/resolve", fmt.Sprintf(`{"ids":[%q,"guest"],"fields":["display_name"],"form":"masked","partial":true,"user":%q}`, ada.id.Marker(), bob.id.Marker()),
		"Origin", shopOrigin, "Cloakroom-Actor", "somebody-else", "Cloakroom-Purpose", "support")
	g.equal("markers", strings.TrimSpace(got.text), fmt.Sprintf(`{"subjects":{%q:{"display_name":"A***"}},"missing":[],"invalid":[{"position":1,"reason":"malformed-id"}]}`, ada.id.Marker()))
	g.equal("CORS", []string{got.header.Get("Access-Control-Allow-Origin"), got.header.Get("Cache-Control")}, []string{shopOrigin, "no-store"})

	odd := g.visitor(`<Zoë "\>`).signIn()
	got = sam.call("/v1/resolve", fmt.Sprintf(`{"ids":[%q,%q,%[1]q],"fields":["email","display_name","email"]}`, odd.id, odd.id.Marker()), "Origin", shopOrigin)
	values := fmt.Sprintf(`{"display_name":"\u003cZoë \"\\\u003e Quillfeather","email":%q}`, odd.claims["email"])
	g.equal("each spelling and each field once", got.text, fmt.Sprintf(`{"subjects":{%q:%s,%q:%[2]s},"missing":[]}`+"\n", odd.id, values, odd.id.Marker()))

	audit := g.as("auditor", "audit query --subject "+ada.id.String())
	for principal, reader := range map[string]*browserUser{"gateway-signed-in": bob, "gateway-staff.support": sam, "gateway-self": ada} {
		g.equal(principal+" with its reader in\n"+audit, regexp.MustCompile(principal+` .*`+reader.id.String()).MatchString(audit), true)
	}
	g.equal("an actor from the request", strings.Contains(audit, "somebody-else"), false)
	g.ahead.Store(int64(12 * time.Hour))
	g.equal("an old session", bob.sees(ada.id, "display_name"), 401)
}

func readersBudgets(g *gatewayRig) {
	ada, bob, eve, sam := g.visitor("Ada").signIn(), g.visitor("Bob").signIn(), g.visitor("Eve").signIn(), g.visitor("Sam", "support").signIn()
	g.equal("5,000 invented ids", eve.resolve("display_name", invented(5000)...).status, 413)
	six, _ := json.Marshal(object{"ids": invented(6), "fields": []string{"display_name"}})
	g.equal("too many, without partial_budget", eve.call("/v1/resolve", string(six), "Origin", shopOrigin).status, 429)
	g.equal("a refusal costs nothing", eve.sees(ada.id, "display_name"), "Ada Quillfeather")
	g.equal("1,000 invented ids", len(eve.resolve("display_name", invented(1000)...).json["over_budget"].([]any)), 996)
	eve.at = 1
	eve.signIn()
	g.equal("over the budget, with a new session at another gateway", []string{eve.sees(bob.id, "display_name"), eve.sees(invented(1)[0], "display_name")}, "[over_budget over_budget]")
	g.equal("who counts, and herself", []string{eve.sees(ada.id, "display_name"), eve.sees(eve.id, "display_name")}, "[Ada Quillfeather Eve Quillfeather]")
	whole := eve.call("/v1/resolve", fmt.Sprintf(`{"ids":[%q],"fields":["display_name"]}`, bob.id), "Origin", shopOrigin)
	g.equal("without partial_budget", []any{whole.json["type"], whole.header.Get("Retry-After") != ""}, "[/problems/budget true]")
	g.equal("another reader", ada.sees(bob.id, "display_name"), "Bob Quillfeather")

	sam.resolve("display_name", append(invented(4), bob.id)...)
	g.equal("the next rule", sam.sees(ada.id, "display_name"), "Ada Quillfeather")
	sam.resolve("email", invented(7)...)
	g.equal("one rule of two", sam.sees(bob.id, "display_name email"), "Bob Quillfeather, over_budget")

	metrics := httptest.NewRecorder()
	g.metrics.ServeHTTP(metrics, httptest.NewRequest("GET", "/metrics", nil))
	for _, want := range []string{`over_budget_total{rule="staff.support"} 1`, `request_duration_seconds_count{code="413",route="/v1/resolve"} 1`, `sign_ins_total{outcome="refused"} 0`} {
		g.contains("metrics", metrics.Body.String(), "cloakroom_gateway_"+want)
	}
}

func onlyTheCookieReads(g *gatewayRig) {
	ada, shop := g.visitor("Ada").signIn(), g.visitor("")
	body := fmt.Sprintf(`{"ids":[%q],"fields":["display_name"]}`, ada.id)
	for _, token := range []any{ada.tokens["id_token"], ada.tokens["access_token"], ada.code(""), shopSecret} {
		got := shop.call("/v1/resolve", body, "Origin", shopOrigin, "Authorization", fmt.Sprint("Bearer ", token), "Cookie", fmt.Sprint("__Host-cloakroom-session-shop=", token))
		g.equal("a token of the application", []any{got.status, got.location}, "[401 ]")
	}
	u, _ := url.Parse(gatewayURL)
	cookie := ada.jar.Cookies(u)[0].Value
	g.equal("the cookie", shop.call("/v1/resolve", body, "Origin", shopOrigin, "Cookie", "__Host-cloakroom-session-shop="+cookie).status, 200)
	g.equal("the cookie for another application", shop.call("/v1/resolve", body, "Origin", wikiOrigin, "Cookie", "__Host-cloakroom-session-wiki="+cookie).status, 401)
	g.equal("the cookie as an access token", shop.call("/userinfo", "", "Authorization", "Bearer "+cookie).status, 401)
	for _, origin := range []string{"", "null", "https://blog.shop.example", "http://www.shop.example", shopOrigin + ":8443", gatewayURL} {
		got := ada.call("/v1/resolve", body, "Origin", origin)
		g.equal("the origin "+origin, []any{got.status, got.header.Get("Access-Control-Allow-Origin")}, "[403 ]")
	}
}

func malformedResolves(g *gatewayRig) {
	ada := g.visitor("Ada").signIn()
	for more, want := range map[string]int{
		`"actor":"x"`: 400, `"groups":["support"]`: 400, `"fields":["email"]`: 400, `"form":"Quillfeather"`: 400, `"partial":1`: 400, `"purpose":"support"`: 403,
		`"purpose":"display"`: 200, `"user":"guest"`: 401, fmt.Sprintf(`"user":%q`, invented(1)[0].Marker()): 401,
	} {
		got := ada.call("/v1/resolve", fmt.Sprintf(`{"ids":[%q],"fields":["display_name"],%s}`, ada.id, more), "Origin", shopOrigin)
		g.equal(more, got.status, want)
	}
	for _, body := range []string{"Quillfeather", "null", `{"ids":["Quillfeather"],"fields":["email"]}`, `{"ids":[],"fields":["email"]}`} {
		got := ada.call("/v1/resolve", body, "Origin", shopOrigin)
		g.equal(body, []any{got.status, strings.Contains(got.text, "Quillfeather")}, "[400 false]")
	}
}

func readersDomains(g *gatewayRig) {
	ada := g.visitor("Ada").signIn()
	back := ada.logIn(ada.call("/sign-in?return_to="+url.QueryEscape(wikiOrigin+"/page?a=b#c"), ""))
	g.equal("the way back", back.location, wikiOrigin+"/page?a=b#c")
	inWiki, err := cloakroom.ParseMarker(regexp.MustCompile(`ck\w{26}`).FindString(ada.call("/me?application=wiki", "").text))
	must(g.T, err)
	g.equal("the wiki's pseudonym in the shop", ada.sees(inWiki, "display_name"), "missing")
	got := ada.call("/v1/resolve", fmt.Sprintf(`{"ids":[%q,%q],"fields":["display_name"]}`, ada.id, inWiki), "Origin", wikiOrigin)
	g.equal("both in the wiki", got.json, object{"missing": []any{ada.id}, "subjects": object{inWiki.String(): object{"display_name": "Ada Quillfeather"}}})
}

func signingOut(g *gatewayRig) {
	ada, bob := g.visitor("Ada").signIn(), g.visitor("Bob").signIn()
	phone := g.visitor("")
	phone.claims = ada.claims
	phone.signIn()
	hint := func(v *browserUser) string {
		return fmt.Sprint("/sign-out?state=s&id_token_hint=", v.tokens["id_token"])
	}
	for _, address := range []string{"/sign-out", hint(bob), hint(ada) + "x"} {
		g.contains("a link that anybody can make", ada.call(address, "").text, "Do you want to sign out?")
	}
	ada.call("/sign-out", " ", "Origin", "https://blog.shop.example")
	g.contains("/me", ada.call("/me", "").text, "Ada Quillfeather")

	for want, signOut := range map[string]func() reply{
		"303 /me":                            func() reply { return ada.call("/sign-out", " ", "Origin", gatewayURL) },
		"204 ":                               func() reply { return ada.call("/sign-out", " ", "Origin", shopOrigin) },
		"303 " + shopOrigin + "/bye?state=s": func() reply { return ada.call(hint(ada)+"&post_logout_redirect_uri="+shopOrigin+"/bye", "") },
		"200 ":                               func() reply { return ada.call(hint(ada)+"&post_logout_redirect_uri="+shopOrigin+"/bye/", "") },
	} {
		stolen := ada.signIn().copy()
		stolen.at = 1
		got := signOut()
		g.equal("the answer", fmt.Sprint(got.status, " ", got.location), want)
		g.equal("the browser, a copy of its cookie, another browser", []string{ada.sees(bob.id, "display_name"), stolen.sees(bob.id, "display_name"), phone.sees(bob.id, "display_name")}, "[401 401 Bob Quillfeather]")
		g.contains("/me", stolen.call("/me", "").text, "You are signed out")
	}
	for range 25 { // more than the field keeps
		stolen := ada.signIn().copy()
		ada.call("/sign-out", " ", "Origin", shopOrigin)
		g.equal("a copy", stolen.sees(bob.id, "display_name"), 401)
	}
}

func erasingOneself(g *gatewayRig) {
	ada, bob := g.visitor("Ada").signIn(), g.visitor("Bob").signIn()
	erase := func(confirm cloakroom.Pseudonym, origin string) reply {
		return ada.call("/me/erase", "application=shop&confirm="+confirm.Marker(), "Origin", origin)
	}
	g.contains("/me", ada.call("/me", "").text, "Sign in again to erase")
	g.equal("without a fresh sign-in", erase(ada.id, gatewayURL).status, 403)
	toProvider := ada.call("/sign-in?application=shop&fresh=1", "")
	g.equal("prompt and max_age", toProvider.location.Query().Get("prompt")+toProvider.location.Query().Get("max_age"), "login0")
	ada.claims["auth_time"] = time.Now().Unix()
	g.contains("/me", ada.call(ada.logIn(toProvider).location.String(), "").text, "Erase my data")
	g.equal("from the application, and for another person", []int{erase(ada.id, shopOrigin).status, erase(bob.id, gatewayURL).status}, "[403 403]")
	g.ahead.Store(int64(6 * time.Minute))
	g.equal("too late", erase(ada.id, gatewayURL).status, 403)
	g.ahead.Store(0)

	g.as("officer", "hold "+ada.id.String())
	held := erase(ada.id, gatewayURL)
	g.as("officer", "hold --lift "+ada.id.String())
	g.as("access", "principals suspend gateway-erase")
	g.equal("a hold beside another failure", []any{held.status, held.text}, []any{503, erase(ada.id, gatewayURL).text})
	g.as("access", "principals resume gateway-erase")
	g.equal("until now", bob.sees(ada.id, "display_name"), "Ada Quillfeather")

	page := erase(ada.id, gatewayURL).text
	g.equal("the page after a reload", erase(ada.id, gatewayURL).text, page)
	upuser.WriteText(g.T, g.Home, "receipt.json", html.UnescapeString(regexp.MustCompile(`(?s)<pre>(.*)</pre>`).FindStringSubmatch(page)[1]))
	g.Shell("cloakroom receipts keys > keys.json && cloakroom receipts verify receipt.json")
	g.equal("afterwards", []string{bob.sees(ada.id, "display_name"), ada.sees(bob.id, "display_name")}, "[missing 401]")
}

func canaryMarker(g *gatewayRig) {
	ada, canary, trap := g.visitor("Ada").signIn(), g.visitor("Edith").signIn(), g.visitor("Mabel").signIn()
	g.as("auditor", "canaries add spared --suspend --spare gateway-signed-in "+canary.id.String())
	g.equal("the usual answer", ada.sees(canary.id, "display_name"), "Edith Quillfeather")
	g.Await(g.node, "spared")
	g.contains("the reader", g.as("auditor", "audit query --subject "+canary.id.String()), ada.id.String())

	g.as("auditor", "canaries add unspared --suspend "+trap.id.String())
	ada.sees(trap.id, "display_name")
	upuser.Until(g.T, "the rule is suspended", func() bool { return strings.Contains(g.as("access", "principals list"), "suspended") })
	g.equal("others, and herself", []string{ada.sees(canary.id, "display_name"), ada.sees(ada.id, "display_name")}, "[503 Ada Quillfeather]")
	g.contains("the log", g.log.String(), "rule signed-in")
}

func gatewayAndSealedCluster(g *gatewayRig) {
	ada := g.visitor("Ada").signIn()
	code, bob := ada.code(""), g.visitor("Bob").signIn()
	copied := bob.copy()
	g.equal("probes", []int{ada.call("/livez", "").status, ada.call("/readyz", "").status}, "[200 200]")
	g.node.End(os.Interrupt)
	g.Shell("mv " + upuser.Share + " share")
	g.Await(g.Start(), "waits for: cloakroom unseal")
	upuser.Until(g.T, "the node is sealed", func() bool { return strings.Contains(g.Shell("cloakroom status --token-file '' || true"), "sealed") })
	got := make([]any, 5)
	inParallel(
		func() { bob.call("/sign-out", " ", "Origin", shopOrigin) },
		func() { got[0] = ada.call("/readyz", "").status },
		func() { got[1] = ada.sees(ada.id, "display_name") },
		func() { got[2] = ada.call("/me", "").status },
		func() { got[3] = ada.exchange(code, "").json["error"] },
		func() { got[4] = ada.logIn(ada.authorize("")).location.Query().Get("error") },
	)
	g.equal("sealed", got, "[503 503 503 temporarily_unavailable temporarily_unavailable]")
	g.equal("a sign-out that is not stored", []any{copied.sees(ada.id, "display_name"), copied.userinfo().status}, "[401 401]")
	g.Shell("cloakroom unseal < share")
	copied.at = 1
	upuser.Until(g.T, "the other gateway refuses the copy", func() bool { return copied.sees(ada.id, "display_name") == "401" })
	upuser.Until(g.T, "the gateway is ready", func() bool { return ada.call("/readyz", "").status == 200 })
	upuser.Until(g.T, "the session goes on", func() bool { return ada.sees(ada.id, "display_name") == "Ada Quillfeather" })
}

func TestGatewayStopsWaitingForAClusterThatHangs(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real timeouts")
	}
	t.Parallel()
	g := newGatewayRig(t)
	ada := g.visitor("Ada").signIn()
	must(t, g.node.Pause())
	defer g.node.Resume()
	upuser.Until(t, "the gateway no longer waits", func() bool {
		g.equal("a page", ada.sees(ada.id, "display_name"), 503)
		return strings.Contains(g.log.String(), "no node has answered since")
	})
	must(t, g.node.Resume())
	upuser.Until(t, "names are back", func() bool { return ada.sees(ada.id, "display_name") == "Ada Quillfeather" })
}
