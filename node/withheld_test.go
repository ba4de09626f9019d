package node_test

import (
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/node"
)

func TestAnAnswerNamesTheFieldsThatItWithholds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, func(cfg *node.Config) {
			cfg.Principals = append(cfg.Principals, node.Principal{Name: "narrow", Token: []byte("token-narrow"), Grant: directory.Grant{
				Actions: []directory.Action{directory.Resolve, directory.Read, directory.Search, directory.Events},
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
