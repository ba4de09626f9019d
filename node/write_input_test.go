package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom/node"
)

func TestNullMeansNoValue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		login := func(who, rest string) string {
			return fmt.Sprintf(`{"issuer":%q,"subject":%q,%s}`, issuer, who, rest)
		}
		const hidden = `"ttl":{"email":"30d"},"fields":{"email":null,"display_name":"Ada"}`
		for _, d := range []deposited{h.deposit("{" + hidden + "}"), h.post("", 201, login("new", hidden))} {
			if r := h.reportOn(d); len(r.Fields) != 1 {
				t.Errorf("got %+v, want only the name", r.About)
			}
		}
		h.callWithRetry("POST", "/v1/subjects/batch", `{"subjects":[{`+hidden+`},{`+nameAndEmail+`}]}`).want(t, 200, "")

		known := h.post("", 201, login("known", nameAndEmail))
		for _, rest := range []string{hidden, `"fields":{"email":null}`} {
			if h.post("", 200, login("known", rest)) != known {
				t.Error("a login with null changed the person")
			}
		}
		h.wantValues(h.post("", 201, login("known", `"domain":"shop","fields":{"email":null}`)), "Ada", "ada@example.org")
		h.callWithRetry("POST", bySource, login("nobody", `"fields":{"email":null}`)).want(t, 422, "schema")
		h.callWithRetry("PUT", bySource, login("known", `"fields":{"email":null}`)).want(t, 422, "schema")
		h.callSubject("PUT", known, "", "{"+hidden+"}").want(t, 200, "")
		if r := h.reportOn(known); len(r.Fields) != 1 {
			t.Errorf("a PUT kept %+v", r.About)
		}
	})
}

func TestLoginWithOnlyNullsExtendsNoExpiry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		h := mustStart(t, withTwoShops, func(cfg *node.Config) { cfg.Now, cfg.Shards = c.now, 1 })
		who := strings.TrimSuffix(sourceMember(issuer, "s"), "}")
		h.post("", 201, who+`,"fields":{"display_name":"Ada"},"ttl":"1d"}`)
		h.post("", 201, who+`,"fields":{"email":null},"domain":"shop"}`)
		c.advance(25 * time.Hour)
		await(t, "the person has expired", func() bool { return h.call("POST", bySource+"/lookup", who+"}").status == 404 })
	})
}

func TestAValidationErrorShowsTheExpectedFormatAndEchoesNoPersonalData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		for body, want := range map[string]string{
			`{"fields":{"nickname":"x"}}`:                  `"field":"nickname","reason":"is a field that the schema does not declare; it declares display_name, email,`,
			`{"fields":{"E-Mail":"x"}}`:                    `"field":"E-Mail"`,
			`{"fields":{"ada@example.org":"x"}}`:           `[{"reason":"names a field`,
			`{"fields":{"Lovelace":"x"}}`:                  `[{"reason":"names a field`,
			`{"fields":{"phone":""}}`:                      "+4930",
			`{"fields":{"phone":"030 123456"}}`:            "+4930",
			`{"fields":{"phone":"+49 (0)30 1234 5678-9"}}`: "+4930",
			`{"fields":{"display_name":"x"},"ttl":3600}`:   "30d",
			`{"fields":{"display_name":"x"},"ttl":"P30D"}`: "30d",
		} {
			if got := h.call("POST", "/v1/subjects", body).body; !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", body, got, want)
			}
		}
		got := h.call("POST", "/v1/resolve", `{"ids":["`+newID()+`"],"fields":["nickname"]}`, asShop...).want(t, 422, "schema").body
		if !strings.Contains(got, `"field":"nickname"`) || strings.Contains(got, "display_name") {
			t.Errorf("a caller without schema-read got %s", got)
		}
		if strings.Contains(h.node.AuditLines(), "nickname") {
			t.Error("the audit log has a name that the caller chose")
		}
	})
}
