package node_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
	"cloakroom/node"
)

// tripField is a field of the schema of [withTripFields].
type tripField struct {
	name     string
	purposes []string
}

// tripFields has the gateway's field last.
var tripFields = []tripField{
	{"display_name", []string{"display"}},
	{"city", []string{"display", "contact"}},
	{"street", []string{"contact"}},
	{"tax_id", []string{"tax"}},
	{"sign_in", []string{"sign-in"}},
}

// withTripFields adds three writers: "named" names every field, "narrow" the first three, and "masked" reads masks of all.
func withTripFields(cfg *node.Config) {
	cfg.Schema = nil
	var numbers []cloakroom.FieldNumber
	for i, f := range tripFields {
		cfg.Schema = append(cfg.Schema, directory.Field{Name: f.name, Type: fieldtype.Text, Purposes: f.purposes, MaxRetention: 8760 * time.Hour})
		numbers = append(numbers, cloakroom.FirstField+cloakroom.FieldNumber(i))
	}
	for name, grant := range map[string]directory.Grant{
		"named":  {Fields: numbers, Form: directory.FormPlain},
		"narrow": {Fields: numbers[:3], Form: directory.FormPlain},
		"masked": {AllFields: true, Form: directory.FormMasked},
	} {
		grant.Actions = []actions.Action{actions.Deposit, actions.Update, actions.Read}
		grant.AllDomains = true
		grant.AllIssuers = true
		cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name), Grant: grant})
	}
}

// tripPerson is a stored person, and the values that they should have.
type tripPerson struct {
	deposited
	h      *testNode
	login  string
	values map[string]any
}

var asNamed = []string{"Authorization", "Bearer token-named"}

func (h *testNode) storeTripPerson(login string, values map[string]any) *tripPerson {
	p := &tripPerson{h: h, login: login, values: values}
	p.write("source", values, asNamed...).want(h.t, 201, "").decode(h.t, &p.deposited)
	return p
}

// write sends fields by the route "put", "batch", "keep", "source" or "patch".
func (p *tripPerson) write(route string, fields map[string]any, headers ...string) response {
	body := `"fields":` + string(must[[]byte](p.h.t)(json.Marshal(fields)))
	switch route {
	case "batch", "keep":
		batch := fmt.Sprintf(`{"subjects":[{"fields":{"city":"Kiel"}},{"id":%q,%s}],"keep_omitted":%t}`, p.ID, body, route == "keep")
		return p.h.callWithRetry("POST", "/v1/subjects/batch", batch, headers...)
	case "source":
		return p.h.callWithRetry("PUT", bySource, fmt.Sprintf(`{"issuer":%q,"subject":%q,%s}`, issuer, p.login, body), headers...)
	}
	return p.h.callSubject(strings.ToUpper(route), p.deposited, "", "{"+body+"}", headers...)
}

// wantStored compares the values in the person's report with the expected ones.
func (p *tripPerson) wantStored(after string) {
	p.h.t.Helper()
	var report struct{ Fields map[string]any }
	p.h.callSubject("GET", p.deposited, "/report", "").want(p.h.t, 200, "").decode(p.h.t, &report)
	if !maps.Equal(report.Fields, p.values) {
		p.h.t.Fatalf("after %s: got %v, want %v", after, report.Fields, p.values)
	}
}

// randomTripPerson stores a person with some of the fields. One may have expired, and the person may object to a purpose.
func (h *testNode) randomTripPerson(random *rand.Rand, login string) (p *tripPerson, objection string) {
	values := map[string]any{"sign_in": "signed out: A"}
	for _, f := range tripFields[:4] {
		if random.IntN(4) > 0 {
			values[f.name] = "stored " + f.name
		}
	}
	p = h.storeTripPerson(login, values)
	if random.IntN(4) == 0 {
		name := tripFields[random.IntN(4)].name
		h.callSubject("PATCH", p.deposited, "", fmt.Sprintf(`{"fields":{%q:"expired"},"ttl":"1s"}`, name)).want(h.t, 200, "")
		<-time.After(4 * time.Second)
		delete(values, name)
	}
	if random.IntN(4) == 0 {
		objection = []string{"display", "contact"}[random.IntN(2)]
		h.setFlags(p.deposited, fmt.Sprintf(`{"objections":{%q:true}}`, objection))
	}
	return p, objection
}

