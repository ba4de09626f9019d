package gateway_test

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"strings"
	"time"
)

// form returns the hidden inputs of a page.
func (r reply) form() url.Values {
	values := url.Values{}
	for _, input := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(r.text, -1) {
		values.Set(input[1], html.UnescapeString(input[2]))
	}
	return values
}

// outcome returns the error with which a sign-in returns to the application, or "ok".
func (v *browserUser) outcome(toProvider reply) string {
	v.Helper()
	back := v.logIn(toProvider).location.Query()
	if back.Has("code") {
		return "ok"
	}
	return back.Get("error")
}

func applicationRequests(g *gatewayRig) {
	ada := g.visitor("Ada").signIn()
	ada.claims["acr"], ada.claims["amr"] = "urn:silver", []any{"pwd", ada.claims["email"], "otp"}
	toProvider := ada.authorize(`response_mode=form_post&acr_values=urn:gold&state="><b>`)
	g.equal("acr_values", toProvider.location.Query().Get("acr_values"), "urn:gold")
	form := ada.logIn(toProvider).form()
	g.equal("the form's state", form.Get("state"), `"><b>`)
	ada.tokens = ada.exchange(form.Get("code"), "").json
	claims, err := ada.idToken()
	g.equal("acr and amr", []any{claims["acr"], claims["amr"], err}, "[urn:silver [pwd otp] <nil>]")
	g.equal("an error as a form", ada.authorize("response_mode=form_post&scope=x").form().Get("error"), "invalid_scope")

	for request, want := range map[string]string{
		`{"acr":{"essential":true,"values":["urn:gold"]}}`: "unmet_authentication_requirements",
		`{"acr":{"essential":true,"value":"urn:silver"}}`:  "ok",
		`{"acr":{"value":"urn:gold"},"email":null}`:        "ok",
		`{"sub":{"value":"another"}}`:                      "login_required",
		`[]`:                                               "ok",
	} {
		g.equal(request, ada.outcome(ada.authorize(`claims={"id_token":`+request+"}")), want)
	}
	g.equal("malformed claims", ada.authorize("claims={").location.Query().Get("error"), "invalid_request")
	marker := ada.id.Marker()
	for _, hint := range []string{marker, strings.ToUpper(marker), "acct:" + marker + "@people.invalid", ada.id.String()} {
		g.equal(hint, ada.authorize("login_hint="+hint).location.Query().Has("login_hint"), false)
		g.equal(hint+" in a renewal", ada.outcome(ada.authorize("prompt=none&login_hint="+hint)), "ok")
	}
	g.equal("a renewal for another marker", ada.outcome(ada.authorize("prompt=none&login_hint="+invented(1)[0].Marker())), "login_required")

	ada.claims["auth_time"] = g.now().Unix() - 3600
	g.equal("within max_age", ada.outcome(ada.authorize("max_age=7200")), "ok")
	g.equal("a renewal beyond max_age", ada.outcome(ada.authorize("max_age=60&prompt=none")), "login_required")
	again := ada.logIn(ada.authorize("max_age=60"))
	g.equal("a provider that ignores max_age, and then prompt", []string{again.location.Query().Get("prompt"), ada.outcome(again)}, "[login login_required]")
	again = ada.logIn(ada.authorize("max_age=0"))
	ada.claims["auth_time"] = g.now().Unix()
	g.ahead.Store(int64(2 * time.Minute))
	g.equal("a new login and a slow consent", ada.outcome(again), "ok")
}

func silentRenewals(g *gatewayRig) {
	for command, want := range map[string]string{"erase": "login_required", "erase --block-source": "login_required", "restrict --all": "access_denied", "hold": "ok"} {
		ada, withoutCookie := g.visitor("Ada").signIn(), g.visitor("")
		withoutCookie.claims = ada.claims
		g.as("officer", command+" "+ada.id.String())
		for _, v := range []*browserUser{ada, withoutCookie, withoutCookie} { // the last would find a person whom the others created
			g.equal(command, v.outcome(v.authorize("prompt=none")), want)
		}
		if command == "erase" {
			withoutCookie.signIn()
			g.equal("after she has come back as a new person", ada.outcome(ada.authorize("prompt=none")), "login_required")
		}
	}
	ada := g.visitor("Ada").signIn()
	const wiki = "client_id=wiki&redirect_uri=" + wikiOrigin + "/back"
	ada.code(wiki)
	ada.code(wiki + "&prompt=none")
	first := ada.copy()
	for i := range 25 { // more than the field sign_in keeps
		ada.at = i % 2
		ada.code("prompt=none")
	}
	g.equal("the first access token", ada.userinfo().status, 200)
	ada.call("/sign-out", " ", "Origin", shopOrigin)
	g.equal("the first cookie and token after a sign-out", []any{first.sees(ada.id, "display_name"), ada.userinfo().status}, "[401 401]")
	hers := first.signIn().copy()
	first.claims = g.visitor("Bob").claims
	first.signIn()
	g.equal("her cookie after another person's sign-in", hers.sees(ada.id, "display_name"), 401)
}

