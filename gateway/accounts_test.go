package gateway_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"cloakroom/internal/test/upuser"
)

func TestGatewayLetsUsersSearchEditThemselvesAndReplaceTheirLogin(t *testing.T) {
	t.Parallel()
	g := newGatewayRigWith(t, gatewaySchema+"  - {name: phone, type: phone, purposes: [contact], max_retention: 2y}\n", strings.NewReplacer(
		"budget: 5/24h", "budget: 12/24h, search: true",
		"self, fields: [display_name, email]", "self, fields: [display_name, email, phone], edit: [phone]").Replace(gatewayFile))
	g.run("searching", searchingColleagues)
	g.run("editing oneself", editingOneself)
	g.run("a new account at the provider", replacingALogin)
	g.run("a second application", importingKnownPeople)
	g.run("narrowed grants", narrowedGrants)
}

func narrowedGrants(g *gatewayRig) {
	ada := g.visitor("Ada", "support").signIn()
	save := func(rest string) int {
		return ada.call("/me", "application=shop&person="+ada.id.Marker()+rest, "Origin", gatewayURL).status
	}
	save("&new.phone=%2B493012345678")
	g.as("access", "principals update gateway-self --field display_name")
	g.contains("a withheld field", ada.call("/me", "").text, "not allowed to show the field <code>phone")
	g.equal("an edit of it", save("&old.phone=1&new.phone="), 503)
	g.equal("a later rule has the field", ada.sees(ada.id, "display_name email"), fmt.Sprint("Ada Quillfeather, ", ada.claims["email"]))
	g.equal("no rule has it", ada.sees(ada.id, "display_name phone"), "Ada Quillfeather, unavailable")

	g.as("access", "principals update gateway-self --field display_name,email,phone --form masked")
	g.contains("a masked field", ada.call("/me", "").text, "***78</bdi>")
	g.equal("an edit of it", save("&old.phone=%2B***78&new.phone="), 503)

	copied := ada.copy()
	ada.call("/sign-out", " ", "Origin", shopOrigin)
	ada.signIn()
	g.as("access", "principals update gateway-session --form masked")
	g.equal("masked sign-outs", copied.sees(ada.id, "display_name"), 503)
	g.equal("a sign-in", ada.logIn(ada.authorize("")).location.Query().Get("error"), "temporarily_unavailable")
	ada.call("/sign-out", " ", "Origin", shopOrigin)
	g.as("access", "principals update gateway-session --form plain")
	g.equal("the earlier sign-out", copied.sees(ada.id, "display_name"), 401)
}

func (v *browserUser) search(text string) reply {
	return v.call("/v1/search", fmt.Sprintf(`{"contains":%q}`, text), "Origin", shopOrigin)
}

func searchingColleagues(g *gatewayRig) {
	ada, zoe, hidden := g.visitor("Ada").signIn(), g.visitor("Zoë").signIn(), g.visitor("Zoë").signIn()
	g.as("officer", "restrict --purpose display "+hidden.id.String())
	upuser.WriteText(g.T, g.Home, "many.csv", "display_name\n"+strings.Repeat("Kim Lee\nMax Roe\n", 9))
	g.Shell("cloakroom import many.csv --out many.map")
	upuser.Until(g.T, "the index is ready", func() bool { return ada.search("zoe quillfeather").json["more"] == false })
	g.equal("one hit", ada.search("zoe quillfeather").json["people"], "[map[fields:map[display_name:Zoë Quillfeather] marker:"+zoe.id.Marker()+"]]")
	g.contains("the record", g.as("auditor", "audit query --subject "+zoe.id.String()), ada.id.String())
	g.contains("capitals", ada.call("/v1/resolve", `{"fields":["display_name"],"ids":["`+strings.ToUpper(zoe.id.Marker())+`"]}`, "Origin", shopOrigin).text, "Zoë")
	g.equal("nobody", zoe.search("nobody").json, "map[more:false people:[]]")
	g.equal("bad texts", []int{zoe.search("k").status, zoe.search(" ").status, zoe.search(strings.Repeat("k", 9000)).status}, "[400 400 400]")
	g.equal("no session; no origin", []int{g.visitor("Eve").search("kim").status, ada.call("/v1/search", `{"contains":"kim"}`).status}, "[401 403]")
	got := ada.search("kim")
	g.equal("many", []any{strings.Count(got.text, "Kim"), got.json["more"]}, "[8 true]")
	g.equal("the rest of the budget", ada.search("max").json["more"], true)
	g.equal("a spent budget", ada.search("ada").status, 429)
	zoe.code("client_id=wiki&redirect_uri=" + wikiOrigin + "/back")
	got = zoe.call("/v1/search", `{"contains":"quill"}`, "Origin", wikiOrigin)
	g.equal("another domain", []any{strings.Count(got.text, "marker"), strings.Contains(got.text, zoe.id.Marker())}, "[1 false]")
}