func TestReadingAPersonAndSendingThemBackLosesNothing(t *testing.T) {
	seed := yearSeed(t)
	t.Log("SEED", seed)
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTripFields)
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(list ...string) string { return list[random.IntN(len(list))] }
		for round := range 150 {
			p, objection := h.randomTripPerson(random, fmt.Sprint(round))
			token := pick(allToken, "token-named", "token-narrow", "token-masked")
			purpose := pick("", "display", "contact")
			route := pick("put", "batch", "keep", "source", "patch")
			what := fmt.Sprintf("round %d: %s with %s for %q", round, route, token, purpose)
			headers := []string{"Authorization", "Bearer " + token}
			if purpose != "" {
				headers = append(headers, "Cloakroom-Purpose", purpose)
			}
			var read struct{ Fields map[string]any }
			got := h.callSubject("GET", p.deposited, "", "", append(headers, "Cloakroom-Consistency", "linearizable")...)
			if objection != "" && (purpose == "" || purpose == objection) {
				got.want(t, 404, "not-found")
				continue
			}
			got.want(t, 200, "").decode(t, &read)
			if token == "token-masked" && len(read.Fields) > 0 {
				p.write(route, read.Fields, headers...).want(t, 422, "schema")
				p.wantStored(what)
				continue
			}
			read.Fields["city"] = "edited"
			p.values["city"] = "edited"
			p.write(route, read.Fields, headers...).want(t, 200, "")
			p.wantStored(what)

			// What the caller has seen and leaves out does go.
			p.write(route, map[string]any{"city": "edited"}, headers...).want(t, 200, "")
			for name := range read.Fields {
				if name != "city" && route != "keep" && route != "patch" {
					delete(p.values, name)
				}
			}
			p.wantStored(what + ", which omits fields")
		}
	})
}

func TestAPutRemovesAFieldOfAnotherPurposeOnlyForNull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTripFields)
		headers := []string{"Authorization", "Bearer token-narrow", "Cloakroom-Purpose", "display"}
		for _, route := range []string{"put", "batch", "keep", "source"} {
			p := h.storeTripPerson(route, map[string]any{"street": "Main", "tax_id": "7"})
			p.write(route, map[string]any{"city": "Kiel", "street": nil, "tax_id": nil}, headers...).want(t, 200, "")
			p.values = map[string]any{"city": "Kiel", "tax_id": "7"} // the grant lacks tax_id
			p.wantStored(route)
		}
	})
}

func TestAShortTTLDoesNotEndTheFieldsThatAPutKeeps(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTripFields)
		p := h.storeTripPerson("ada", map[string]any{"street": "Main"})
		h.callSubject("PUT", p.deposited, "", `{"fields":{"city":"Kiel"},"ttl":"1s"}`, append(asNamed, "Cloakroom-Purpose", "display")...).want(t, 200, "")
		<-time.After(4 * time.Second)
		p.wantStored("the ttl")
	})
}

func TestAllFieldsLeavesOutSignInExceptInReportsAndErasures(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTripFields)
		p := h.storeTripPerson("ada", map[string]any{"city": "Kiel", "sign_in": "signed out: A"})
		read := h.callSubject("GET", p.deposited, "", "").want(t, 200, "")
		if strings.Contains(read.body, "sign_in") {
			t.Errorf("a read of all fields: got %s", read.body)
		}
		h.callSubject("GET", p.deposited, "", "", "If-None-Match", read.header.Get("Etag")).want(t, 304, "")
		h.callSubject("GET", p.deposited, "?fields=sign_in", "").want(t, 403, "denied")
		for _, route := range []string{"put", "batch", "source", "patch"} {
			refusal := p.write(route, map[string]any{"city": "Kiel", "sign_in": "signed out:"}).want(t, 403, "denied")
			if !strings.Contains(refusal.body, "leave that field out") {
				t.Errorf("%s: the refusal names no remedy: %s", route, refusal.body)
			}
		}
		p.write("patch", map[string]any{"sign_in": nil}).want(t, 403, "denied")
		p.write("put", map[string]any{"city": "Kiel", "sign_in": nil}).want(t, 200, "")
		p.wantStored("the writes")

		h.callSubject("DELETE", p.deposited, "/fields?fields=sign_in", "").want(t, 200, "")
		delete(p.values, "sign_in")
		p.wantStored("the erasure")
	})
}

func TestAllFieldsCoversAFieldThatOnlyResemblesTheGateways(t *testing.T) {
	for _, f := range []tripField{
		{"sign_in", []string{"display", "sign-in"}},
		{"sign_in", []string{"display"}},
		{"last_login", []string{"sign-in"}},
	} {
		t.Run(fmt.Sprint(f), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := mustStart(t, func(cfg *node.Config) {
					cfg.Schema = append(slices.Clip(cfg.Schema), directory.Field{Name: f.name, Type: fieldtype.Text, Purposes: f.purposes})
				})
				h.deposit(`{"fields":{"` + f.name + `":"stored"}}`)
			})
		})
	}
}
