package node_test

import (
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
)

func TestAnAnswerNamesTheFieldsThatItWithholds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, func(cfg *node.Config) {
			cfg.Principals = append(cfg.Principals, node.Principal{Name: "narrow", Token: []byte("token-narrow"), Grant: directory.Grant{
				Actions: []actions.Action{actions.Resolve, actions.Read, actions.Search, actions.Events},
				Domains: node.DomainNumbers(0), Fields: []cloakroom.FieldNumber{cloakroom.FirstField}, Form: directory.FormPlain}})
		})
		full, bare, erased := h.deposit(ada), h.deposit(withName("Grace")), h.deposit(withName("Joan"))
		h.callSubject("DELETE", erased, "", "").want(t, 200, "")
		want := func(what string, got []string, names ...string) {
			t.Helper()
			if !slices.Equal(got, names) {
				t.Errorf("%s: got %q, want %q", what, got, names)
			}
		}
		token := must[client.Token](t)(client.NewToken([]byte("token-narrow")))
		c := must[*client.Client](t)(client.New(client.Config{Addr: h.url, Token: token, Transport: h.client.Transport, Cache: &client.CacheConfig{}}))
		defer c.Close()
		q, ctx := client.Query{Fields: []string{"phone", "display_name", "email"}}, t.Context()
		for _, d := range []deposited{full, bare, erased} { // the list tells nothing about the person
			want("resolve", must[*client.Page](t)(c.ResolveText(ctx, []string{d.ID}, q)).Withheld, "phone", "email")
		}
		id := must[cloakroom.Pseudonym](t)(cloakroom.ParsePseudonym([]byte(full.ID)))
		want("get", must[client.Found](t)(c.Get(ctx, id, q)).Withheld, "phone", "email")
		want("get without names", must[client.Found](t)(c.Get(ctx, id, client.Query{})).Withheld)
		want("search", must[*client.Hits](t)(c.Search(ctx, client.Search{Field: "display_name", Equals: "nobody", Fields: q.Fields})).Withheld, "phone", "email")
		awaitSlowly(t, "the cache answers", func() bool {
			want("cache", must[*client.Resolved](t)(c.Resolve(ctx, []cloakroom.Pseudonym{id}, q)).Withheld, "phone", "email")
			return c.CacheStats().Hits > 0
		})
		path := "/v1/subjects/" + bare.ID + "?fields=display_name,email"
		want("an empty field", h.call("GET", path, "").want(t, 200, "").header["Cloakroom-Withheld"])
		want("a purpose", h.call("GET", path, "", "Cloakroom-Purpose", "display").want(t, 200, "").header["Cloakroom-Withheld"], "email")

		// A cache must not go on showing what an earlier, wider read has returned.
		tag := `"` + full.Version + `"`
		for _, query := range []string{"", "?fields=display_name,email"} {
			path := "/v1/subjects/" + full.ID + query
			h.call("GET", path, "", "If-None-Match", tag).want(t, 304, "")
			h.call("GET", path, "", "If-None-Match", tag, "Cloakroom-Purpose", "display").want(t, 200, "")
			h.call("GET", path, "", "If-None-Match", tag, "Authorization", "Bearer token-narrow").want(t, 200, "")
		}
	})
}

func withMaskedReader(cfg *node.Config) {
	cfg.Principals = append(cfg.Principals, node.Principal{Name: "masked", Token: []byte("token-masked"), Grant: directory.Grant{
		Actions: []actions.Action{actions.Read},
		Domains: node.DomainNumbers(0), Fields: []cloakroom.FieldNumber{cloakroom.FirstField}, Form: directory.FormMasked}})
}

func TestTheETagOfARedactedAnswerIsTheVersionAndTheTagOf0100StillWorks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withMaskedReader)
		for _, test := range []struct {
			query   string
			headers []string
		}{
			{"", []string{"Authorization", "Bearer token-masked"}},
			{"?fields=display_name", []string{"Authorization", "Bearer token-masked"}},
			{"?fields=display_name,email", []string{"Cloakroom-Purpose", "display"}},
		} {
			person := h.deposit(ada)
			subject := "/v1/subjects/" + person.ID
			path := subject + test.query
			full := h.call("GET", path, "").want(t, 200, "").header.Get("Etag")
			narrow := h.call("GET", path, "", test.headers...).want(t, 200, "").header.Get("Etag")
			if want := `"` + person.Version + `"`; full != want || narrow != want {
				t.Errorf("got the ETags %s and %s, want %s", full, narrow, want)
			}
			compressed := "W/" + strings.TrimSuffix(full, `"`) + `-gzip"`

			h.call("GET", path, "", "If-None-Match", full).want(t, 304, "")
			h.call("GET", path, "", "If-None-Match", compressed).want(t, 304, "")
			h.call("GET", path, "", "If-None-Match", `"other", `+full).want(t, 304, "")
			h.call("GET", path, "", append(test.headers, "If-None-Match", full)...).want(t, 200, "")

			changed := h.call("PATCH", subject, withName("Grace"), "If-Match", compressed).want(t, 200, "").header.Get("Etag")
			if len(changed) != len(full) {
				t.Errorf("a write has the ETag %s, want a bare version", changed)
			}
			h.call("PATCH", subject, withName("Joan"), "If-Match", full).want(t, 412, "version")
			current := h.call("GET", path, "", test.headers...).header.Get("Etag")
			h.call("DELETE", subject, "", "If-Match", current).want(t, 200, "")
		}
	})
}
