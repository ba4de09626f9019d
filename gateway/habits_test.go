package gateway_test

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"

	"cloakroom/gateway"
	"cloakroom/internal/test/upuser"
)

// useProvider gives a subtest a gateway whose provider has these settings in place of the usual admit.
func (g *gatewayRig) useProvider(settings string) {
	text := strings.Replace(g.readFile("gateway.yaml"), "admit: { claim: groups, values: [employees] }", settings, 1)
	cfg, err := gateway.ReadConfig(upuser.WriteText(g.T, g.Home, "other.yaml", text))
	must(g.T, err)
	server, err := gateway.New(cfg, slog.New(slog.NewTextHandler(g.log, nil)), g.now)
	must(g.T, err)
	listener := httptest.NewServer(server.Handler())
	g.proxyTo[0] = listener.Listener.Addr().String()
	g.Cleanup(server.Close)
	g.Cleanup(listener.Close)
}

// providerQuirk is one sign-in with a provider's quirk. Each case must store a different address, because the field is unique.
type providerQuirk struct {
	name, settings, request string
	token, userinfo         object
	userinfoStatus          int
	refusesGroups           bool   // it refuses the scope groups, although discovery lists it
	want                    string // the stored values and the application's groups, or its error
	logs                    string
}

const (
	habitEmail   = "ada@habits.quillfeather.example"
	admitAll     = "admit: anybody"
	admitByEmail = "admit: { claim: email, values: [" + habitEmail + "] }"

	nameByUserName = admitAll + ", fields: { display_name: preferred_username }"
)

