package rows

import (
	"strings"
	"testing"
)

func TestADocumentThatIsReadInPartCausesAWarning(t *testing.T) {
	const (
		users = `"users":[{"display_name":"Ada"}]`
		ada   = "1 : 0=Ada"
	)
	larger := func(name string) []string {
		return []string{`warning: line 1 counts 250 people in "` + name + `", but the list has 1: if the file is one page`}
	}
	long := strings.Repeat(`{"id":1},`, MaxRecord/8)
	for _, r := range []reading{
		{"Keycloak", `{` + users + `,"federatedUsers":[{"id":1}]}`, ada, []string{"with --list federatedUsers"}},
		{"long list", `{"oldUsers":[` + long + `{}],` + users + `}`, ada, []string{"with --list oldUsers"}},
		{"any name", `{` + users + `,"Lovelace":[{"email":"a@x"}]}`, ada, []string{"with --list NAME"}},
		{"no people", `{` + users + `,"roles":[{"id":1}],"oldUsers":[],"smtp":{"email":"a@x"},"count":1}`, ada, nil},
		{"Zendesk", `{` + users + `,"count":250}`, ada, larger("count")},
		{"with a point", `{` + users + `,"count":250.0}`, ada, larger("count")},
		{"SCIM", `{"totalResults":250,"Resources":[{"display_name":"Ada"}]}`, ada, larger("totalResults")},
		{"nested count", `{` + users + `,"meta":{"page":{},"total_count":"250"}}`, ada, larger("meta")},
		{"a total", `{` + users + `,"total":250}`, ada, larger("total")},
		{"a page's count", `{` + users + `,"total":250,"count":1,"offset":0}`, ada, larger("total")},
		{"money", `{"total":1999,"currency":"EUR",` + users + `}`, ada, nil},
		{"a matching count", `{"total":1999,` + users + `,"count":1}`, ada, nil},
		{"groups", `{` + users + `,"groups":[{"name":"Sales","email":"s@x"}]}`, ada, nil},
		{"plans", `{` + users + `,"accounts":[{"id":1,"plan":"pro"}]}`, ada, nil},
		{"accounts", `{` + users + `,"accounts":[{"last_name":"Vale"}]}`, ada, []string{"with --list accounts"}},
		{"staff", `{` + users + `,"staff":[{"email":"a@x"}]}`, ada, []string{"with --list staff"}},
		{"other count", `{` + users + `,"logins":{"count":250},"limit":250}`, ada, nil},
	} {
		r.check(t, config())
	}
	cfg := config()
	cfg.List = "data.users"
	const page = `{"data":{"total":2,` + users + "}}\n"
	reading{"all pages", page + page, ada + "; 2 : 0=Ada", nil}.check(t, cfg)
	reading{"one page", page, ada, []string{"counts 2 people"}}.check(t, cfg)
	reading{"path", `{"data":{"members":[{}],` + users + `}}`, ada, []string{"--list data.members"}}.check(t, cfg)
}
