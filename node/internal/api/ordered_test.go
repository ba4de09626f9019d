package api

import (
	"slices"
	"strings"
	"testing"

	"cloakroom"
)

const otherQuotedID = `"63b6f1c2-8a4d-4e6f-9b2a-7c8d9e0f1a2b"`

func TestPreferOrderedListsValuesByPosition(t *testing.T) {
	doc, upper := loadAPI(t), strings.ToUpper(otherQuotedID)
	body, both := withPartial(pageOf(quotedID, upper)), quotedID+","+upper
	long := `{"name":"` + strings.Repeat("v", 9000) + `"}` // outgrows the first buffer
	for want, service := range map[string]*fakeService{
		`[` + long + `,` + long + `],"missing":[]`:              {values: map[string]string{"name": strings.Repeat("v", 9000)}},
		`[{},{}],"missing":[]`:                                  {},
		`[null,null],"missing":[` + both + `]`:                  {missing: true},
		`[null,null],"missing":[],"unavailable":[` + both + `]`: {lost: true},
	} {
		f := startServer(t, service)
		for _, header := range []string{"Prefer: ordered", "prefer: wait=1, Ordered"} {
			a := f.do("POST", "/v1/resolve", body, header)
			if a.body != `{"subjects":{},"values":`+want+`,"invalid":[]}` {
				t.Errorf("got %.200s, want %.200s", a.body, want)
			}
			doc.CheckAnswer(t, exchangeOf("POST", "/v1/resolve", body, nil, a))
		}
		// Positions would be ambiguous for these.
		for _, body := range []string{pageOf(quotedID, quotedID), withPartial(pageOf("null", quotedID)), withPartial(pageOf())} {
			if a, plain := f.do("POST", "/v1/resolve", body, "Prefer: ordered"), f.do("POST", "/v1/resolve", body); a.body != plain.body {
				t.Errorf("%s: got %.200s", body, a.body)
			}
		}
	}
}

func TestReorderedIDsAreAnsweredByID(t *testing.T) {
	for name, budget := range map[string]func(*Query, *ResolveReply){
		"reordered": func(q *Query, _ *ResolveReply) { slices.Reverse(q.IDs) },
		"withheld":  func(q *Query, r *ResolveReply) { r.OverBudget(q.IDs[1:], 0) },
	} {
		q, r := &Query{IDs: []cloakroom.Pseudonym{{1}, {2}}, Asked: 2}, new(ResolveReply)
		r.buf = make([]byte, 0, 1<<10)
		r.order.remember(q)
		budget(q, r)
		r.Begin(q.IDs[0])
		if want := `"` + q.IDs[0].String() + `":{`; string(r.buf) != want {
			t.Errorf("%s: got %s, want %s", name, r.buf, want)
		}
	}
}