var quirksOfProviders = []providerQuirk{
	// github.com/auth0/docs, articles/api/authentication/_userinfo.md, and
	// auth0.com/docs/users/normalized/auth0/normalized-user-profile-schema.
	{name: "Auth0 has the address in name", token: object{"name": habitEmail, "nickname": "ada", "email": habitEmail, "email_verified": false}, want: "ada []"},
	{name: "Auth0 with a given name", token: object{"name": habitEmail, "nickname": "ada", "given_name": "Ada", "family_name": "King"}, want: "Ada King []"},

	// github.com/MicrosoftDocs/entra-docs, docs/identity-platform/id-token-claims-reference.md, and the "Optional claims reference".
	{name: "Entra marks no address", settings: admitAll + ", subject_claim: oid", token: object{"oid": "subject-oid", "email": "a@entra.example"},
		want: "a@entra.example []", logs: "neither email_verified nor xms_edov"},
	{name: "Entra with refusal", settings: admitByEmail + ", assume_email_verified: false", token: object{"email": habitEmail}, want: "access_denied", logs: "unverified"},
	{name: "Entra admits by an unmarked address", settings: admitByEmail, token: object{"email": habitEmail}, want: "access_denied", logs: "set assume_email_verified: true"},
	{name: "Entra identifies by an unmarked address", settings: admitAll + ", subject_claim: email", token: object{"email": habitEmail}, want: "access_denied", logs: "set assume_email_verified: true"},
	{name: "Entra identifies by a user name that is an address", settings: admitAll + ", subject_claim: upn",
		token: object{"upn": habitEmail, "email": "c@entra.example", "xms_edov": true}, want: "access_denied", logs: "subject_claim upn is an unverified address"},
	{name: "Entra with a verified copy", settings: admitAll + ", subject_claim: upn", token: object{"upn": "D@entra.example", "email": "d@entra.example", "xms_edov": true}, want: "d@entra.example []"},
	{name: "Entra is trusted", settings: "admit: { claim: email, values: [e@entra.example] }, subject_claim: email, assume_email_verified: true",
		token: object{"email": "e@entra.example"}, want: "e@entra.example []"},
	{name: "Entra with xms_edov false", settings: admitByEmail, token: object{"email": habitEmail, "xms_edov": false}, want: "access_denied", logs: "unverified"},
	{name: "Entra with xms_edov true", settings: admitAll + ", assume_email_verified: false", token: object{"email": "b@entra.example", "xms_edov": true}, want: "b@entra.example []"},
	{name: "Entra beyond 200 groups", token: object{"name": "Ada", "_claim_names": object{"groups": "src1"},
		"_claim_sources": object{"src1": object{"endpoint": "https://graph.invalid"}}}, want: "Ada []", logs: "too many groups"},

	// TokenPayload in the reference of google-auth-library, and developers.google.com/identity/siwg/security-bundle.
	{name: "Google Workspace", settings: "admit: { claim: hd, values: [google.example] }",
		token: object{"azp": "shop", "hd": "google.example", "email": "a@google.example", "email_verified": true}, want: "a@google.example []"},
	{name: "Google without a hosted domain", settings: "admit: { claim: hd, values: [google.example] }",
		token: object{"email": "b@google.example", "email_verified": true}, want: "access_denied", logs: "hd of admit is missing"},
	{name: "Google sends no auth_time", request: "max_age=0", token: object{}, want: "server_error", logs: "no auth_time"},

	// support.okta.com/help/s/article/Okta-Groups-or-Attribute-Missing-from-Id-Token. That email_verified is missing too
	// is a user's report (devforum.okta.com, topic 2007). The status 429 is assumed.
	{name: "Okta has a thin ID token", token: object{"name": "Ada", "email": "a@okta.example"},
		userinfo: object{"email_verified": true, "groups": []string{"admins"}}, want: "Ada, a@okta.example [admins]"},
	{name: "Okta denies in userinfo", settings: admitByEmail, token: object{"email": habitEmail}, userinfo: object{"email_verified": false}, want: "access_denied"},
	{name: "Okta at its rate limit", settings: admitByEmail, token: object{"email": habitEmail}, userinfoStatus: 429, want: "server_error", logs: "status 429"},

	// github.com/keycloak/keycloak: OIDCWellKnownProvider.java, the check "Invalid scopes", and the built-in mapper of realm roles.
	{name: "Keycloak lists another client's scope", refusesGroups: true, token: object{"name": "Ada"}, want: "Ada []", logs: "without groups"},
	{name: "Keycloak refuses the operator's scope", settings: admitAll + ", scopes: [openid, groups]", refusesGroups: true, token: object{}, want: "server_error", logs: "invalid_scope"},
	{name: "Keycloak omits roles", settings: "admit: { claim: realm_access.roles, values: [admins] }", token: object{}, want: "access_denied", logs: "roles of admit is missing"},
	{name: "Zitadel with roles", settings: "admit: { claim: 'urn:roles', values: [admins] }, groups_claim: 'urn:roles'", token: object{"name": "Ada", "urn:roles": object{"admins": object{"1": "example.org"}}}, want: "Ada [admins]"},
	{name: "a role that is false", settings: "admit: { claim: roles, values: [admins] }", token: object{"roles": object{"admins": false, "guests": object{"admins": "x"}}}, want: "access_denied", logs: "none of the values"},
	{name: "Keycloak with roles", settings: admitAll + ", groups_claim: realm_access.roles", token: object{"name": "Ada", "realm_access": object{"roles": []string{"admins"}}}, want: "Ada [admins]"},

	// github.com/goauthentik/authentik, blueprints/system/providers-oauth2.yaml.
	{name: "authentik verifies no address", token: object{"name": "Ada", "email": habitEmail, "email_verified": false}, want: "Ada []", logs: "store_unverified_email"},
	{name: "authentik trusted for mail", settings: admitAll + ", store_unverified_email: true", token: object{"email": "a@authentik.example", "email_verified": false}, want: "a@authentik.example []"},
	{name: "authentik trusted only for mail", settings: admitByEmail + ", store_unverified_email: true", token: object{"email": habitEmail, "email_verified": false}, want: "access_denied"},
	{name: "authentik repeats name in given_name", token: object{"name": habitEmail, "given_name": habitEmail, "nickname": "ada"}, want: "ada []"},

	// These are of no particular provider.
	{name: "a list of addresses", settings: "admit: { claim: emails, values: [" + habitEmail + "] }", token: object{"emails": []string{habitEmail}}, want: "access_denied", logs: "unverified address"},
	{name: "a group that is an address", settings: "admit: { claim: groups, values: [staff@habits.example] }", token: object{"name": "Ada", "groups": []string{"staff@habits.example"}}, want: "Ada []"},
	{name: "a user name as the name", settings: nameByUserName, token: object{"name": "Ada", "preferred_username": "ada"}, want: "ada []"},
	{name: "an address as the name", settings: nameByUserName, token: object{"name": "Ada", "preferred_username": habitEmail}, want: "Ada []"},
	{name: "the claim email as the name", settings: admitAll + ", fields: { display_name: email, email: email }",
		token: object{"email": "name@habits.example", "email_verified": true}, want: "name@habits.example []"},
	{name: "an unverified subject", settings: admitAll + ", subject_claim: email", token: object{"email": habitEmail, "email_verified": "False"}, want: "access_denied", logs: "subject_claim"},
	{name: "a copy of an unverified address", settings: admitAll + ", subject_claim: preferred_username",
		token: object{"preferred_username": habitEmail, "email": habitEmail, "email_verified": false}, want: "access_denied"},
	{name: "userinfo verifies another address", settings: admitByEmail, token: object{"email": habitEmail}, userinfo: object{"email": "b@other.example", "email_verified": true}, want: "access_denied"},
	{name: "userinfo verifies an address with the Kelvin sign for a k", settings: "admit: { claim: email, values: [kim@habits.example] }", token: object{"email": "kim@habits.example"},
		userinfo: object{"email": "\u212aim@habits.example", "email_verified": true}, want: "access_denied"},
	{name: "userinfo verifies the address in capitals", token: object{"email": "jörg@habits.example"}, userinfo: object{"email": "JÖRG@habits.example", "email_verified": true}, want: "jörg@habits.example []"},
	{name: "userinfo never works", settings: admitAll + ", userinfo: false", token: object{"name": "Ada @ home"}, userinfoStatus: 401, want: "Ada @ home []"},
}

func providerQuirks(g *gatewayRig) {
	for _, c := range quirksOfProviders {
		g.run(c.name, func(g *gatewayRig) {
			g.useProvider(cmp.Or(c.settings, admitAll))
			ada, logged := g.visitor(""), len(g.log.String())
			c.token["sub"] = ada.claims["sub"]
			next := ada.authorize(c.request).location
			for tries := 0; next.Path == "/auth" && tries < 3; tries++ {
				answer := g.provider.answer(next, login{claims: c.token, userinfo: c.userinfo, userinfoStatus: c.userinfoStatus})
				if c.refusesGroups && strings.Contains(next.Query().Get("scope"), "groups") {
					answer += "&error=invalid_scope"
				}
				next = ada.call(answer, "").location
			}
			got := next.Query().Get("error")
			if got == "" {
				ada.tokens = ada.exchange(next.Query().Get("code"), "").json
				info := ada.userinfo().json
				must(g.T, ada.id.UnmarshalText(fmt.Append(nil, info["sub"])))
				got = fmt.Sprint(ada.sees(ada.id, "display_name email"), " ", info["groups"])
			}
			g.equal("the result", got, c.want)
			g.contains("the log", g.log.String()[logged:], c.logs)
		})
	}
	ada := g.visitor("Ada").signIn()
	ada.claims["name"] = "Ada <" + habitEmail + ">"
	g.equal("the stored name after an address without a substitute", ada.signIn().sees(ada.id, "display_name"), "Ada Quillfeather")
}
