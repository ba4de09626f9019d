package gateway_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"cloakroom/internal/test/upuser"
)

// signInAnew signs in as the page /me asks for before an erasure.
func (v *browserUser) signInAnew() *browserUser {
	v.claims["auth_time"] = v.now().Unix()
	return v.signIn()
}

func (v *browserUser) eraseSelf() reply {
	return v.call("/me/erase", "application=shop&confirm="+v.id.Marker(), "Origin", gatewayURL)
}

// storedSignIn returns the field sign_in, as another service can read it.
func (v *browserUser) storedSignIn() string {
	return regexp.MustCompile(`budget:[\w-]+`).FindString(v.as("officer", "report --json "+v.id.String()))
}

// write sends a request about a person to the node, as another service would.
func (g *gatewayRig) write(tokenFile, method string, person *browserUser, body, purpose string) {
	g.Helper()
	r, _ := http.NewRequest(method, fmt.Sprintf("http://%s/v1/subjects/%s", g.Addrs[0], person.id), strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+g.readFile(tokenFile))
	if purpose != "" {
		r.Header.Set("Cloakroom-Purpose", purpose)
	}
	r.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		r.Header.Set("If-Match", "*")
	}
	answer, err := g.proxy.RoundTrip(r)
	must(g.T, err)
	defer answer.Body.Close()
	g.equal(method, answer.StatusCode, 200)
}

func budgetOutlastsErasure(g *gatewayRig) {
	ada, bob, eve := g.visitor("Ada").signIn(), g.visitor("Bob").signIn(), g.visitor("Eve").signIn()
	g.write("gateway-data/session.token", "PATCH", eve, `{"fields":{"sign_in":"signed out:"}}`, "sign-in") // as 0.11.0 has stored her
	eve.signInAnew().resolve("display_name", append(invented(4), ada.id)...)
	first, firstField := eve.id, eve.storedSignIn()
	g.equal("the erasure", eve.eraseSelf().status, 200)

	g.Shell("cloakroom gateway rotate-keys --config gateway.yaml")
	g.ahead.Store(int64(13 * time.Hour)) // only the new keys are left
	eve.at = 1
	eve.signInAnew()
	g.equal("a new person, whose field tells nothing of the first", []bool{eve.id != first, eve.storedSignIn() != firstField}, "[true true]")
	g.equal("somebody new, somebody who counts, and herself",
		[]string{eve.sees(bob.id, "display_name"), eve.sees(ada.id, "display_name"), eve.sees(eve.id, "display_name")}, "[over_budget Ada Quillfeather Eve Quillfeather]")
	g.equal("another login", g.visitor("Sam").signIn().sees(bob.id, "display_name"), "Bob Quillfeather")

	history := g.as("auditor", "audit query --json --subject "+ada.id.String())
	g.contains("the reader before", history, first.String())
	g.contains("the reader afterwards", history, eve.id.String())
}

func restrictedSessionErasesNobody(g *gatewayRig) {
	thief, bob := g.visitor("Ada").signInAnew(), g.visitor("Bob").signIn()
	signedOut := g.visitor("")
	signedOut.claims = thief.claims
	copied := signedOut.signInAnew().copy()
	signedOut.call("/sign-out", " ", "Origin", shopOrigin)

	g.as("officer", "restrict --purpose sign-in "+thief.id.String())
	g.equal("restricted, and also signed out", []int{thief.eraseSelf().status, copied.eraseSelf().status}, "[403 403]")
	g.equal("the person", bob.sees(thief.id, "display_name"), "Ada Quillfeather")
	g.as("officer", "restrict --lift --purpose sign-in "+thief.id.String())
	g.equal("signed out, and no longer restricted", []int{copied.eraseSelf().status, thief.eraseSelf().status}, "[403 200]")
}

func roundTripsKeepSignOuts(g *gatewayRig) {
	ada, bob := g.visitor("Ada").signIn(), g.visitor("Bob").signIn()
	stolen := ada.copy()
	exported := g.Shell("echo " + ada.id.String() + " | cloakroom export - --token-file 'my shop/app.token'")
	g.equal("an export has the gateway's field", strings.Contains(exported, "sign_in"), false)
	ada.call("/sign-out", " ", "Origin", shopOrigin)
	g.write("my shop/officer.token", "PUT", ada, `{"fields":{"display_name":"Ada King"}}`, "")
	g.equal("a copy of the cookie", stolen.sees(bob.id, "display_name"), 401)
	g.equal("the other fields", g.visitor("Sam", "support").signIn().sees(ada.id, "display_name email"), "Ada King")

	upuser.WriteText(g.T, g.Home, "people.csv", fmt.Sprintf("id,display_name,sign_in\n%s,Ada King,signed out:\n", ada.id)) // as 0.12.0 exports her
	g.contains("an import", g.as("app", "import people.csv --id id --ignore-unknown 2>&1"), "1 deposited")
	g.equal("the copy after an import", stolen.sees(bob.id, "display_name"), 401)

	g.as("officer", "erase --field sign_in "+bob.id.String())
	g.equal("a person without the field", bob.sees(ada.id, "display_name"), "Ada King")
}

func changedSessionTTL(g *gatewayRig) {
	change := func(ttl string) string {
		upuser.WriteText(g.T, g.Home, "changed.yaml", g.readFile("gateway.yaml")+"\nsession_ttl: "+ttl)
		said := g.as("access", "gateway init --config changed.yaml")
		g.start(0, g.config("changed.yaml"))
		return said
	}
	g.ahead.Store(int64(-10 * time.Minute))
	early := g.visitor("Ada").signIn()
	g.ahead.Store(0)
	recent := g.visitor("Bob").signIn()
	sessions := func() []string {
		return []string{early.sees(recent.id, "display_name"), recent.sees(early.id, "display_name")}
	}

	g.contains("init", change("5m"), "sessions older than 5m")
	short := g.visitor("Eve").signIn()
	g.equal("under a shorter setting", sessions(), "[401 Ada Quillfeather]")
	g.equal("the access token", early.userinfo().status, 200)

	change("12h")
	g.ahead.Store(int64(10 * time.Minute))
	g.equal("under a longer setting again", sessions(), "[401 Ada Quillfeather]")
	g.equal("a cookie of the shorter setting", short.sees(early.id, "display_name"), 401)
	g.equal("a new sign-in", early.copy().signIn().sees(recent.id, "display_name"), "Bob Quillfeather")
}