func editingOneself(g *gatewayRig) {
	ada := g.visitor("Ada").signIn()
	form := "application=shop&person=" + ada.id.Marker() + "&new.display_name=Eve&new.phone="
	save := func(rest string) reply { return ada.call("/me", form+rest, "Origin", gatewayURL) }
	g.contains("the page", ada.call("/me", "").text, `type="tel" value=""`)
	g.equal("a number", save("%2B49+30+1234-5678").status, 303)
	for typed, want := range map[string]string{" +1 (415) 555-2671 ": "+14155552671", "+44 (0)20 7946.0958": "+442079460958", "+49\u00a030/1234–5678": "+493012345678"} {
		save(url.QueryEscape(typed))
		g.equal(typed, ada.sees(ada.id, "phone"), want)
	}
	g.contains("the advice", save("555+26").text, "Under “phone”, enter the whole number")
	save("%2B493012345678")
	g.equal("an unchanged form from before", save("&old.phone=").status, 303)
	g.contains("a bad number", save("<b>").text, `value="&lt;b&gt;"`)
	g.equal("another origin", ada.call("/me", form+"&old.phone=1", "Origin", shopOrigin).status, 403)
	g.equal("another person", g.visitor("Bob").signIn().call("/me", form, "Origin", gatewayURL).status, 403)
	g.equal("no session", g.visitor("Eve").call("/me", form, "Origin", gatewayURL).status, 403)
	g.equal("what is stored", ada.sees(ada.id, "display_name phone"), "Ada Quillfeather, +493012345678")
	save("&old.phone=1")
	g.equal("a removed value", ada.sees(ada.id, "phone"), "")
	g.as("officer", "hold "+ada.id.String())
	held := save("%2B49+30+12345678")
	g.equal("a legal hold", held.status, 503)
	g.as("officer", "hold --lift "+ada.id.String())
	g.as("access", "principals suspend gateway-session")
	g.equal("a hold beside another failure", save("%2B49+30+12345678").text, held.text)
	g.as("access", "principals resume gateway-session")
}

func replacingALogin(g *gatewayRig) {
	old, fresh := g.visitor("Ada").signIn(), g.visitor("Ada").signIn()
	id := old.id
	g.as("officer", fmt.Sprintf("sources replace %s --take-from %s --issuer %s --subject %s", id.Marker(), fresh.id.Marker(), g.provider.URL, fresh.claims["sub"]))
	g.equal("the new and the old login", []bool{fresh.signIn().id == id, old.signIn().id == id}, "[true false]")
}

func importingKnownPeople(g *gatewayRig) {
	ada, bob := g.visitor("Ada").signIn(), g.visitor("Bob").signIn()
	g.as("access", "principals create mover --action deposit,update,schema-read --all-fields --all-domains --all-issuers --out 'my shop/mover.token'")
	upuser.WriteText(g.T, g.Home, "users.csv", fmt.Sprintf("id,display_name,email,phone,sub\n1,,%s,+493012345678,%s\n2,Old,no address,,%s\n3,New,,,new\n", ada.claims["email"], ada.claims["sub"], bob.claims["sub"]))
	command := "import users.csv --key id --skip-bad-values --subject sub 2>&1 --issuer " + g.provider.URL
	g.contains("the same domain", g.as("mover", command+" --out map.csv"), "2 linked")
	g.contains("the map", g.readFile("map.csv"), "1,"+ada.id.String())
	g.equal("her values", ada.sees(ada.id, "display_name phone"), "Ada Quillfeather, +493012345678")
	g.equal("his name", ada.sees(bob.id, "display_name"), "Bob Quillfeather")
	g.contains("another domain", g.as("mover", command+" --out wiki.csv --domain wiki"), "3 linked")
	g.contains("a second run", g.as("mover", command+" --out wiki.csv --domain wiki"), "3 skipped")
	g.as("officer", "erase "+ada.id.String())
	g.equal("who is left", strings.Count(g.as("officer", "export wiki.csv --field display_name --purpose display --format ndjson"), "display_name"), 2)
}
