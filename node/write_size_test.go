package node_test

import (
	"fmt"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
	"cloakroom/node"
)

func TestNoWriteExceedsTheSubjectSizeLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const most = 60_000
		h := mustStart(t, func(cfg *node.Config) {
			cfg.Schema, cfg.Domains = nil, []string{"shop"}
			for _, name := range []string{"a", "b", "c"} {
				cfg.Schema = append(cfg.Schema, directory.Field{Name: name, Type: fieldtype.Text, Purposes: []string{"display"}, MaxBytes: most})
			}
			cfg.Principals = append(cfg.Principals, node.Principal{Name: "only-b", Token: []byte("token-b"), Grant: directory.Grant{
				Actions: []actions.Action{actions.Deposit}, Fields: []cloakroom.FieldNumber{cloakroom.FirstField + 1},
				AllDomains: true, AllIssuers: true, Form: directory.FormMasked}})
		})
		value := func(name string, n int) string { return fmt.Sprintf(`"fields":{%q:%q}`, name, strings.Repeat("x", n)) }
		login := `{"issuer":"` + issuer + `","subject":"s",`
		d := h.post("", 201, login+value("a", most)+"}")
		const rest = cloakroom.MaxSubjectBytes - most
		path, onlyB := "/v1/subjects/"+d.ID, []string{"Authorization", "Bearer token-b"}
		h.callWithRetry("POST", bySource, login+`"domain":"shop",`+value("b", rest+1)+"}").want(t, 422, "schema")
		for n, status := range map[int]int{rest: 200, rest + 1: 422} {
			problem := map[int]string{422: "schema"}[status]
			h.callWithRetry("PATCH", path, "{"+value("b", n)+"}").want(t, status, problem)
			h.callWithRetry("PUT", path, "{"+value("b", n)+"}", onlyB...).want(t, status, problem)
			h.callWithRetry("PUT", bySource, login+value("b", n)+"}", onlyB...).want(t, status, problem)
			h.callWithRetry("POST", "/v1/subjects/batch", `{"subjects":[{"id":"`+d.ID+`",`+value("b", n)+"}]}", onlyB...).want(t, status, problem)
		}
		h.callWithRetry("PATCH", path, `{"fields":{"a":null,`+value("c", most)[len(`"fields":{`):]+"}").want(t, 200, "")

		// An earlier release let subjects grow larger. They stay readable, and can shrink.
		if err := h.node.StoreUnchecked(t.Context(), d.ID, cloakroom.FirstField, strings.Repeat("x", most)); err != nil {
			t.Fatal(err)
		}
		if got := len(h.callWithRetry("GET", path, "").want(t, 200, "").body); got < 2*most {
			t.Errorf("the large subject has %d bytes", got)
		}
		h.callWithRetry("PATCH", path, "{"+value("b", rest+1)+"}").want(t, 422, "schema")
		h.callWithRetry("PATCH", path, "{"+value("b", rest)+"}").want(t, 200, "")
		h.callWithRetry("PATCH", path, "{"+value("a", most/2)+"}").want(t, 200, "")
	})
}