const returnToShop = "state=s&post_logout_redirect_uri=" + shopOrigin + "/bye"

func logoutWithoutHint(g *gatewayRig) {
	ada := g.visitor("Ada")
	const back = shopOrigin + "/bye?state=s"
	for query, want := range map[string]string{returnToShop: back, returnToShop + "&client_id=shop": back, returnToShop + "&id_token_hint=old": back,
		returnToShop + "/other": "", returnToShop + "&client_id=nobody": "", "": "/me"} {
		copied := ada.signIn().copy()
		question := ada.call("/sign-out?"+query, "")
		ada.call("/sign-out", question.form().Encode()+"&x", "Origin", shopOrigin)
		g.equal("a name in the question, and the session", []any{strings.Contains(question.text, "Quillfeather"), ada.userinfo().status}, "[false 200]")
		g.equal(query, ada.call("/sign-out", question.form().Encode()+" ", "Origin", gatewayURL).location, want)
		g.equal("afterwards", copied.sees(ada.id, "display_name"), 401)
	}
	g.equal("without a session", ada.call("/sign-out?"+returnToShop, "").location, back)
	g.equal("a POST without cookies", ada.call("/sign-out", "state=s", "Sec-Fetch-Site", "cross-site").location, "/sign-out?state=s")
}

func logoutAtProvider(g *gatewayRig) {
	g.useProvider(admitAll + ", end_session: true")
	ada := g.visitor("Ada")
	for padding, fits := range map[int]bool{0: true, 3000: false} {
		ada.claims["padding"] = strings.Repeat("x", padding)
		logout := fmt.Sprint("/sign-out?", returnToShop, "&id_token_hint=", ada.signIn().tokens["id_token"])
		sent := ada.call(logout, "").location
		q := sent.Query()
		g.equal("the request, and the session", []any{sent.Path, q.Get("client_id"), q.Has("id_token_hint"), ada.userinfo().status}, []any{"/logout", "shop", fits, 401})
		g.equal("the provider gets the marker", q.Get("id_token_hint") == ada.tokens["id_token"], false)
		g.equal("the return", ada.call(q.Get("post_logout_redirect_uri")+"?state="+q.Get("state"), "").location, shopOrigin+"/bye?state=s")
		g.contains("a hint without its session", ada.call(logout, "").text, "Do you want to sign out?")
	}
	g.equal("a wrong state", ada.call("/signed-out?state=x", "").location, "/me")
}

func refusalsAreLogged(g *gatewayRig) {
	ada := g.visitor("Ada")
	g.equal("a secret with its line break", ada.exchange(ada.code(""), "client_secret="+url.QueryEscape(shopSecret+"\n")).status, 200)
	for want, request := range map[string]func(){
		"secret is wrong":  func() { ada.exchange("", "client_id=Quillfeather") },
		"application=shop": func() { ada.exchange("", "client_secret=Quillfeather") },
		"redirect_uris":    func() { ada.authorize("redirect_uri=Quillfeather") },
		"response_type":    func() { ada.authorize("response_type=Quillfeather") },
		"another browser":  func() { ada.call("/callback/Quillfeather", "") },
		"access token":     func() { ada.userinfo() },
		"Origin":           func() { ada.call("/v1/resolve", "{}", "Origin", "https://quillfeather.example") },
		"/v1/resolve":      func() { ada.call("/v1/resolve", `{"Quillfeather":1}`, "Origin", shopOrigin) },
		"field":            func() { ada.resolve("quillfeather", invented(1)...) },
		"consent_required": func() { ada.call(g.provider.answer(ada.authorize("").location, login{})+"&error=consent_required", "") },
	} {
		logged := len(g.log.String())
		request()
		g.contains("the log", g.log.String()[logged:], want)
	}
}

// `gateway init` gives the principals such a budget.
func changeBudgetSurvivesInit(g *gatewayRig) {
	g.as("access", "principals budget gateway-sign-in --change-budget 100000/1h")
	g.equal("init changes the principal", strings.Contains(g.as("access", "gateway init --config gateway.yaml"), "gateway-sign-in"), false)
	g.contains("the budget", g.as("access", "principals list --json"), "100000/1h")
	g.visitor("Ada").signIn()
}
