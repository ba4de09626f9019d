package client

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
)

func TestNamesAgreesWithResolveText(t *testing.T) {
	const rest = "f1de-8c3f-4a1e-9d7a-0f6f3c1b2a4d"
	const ada, nameless, empty, number, missing = "a001" + rest, "a002" + rest, "a003" + rest, "a004" + rest, "a005" + rest
	withCache(t, CacheConfig{}, func(c *cached) {
		people := map[string]string{ada: `{"name":"Ada"}`, nameless: `{}`, empty: `{"name":""}`, number: `{"name":7}`}
		c.server.resolve = func(ids []string) string {
			var values, absent []string
			for _, id := range ids {
				value, ok := people[id]
				if !ok {
					value, absent = "null", append(absent, `"`+id+`"`)
				}
				values = append(values, value)
			}
			return fmt.Sprintf(`{"subjects":{},"values":[%s],"missing":[%s],"invalid":[]}`, strings.Join(values, ","), strings.Join(absent, ","))
		}
		check := func(what, name string) {
			ids := []string{nameless, ada, "", strings.ToUpper(ada), empty, missing, "4711", number, ada}
			want := []string{"P a002", name, "P", name, "P a003", "P a005", "P", "7", name}
			for n := range len(ids) + 1 {
				names, err := c.client.Names(c.t.Context(), ids[:n], "name", "P", Query{})
				page, pageErr := c.client.ResolveText(c.t.Context(), ids[:n], nameQuery)
				same := slices.EqualFunc(ids[:n], names, func(id, name string) bool { return page.Name(id, "name", "P") == name })
				if err != nil || pageErr != nil || !same || !slices.Equal(names, want[:n]) || page.Unavailable != nil {
					c.t.Errorf("%s: got %q, %v, and %v, %v; want %q", what, names, err, page, pageErr, want[:n])
				}
			}
		}
		check("first", "Ada")
		for _, event := range []string{"erased", "changed"} { // a restricted person is missing too
			delete(people, ada)
			check("cached", "Ada")
			c.say(fmt.Sprintf("event: changes\ndata: {%q:[%q]}\n\n", event, ada))
			check(event, "P a001")
			c.pass(7 * time.Second)
			people[ada] = `{"name":"Ada"}`
			check("back", "Ada")
		}
		if names, err := c.client.Names(WithActor(c.t.Context(), ""), []string{ada}, "name", "P", Query{}); err == nil || names[0] != "P a001" {
			c.t.Errorf("a failed call: got %q, %v", names, err)
		}
		delete(people, ada)
		c.silent(defaultSilence)
		check("without a stream", "P a001")
	})
}

// The client parses an answer in place, and reuses its memory.
func TestAnAnswerLeavesNothingInOtherPages(t *testing.T) {
	ids := []string{"a001f1de-8c3f-4a1e-9d7a-0f6f3c1b2a4d", "a002f1de-8c3f-4a1e-9d7a-0f6f3c1b2a4d"}
	withCache(t, CacheConfig{}, func(c *cached) {
		read := func(values string) []string {
			c.server.resolve = func([]string) string { return `{"subjects":{},"values":[` + values + `],"missing":[],"invalid":[]}` }
			names, _ := c.client.Names(c.t.Context(), ids, "name", "P", Query{Level: cloakroom.Linearizable})
			return names
		}
		got := slices.Concat(
			read(`{"name":"Ada"},{"name":"Bo"}`),
			read(`{"name":[1]},{"name":"Cy"}`),
			read(`{"name":"Di"},{"name":"Ed"},{}`),
		)
		if want := []string{"Ada", "Bo", "[1]", "Cy", "P a001", "P a002"}; !slices.Equal(got, want) {
			c.t.Errorf("got %q, want %q", got, want)
		}
	})
}
