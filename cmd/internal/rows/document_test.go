package rows

import (
	"io"
	"regexp"
	"strings"
	"testing"
)

const (
	adaList = `[{"no":1,"display_name":"Ada"}]`
	users   = `"users":` + adaList
	ada     = "1: 0=Ada"
	myAdmin = `[{"type":"header","version":"5.2.1"},{"type":"database","name":"shop"},{"type":"table","name":"clients","data":` + adaList + `}`
)

func TestAPartOfAnExportIsRefusedWithAFlagThatWorks(t *testing.T) {
	long := strings.Repeat(`{"id":1},`, MaxRecord/8)
	for _, test := range []struct{ name, file, want string }{
		{"Keycloak", `{` + users + `,"federatedUsers":[{"id":1}]}`, "--list users or --list federatedUsers"},
		{"long list", `{` + users + `,"oldUsers":[{"a":[1]},` + long + `{}]}`, "--list oldUsers"},
		{"any name", `{` + users + `,"Lovelace":[{"email":"a@x"}]}`, "--list NAME"},
		{"accounts", `{` + users + `,"accounts":[{"last_name":"Vale"}]}`, "--list accounts"},
		{"nested", `{"data":{` + users + `}}`, "--list data.users"},
		{"nested beside another", `{"errors":[{"no":2,"display_name":"E"}],"data":{` + users + `}}`, "--list data.users"},
		{"in a person", `{"no":2,"display_name":"Team","members":` + adaList + `}`, "--list members"},
		{"joined pages", `{` + users + `}` + "\n" + `{"users":[]}`, "--list users"},
		{"two tables", myAdmin + `,{"type":"table","name":"orders","data":[{"no":2}]}]`, "--list clients or --list orders"},
		{"Zendesk", `{` + users + `,"count":250}`, `line 1 counts 250 people in "count", but the list has 1, so the file is only one page`},
		{"with a point", `{` + users + `,"count":250.0}`, "250 people"},
		{"SCIM", `{"totalResults":250,"Resources":` + adaList + `}`, "250 people"},
		{"nested count", `{` + users + `,"meta":{"page":{},"total_count":"250"}}`, "250 people"},
		{"a total", `{` + users + `,"total":250}`, "250 people"},
		{"a page's count", `{` + users + `,"total":250,"count":1,"offset":0}`, "250 people"},
		{"Zitadel", `{"details":{"totalResult":"250"},"result":` + adaList + `}`, "250 people"},
		{"pages", `{` + users + `,"total_pages":2}`, "2 pages"},
		{"Entra", `{"@odata.nextLink":"Lovelace","value":` + adaList + `}`, "announces more"},
		{"Stripe", `{"data":` + adaList + `,"has_more":true}`, "announces more"},
		{"Cognito", `{"Users":` + adaList + `,"PaginationToken":"Lovelace"}`, "announces more"},
		{"HubSpot", `{"results":` + adaList + `,"paging":{"next":{"after":"1"}}}`, "announces more"},
	} {
		cfg := config()
		cfg.IgnoreUnknown = true
		got := content(t, test.file, cfg)
		flag := regexp.MustCompile(`--list ([\w.]+)`).FindStringSubmatch(got)
		if !strings.Contains(got, test.want) || strings.Contains(got, secret) || flag == nil {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
			continue
		}
		cfg.List = flag[1]
		if got := content(t, test.file, cfg); got != ada {
			t.Errorf("%s with %s: got %q", test.name, flag[0], got)
		}
	}
}

func TestAWholeExportIsReadWithoutAFlag(t *testing.T) {
	for _, file := range []string{
		`{` + users + `,"roles":[{"id":1,"claim":"email"}],"oldUsers":[],"smtp":{"email":"a@x"},"count":1}`,
		`{"total":1999,"currency":"EUR",` + users + `}`,
		`{"total":1999,` + users + `,"count":1}`,
		`{"groups":[{"email":"s@x","ids":[` + strings.Repeat("1234567,", MaxRecord/4) + `1]}],` + users + `}`,
		`{` + users + `,"accounts":[{"id":1,"plan":"pro"}]}`,
		`{` + users + `,"logins":{"count":250},"limit":250}`,
		`{` + users + `,"next":null,"nextPageToken":"","nextSyncToken":"a","total_pages":1}`,
		`{` + users + `,"meta":{"has_more":false},"links":{"next":"a"}}`,
		myAdmin + `]`,
	} {
		if got := content(t, file, config()); got != ada {
			t.Errorf("%.200s: got %q", file, got)
		}
	}
}

func TestNobodyIsReadFromAnotherListIfThatOfThePeopleIsEmpty(t *testing.T) {
	file, err := Open(strings.NewReader(`{"users":[],"groups":[{"display_name":"Sales"}]}`), config())
	if err != nil {
		t.Fatal(err)
	}
	if err := file.Preview(func(*Row) bool { t.Error("got a row"); return true }); err != nil {
		t.Error(err)
	}
}

func TestANamedListOfOnePageCausesAWarning(t *testing.T) {
	cfg := config()
	cfg.List = "data.users"
	const page = `{"data":{"total":2,"users":[{"display_name":"Ada"}]}}` + "\n"
	reading{"all pages", page + page, "1 : 0=Ada; 2 : 0=Ada", nil}.check(t, cfg)
	reading{"pages in a list", "[" + page + "," + page + "]", "1 : 0=Ada; 2 : 0=Ada", nil}.check(t, cfg)
	reading{"one page", page, "1 : 0=Ada", []string{"counts 2 people"}}.check(t, cfg)
}

func TestAPartOfAnExportFailsAtTheEndOfALongPipe(t *testing.T) {
	record := `{"email":"` + strings.Repeat("x", 99_999) + `"},`
	text := `{"users":[` + strings.Repeat(record, PipePreview/len(record)+2) + `{}],"has_more":true}`
	src, err := openAs(0, io.MultiReader(strings.NewReader(text)), config())
	if err != nil {
		t.Fatal(err)
	}
	if err := each(src, func(*Row) bool { return true }); err == nil || !strings.Contains(err.Error(), "only one page") {
		t.Errorf("got %v", err)
	}
}

func TestBrokenJSONIsRefusedWithItsCause(t *testing.T) {
	const broken = "line 1: the JSON is broken or cut off at byte 8 of the line: correct it there, or export it again"
	for _, test := range []struct{ name, file, want string }{
		{"one line", `{"avg":NaN,` + users + `}`, broken},
		{"a person on each line", `{"avg":NaN,"users":[` + "\n{\"no\":1}\n]}", broken},
		{"a first person on the first line", `{"avg":NaN,"users":[{"no":1},` + "\n{\"no\":2}\n]}", broken},
		{"a later line", "{\n\"avg\": NaN,\n" + users + "}", strings.Replace(broken, "line 1", "line 2", 1)},
		{"NDJSON", `{"no":2,` + users + `,"avg":NaN}` + "\n" + `{"no":1,"display_name":"Ada"}`, "line 1: " + reasonSyntax + "; " + ada},
		{"a long string", `{` + users + `,"logo":"` + strings.Repeat("x", 5*MaxRecord) + `"}`, "line 1: a string has more than 1 MiB: shorten or remove it"},
	} {
		if got := content(t, test.file, config()); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
