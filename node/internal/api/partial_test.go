package api

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// withPartial adds "partial":true as the last member of a resolve.
func withPartial(body string) string { return strings.TrimSuffix(body, "}") + `,"partial":true}` }

func pageOf(entries ...string) string {
	return `{"ids":[` + strings.Join(entries, ",") + `],"fields":["name"]}`
}

const quotedID = `"` + testID + `"`

func TestPartialResolveSkipsMalformedIDs(t *testing.T) {
	doc, f := loadAPI(t), startServer(t, &fakeService{values: map[string]string{"name": "Ada"}})
	for entry, reason := range map[string]string{
		`"` + marker + `"`: "malformed-id", `""`: "malformed-id", `"{` + testID + `}"`: "malformed-id", `"\n` + marker + `"`: "malformed-id",
		`"00000000-0000-0000-0000-000000000000"`: "malformed-id", `"0b5d8a3e-8c3f-7a1e-9d7a-0f6f3c1b2a4d"`: "not-random-id",
		`null`: "malformed", `-4.5`: "malformed", `true`: "malformed", oneID: "malformed", `{"` + marker + `":1}`: "malformed",
	} {
		page := pageOf(quotedID, quotedID, entry)
		want := `{"subjects":{` + quotedID + `:{"name":"Ada"}},"missing":[],"invalid":[{"position":2,"reason":"` + reason + `"}]}`
		for _, body := range []string{withPartial(page), `{"partial":true,` + page[1:]} {
			a := f.do("POST", "/v1/resolve", body)
			if a.body != want {
				t.Errorf("%s: got %s", body, a.body)
			}
			doc.CheckAnswer(t, exchangeOf("POST", "/v1/resolve", body, nil, a))
		}
		// Without partial the entry is the first fault, whatever follows it.
		for _, body := range []string{page, `{"partial":false,` + page[1:], page + "x"} {
			if a := f.do("POST", "/v1/resolve", body); !strings.Contains(a.body, `"/problems/`+reason+`"`) {
				t.Errorf("%s: got %s", body, a.body)
			}
		}
	}
	if a := f.do("POST", "/v1/resolve", withPartial(pageOf())); a.body != `{"subjects":{},"missing":[],"invalid":[]}` {
		t.Errorf("an empty page: %s", a.body)
	}
	for _, body := range []string{`{"partial":1,` + okIDs[1:], `{"partial":true,"fields":["name"]}`, withPartial(pageOf("nil"))} {
		checkProblem(t, f.do("POST", "/v1/resolve", body), 400, "malformed")
	}
}

func TestAPartialResolveReturnsIDsInTheLetterCaseOfTheRequest(t *testing.T) {
	upper, mixed := strings.ToUpper(quotedID), strings.Replace(quotedID, "b", "B", 1)
	page := pageOf(upper, quotedID, strings.Replace(mixed, "B", `\u0042`, 1), upper)
	list := quotedID + "," + mixed + "," + upper
	long := strings.Repeat("v", 9000) // the copies outgrow the first buffer
	value := `:{"name":"` + long + `"}`
	for want, service := range map[string]*fakeService{
		`{"subjects":{` + quotedID + value + "," + mixed + value + "," + upper + value + `},"missing":[]`: {values: map[string]string{"name": long}},
		`{"subjects":{},"missing":[` + list + `]`:                                                         {missing: true},
		`{"subjects":{},"missing":[],"unavailable":[` + list + `]`:                                        {lost: true},
	} {
		f := startServer(t, service)
		if a := f.do("POST", "/v1/resolve", withPartial(page)); a.body != want+`,"invalid":[]}` || len(service.query.IDs) != 1 {
			t.Errorf("got %s", strings.ReplaceAll(a.body, long, "…"))
		}
		if a := f.do("POST", "/v1/resolve", page); strings.Contains(a.body, upper) || strings.Contains(a.body, "invalid") {
			t.Errorf("without partial: %.200s", a.body)
		}
	}
	f := startServer(t, new(fakeService))
	const letters = `"aaaaaaaa-aaaa-4aaa-aaaa-aaaaaaaaaaaa"`
	for i := range letters {
		id := letters[:i] + strings.ToUpper(letters[i:i+1]) + letters[i+1:]
		if a := f.do("POST", "/v1/resolve", withPartial(pageOf("0", quotedID, id))); !strings.Contains(a.body, quotedID+":{},"+id+":{}}") {
			t.Errorf("%s: got %s", id, a.body)
		}
	}
}

func TestOnlyDistinctIDsCountTowardsTheLimit(t *testing.T) {
	f := startServer(t, new(fakeService))
	var entries []string
	for _, id := range randomIDs(1000) {
		text := `"` + id.String() + `"`
		entries = append(entries, text, "null", text, text)
	}
	var got struct {
		Subjects map[string]any
		Invalid  []any
	}
	a := f.do("POST", "/v1/resolve", withPartial(pageOf(entries...)))
	if err := json.Unmarshal([]byte(a.body), &got); err != nil || len(got.Subjects) != 1000 || len(got.Invalid) != 1000 {
		t.Errorf("got %d, %d subjects, %d invalid, %v", a.status, len(got.Subjects), len(got.Invalid), err)
	}
	for _, body := range []string{withPartial(manyIDs(1001)), pageOf(slices.Repeat([]string{quotedID}, 1001)...),
		withPartial(pageOf(slices.Repeat([]string{"0"}, MaxResolveEntries+1)...))} {
		checkProblem(t, f.do("POST", "/v1/resolve", body), 413, "too-large")
	}
}

func TestAPartialResolveAllocatesNothing(t *testing.T) {
	body := []byte(withPartial(pageOf(quotedID, "null", `"guest"`, strings.ToUpper(quotedID))))
	d, r := testDecoder(), new(ResolveReply)
	room := make([]byte, 0, 4<<10)
	if n := testing.AllocsPerRun(100, func() {
		var q Query
		var purpose []byte
		if err := d.resolve(body, &q, &purpose); err != nil {
			t.Fatal(err)
		}
		r.buf, r.partial = room, d.partial
		r.Begin(q.IDs[0])
		r.End()
		r.finish()
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
