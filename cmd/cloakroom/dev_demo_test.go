package main

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/test/upuser"
)

// visitor does what the demo's page does. The tests of `make clients` use a real browser.
type visitor struct {
	*browserDev
	shop, code string
}

func visitDemo(t *testing.T, args ...string) visitor {
	d := startBrowserDev(t, args...)
	shop, code, _ := strings.Cut(d.printed["demo"][0], "/demo#code=")
	return visitor{d, shop, code}
}

func (v visitor) post(path, form string, want int, header ...string) string {
	v.t.Helper()
	header = append([]string{"Origin", v.shop, "Content-Type", "application/x-www-form-urlencoded"}, header...)
	status, text := v.send("POST", v.shop+path, form, header...)
	if status != want {
		v.t.Fatalf("%s with %q: got %d, want %d: %s", path, header, status, want, text)
	}
	return text
}

func (v visitor) callNode(method, path, grant string, body any) string {
	v.t.Helper()
	text, err := json.Marshal(body)
	must(v.t, err)
	status, answer := v.send(method, v.printed["browser"][0]+path, string(text),
		"Origin", v.shop, "Authorization", "Bearer "+grant, "Content-Type", "application/json")
	if status/100 != 2 {
		v.t.Fatalf("%s: got %d: %s", path, status, answer)
	}
	return answer
}

func (v visitor) beginSignUp() (grant, id string) {
	v.t.Helper()
	var minted struct{ Grant, ID string }
	must(v.t, json.Unmarshal([]byte(v.post("/demo/sign-up/grant", "code="+v.code, 200)), &minted))
	return minted.Grant, minted.ID
}

func (v visitor) signUp(fields map[string]string) string {
	v.t.Helper()
	grant, id := v.beginSignUp()
	v.callNode("PATCH", "/v1/subjects/"+id, grant, map[string]any{"fields": fields})
	v.post("/demo/sign-up", "code="+v.code+"&pseudonym="+id, 200)
	if status, _ := v.send("PATCH", v.printed["browser"][0]+"/v1/subjects/"+id, `{"fields":{"display_name":"Mallory"}}`,
		"Origin", v.shop, "Authorization", "Bearer "+grant, "Content-Type", "application/json"); status != 409 {
		v.t.Errorf("a write after the claim got %d", status)
	}
	return id
}

// customers returns the pseudonyms that the page lists for the shop's database, from top to bottom.
func customers(html string) (ids []string) {
	for _, m := range regexp.MustCompile(`class="pseudonym">([^<]+)`).FindAllStringSubmatch(html, -1) {
		ids = append(ids, m[1])
	}
	return ids
}

func TestDemoSignsUpSortsSearchesAndErasesOnOneEmptyNode(t *testing.T) {
	t.Parallel()
	v := visitDemo(t)
	page := v.wantGet(v.shop+"/demo", 200)
	wantParts(t, page, "There are no orders yet")
	wantParts(t, page, "needs three nodes")
	wantParts(t, v.post("/demo/nodes", "kill=1&code="+v.code, 409), "one node tolerates no loss")

	var ids []string
	for _, name := range []string{"Émile Berg", "Zoë Berger", "Anna Roth"} {
		ids = append(ids, v.signUp(map[string]string{"display_name": name}))
	}
	emile, zoe, anna := ids[0], ids[1], ids[2]
	wantRows := func(form string, want ...string) {
		t.Helper()
		if got := customers(v.post("/demo/orders", form, 200)); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", form, got, want)
		}
	}
	wantRows("", anna, zoe, emile)
	wantRows("order=ascending", anna, emile, zoe)
	wantRows("order=descending&search=+BERG", zoe, emile)
	wantRows("search=nobody")

	wantParts(t, v.post("/demo/erase", "code="+v.code+"&customer="+emile, 200), "no longer served")
	wantRows("order=ascending", anna, zoe, emile)
	wantRows("search=berg", zoe)
	wantParts(t, v.post("/demo/orders", "", 200), "Erased customer")

	v.run("kill", "1", "--force")
	page = v.wantGet(v.shop+"/demo", 200)
	wantParts(t, page, "A call to Cloakroom failed")
	wantParts(t, page, anna)
}

func TestDemoRefusesUnauthorizedRequests(t *testing.T) {
	t.Parallel()
	v := visitDemo(t, "--people=2")
	page := v.wantGet(v.shop+"/demo", 200)
	if strings.Contains(page, v.code) {
		t.Error("the page gives the code away")
	}
	first := customers(page)[0]
	grant, stored := v.beginSignUp()
	v.callNode("PATCH", "/v1/subjects/"+stored, grant, map[string]any{"fields": map[string]string{"display_name": "Anna"}})
	form := "kill=1&customer=" + first + "&pseudonym=" + stored
	for _, path := range []string{"/demo/erase", "/demo/nodes", "/demo/sign-up", "/demo/sign-up/grant"} {
		v.post(path, form, 403)
		v.post(path, form+"&code="+v.code[1:], 403)
		v.post(path+"?code="+v.code, form, 403)
		for _, origin := range []string{"", "null", "http://shop.example", "http://127.0.0.1:1"} {
			v.post(path, form+"&code="+v.code, 403, "Origin", origin)
		}
	}
	for _, host := range []string{"shop.example", "127.0.0.1.shop.example:80", "localhost.shop.example"} {
		v.post("/demo/grant", "", 403, "Host", host, "Origin", "http://"+host)
		if status, _ := v.send("GET", v.shop+"/demo", "", "Host", host); status != 403 {
			t.Errorf("%s: got %d", host, status)
		}
	}

	_, unwritten := v.beginSignUp()
	for _, id := range []string{"", "nonsense", first, unwritten} {
		v.post("/demo/sign-up", "code="+v.code+"&pseudonym="+id, 400)
	}
	v.post("/demo/erase", "code="+v.code+"&customer="+stored, 404)
	v.post("/demo/nodes", "code="+v.code+"&kill=2", 400)
	v.post("/demo/orders", "search="+strings.Repeat("a", 5000), 400)
	if after := v.wantGet(v.shop+"/demo", 200); !slices.Equal(customers(after), customers(page)) || strings.Contains(after, "Erased") {
		t.Errorf("a refused request changed the shop: %s", after)
	}
}

func TestDemoNeedsOnlyTheDisplayNameFieldInTheSchema(t *testing.T) {
	t.Parallel()
	start := func(field string) visitor {
		return visitDemo(t, "--schema", upuser.WriteText(t, t.TempDir(), "schema.json",
			`{"fields":[{"name":"`+field+`","type":"text","purposes":["display"],"max_retention":"24h"}]}`))
	}
	v := start("nickname")
	wantParts(t, v.wantGet(v.shop+"/demo", 200), "The schema has no text field display_name")

	v = start("display_name")
	id := v.signUp(map[string]string{"display_name": "Anna Roth"})
	if page := v.post("/demo/orders", "search=roth", 200); !slices.Equal(customers(page), []string{id}) || strings.Contains(page, "email") {
		t.Errorf("got %s", page)
	}
}
