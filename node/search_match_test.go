package node_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// withNamesAndPhones makes national_id a second name.
func withNamesAndPhones(cfg *node.Config) {
	cfg.Schema[0].Search, cfg.Schema[2].Search, cfg.Schema[4].Search = directory.Partial, directory.Partial, directory.Partial
	cfg.Schema[2].Region, cfg.Schema[1].Unique, cfg.Schema[1].Compare = "DE", true, directory.Canonical
}

func inBothNames(words string) string {
	return `"field":["display_name","national_id"],"contains":` + quoted(words)
}

func withPhone(number string) string { return `{"fields":{"phone":` + quoted(number) + `}}` }

// Five nodes have three replicas of a shard, so some searches go to other nodes. The second round uses the index.
func TestStaffFindNamesAndNumbersAtEveryNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 5, withShards(4), withNamesAndPhones)
		person := func(first, last, more string) deposited {
			return deposited{ID: nodes[0].depositAll([]string{`{"fields":{"display_name":"` + first + `","national_id":"` + last + `"` + more + `}}`})[0]}
		}
		maeve := person("Maeve Anne", "O'Brien", `,"phone":"030 12345678","email":"maeve@bücher.example"`)
		edda, chihiro := person("Edda", "van der Plas", `,"phone":"+494030123456"`), person("千尋", "森川", "")
		person("Edda", "Voss", "")
		onlyFirst := deposited{ID: nodes[0].depositAll([]string{withName("Maeve O Brien")})[0]}
		queries := map[string][]deposited{
			contains("OBrien"): {onlyFirst}, contains("maeve-anne"): {maeve}, contains("尋"): {chihiro}, contains("王"): nil,
			inBothNames("OBrien, Maeve"): {maeve, onlyFirst}, inBothNames("edda vanderplas"): {edda}, inBothNames("edda brien"): nil,
			`"field":["phone","display_name","national_id"],"contains":"森川千尋"`: {chihiro}, inBothNames("千尋千尋"): nil, inBothNames("plas.edda"): {edda},
			inBothNames("森川千尋"): {chihiro}, inBothNames("千尋森川"): {chihiro}, inBothNames("森"): {chihiro}, inBothNames("川森"): nil,
			inBothNames("a e d d a v a n d e r p l a s") + `,"limit":1`: {edda},
			`"field":"phone","contains":"030 12345678"`:                 {maeve}, `"field":"phone","contains":"(040) 30"`: {edda},
			`"field":"phone","contains":"0049 (0)30"`: {maeve}, `"field":"phone","contains":"1234"`: {maeve, edda},
			`"field":"phone","equals":"(030) 1234-5678"`: {maeve}, `"field":"phone","equals":"0049 40 30123456"`: {edda},
			`"field":["display_name","phone"],"contains":"040 301"`: {edda}, `"field":["display_name","phone"],"contains":"anne"`: {maeve},
			hasEmail("Maeve@xn--bcher-kva.example"): {maeve},
		}
		for _, h := range nodes {
			for members, want := range queries {
				h.wantFound(members, want, linearizable...)
			}
		}
		// A new comparison rebuilds every index.
		nodes[0].changeField("email", map[string]any{"compare": "none"}).want(t, 200, "")
		queries[hasEmail("Maeve@xn--bcher-kva.example")] = nil
		for _, h := range nodes {
			h.wantFound(hasEmail("maeve@bücher.example"), only(maeve), linearizable...)
			for members, want := range queries {
				h.wantFound(members, want, linearizable...)
			}
		}
	})
}

func TestEverySearchedFieldIsAuthorizedAndAudited(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withNamesAndPhones)
		d := h.deposit(`{"fields":{"display_name":"Edda","national_id":"Voss","phone":"+493012345678"}}`)
		h.deposit(`{"fields":{"display_name":"Edda","national_id":"Vossberg"}}`)
		h.searchAll(inBothNames("edda"))
		if got := h.search(inBothNames("voss, edda") + `,"fields":["phone"]`); fmt.Sprint(got.Subjects[d.ID]) != "map[phone:+493012345678]" {
			t.Errorf("the values of the hit: %v", got.Subjects)
		}
		await(t, "the audit entry names every field", func() bool { return strings.Contains(h.node.AuditLines(), `["display_name","phone","national_id"]`) })
		h.call("POST", "/v1/search", "{"+inBothNames("edda")+`,"purpose":"display"}`).want(t, 403, "purpose")
		cursor := h.search(inBothNames("edda") + `,"limit":1`).Cursor
		h.call("POST", "/v1/search", "{"+contains("edda")+`,"cursor":"`+cursor+`"}`).want(t, 400, "malformed")

		h.call("PATCH", "/v1/subjects/"+d.ID, `{"fields":{"national_id":null}}`).want(t, 200, "")
		if got := h.searchAll(inBothNames("voss edda")); len(got) != 1 || got[0] == d.ID {
			t.Errorf("after the removal of one field: %v", got)
		}
	})
}

func TestNationalPhoneNumbersAreNormalizedByTheFieldsRegion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withNamesAndPhones)
		h.changeField("phone", map[string]any{"unique": true}).want(t, 200, "")
		ids := h.depositAll([]string{withPhone("03012345678"), withPhone("+49 (0)40 123456"), withPhone("0033 1 42 68 53 00"), withPhone("+999123456")})
		got := h.call("POST", "/v1/resolve", `{"ids":`+quoted(ids)+`,"fields":["phone"]}`).want(t, 200, "").body
		for _, want := range []string{"+493012345678", "+4940123456", "+33142685300", "+999123456"} {
			if !strings.Contains(got, quoted(want)) {
				t.Errorf("%s is not in %s", want, got)
			}
		}
		h.call("POST", "/v1/subjects", withPhone("(030) 1234-5678")).want(t, 409, "value-taken")
		for _, bad := range []string{"7654321", "030 765432 x1", "0800 FLOWERS", strings.Repeat("0", 999)} {
			if a := h.call("POST", "/v1/subjects", withPhone(bad)).want(t, 422, "schema"); !strings.Contains(a.body, "not a valid phone number") || strings.Contains(a.body, bad) {
				t.Errorf("%s: %s", bad, a.body)
			}
		}
		arrange := func(field, words string) response {
			return h.call("POST", "/v1/arrange", `{"ids":`+quoted(ids)+`,"field":"`+field+`","contains":"`+words+`"}`)
		}
		if a := arrange("phone", "040 12").want(t, 200, ""); !strings.Contains(a.body, `"ids":["`+ids[1]+`"]`) {
			t.Errorf("arrange: %s", a.body)
		}
		arrange("display_name", "-").want(t, 200, "")
		h.call("POST", "/v1/search", `{"field":"phone","contains":"Tel. 030 1234"}`).want(t, 422, "schema")
		h.call("POST", "/v1/search", `{"field":"phone","equals":"030"}`).want(t, 422, "schema")

		for _, region := range []string{"XX", "de", "Germany"} {
			h.changeField("phone", map[string]any{"region": region}).want(t, 422, "schema")
		}
		h.changeField("email", map[string]any{"region": "DE"}).want(t, 422, "schema")
		h.changeField("phone", map[string]any{"region": nil}).want(t, 200, "")
		h.call("POST", "/v1/subjects", withPhone("030 7654321")).want(t, 422, "schema")
		for _, how := range []string{"contains", "equals"} {
			if a := h.call("POST", "/v1/search", `{"field":"phone","`+how+`":"030 87654321"}`).want(t, 422, "schema"); !strings.Contains(a.body, "has no region") {
				t.Errorf("%s: %s", how, a.body)
			}
			h.wantFound(`"field":"phone","`+how+`":"0049 30 12345678"`, only(deposited{ID: ids[0]}))
		}
	})
}

// Release 0.3.0 took every query literally. Queries that it answered correctly still get that answer.
func TestUnclearQueriesAreRefusedOnlyIfTheyFindNobody(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withNamesAndPhones, func(cfg *node.Config) { cfg.Schema[2].Region = "" })
		d := h.deposit(`{"fields":{"display_name":"--","phone":"+4930901234"}}`)
		h.deposit(withName("Anne-Marie"))
		for members, want := range map[string][]deposited{
			contains("--"): {d}, `"field":"phone","contains":"01234"`: {d}, `"field":"phone","contains":"030 9012"`: {d},
			`"field":"phone","contains":"0999"`: nil, `"field":"phone","contains":"ada84@example.org"`: nil,
		} {
			h.wantFound(members, want)
		}
		h.setFlags(d, `{"restrictions":{"*":true}}`)
		h.call("POST", "/v1/search", "{"+contains("--")+"}").want(t, 400, "malformed")
		h.call("POST", "/v1/search", `{"field":"phone","contains":"01234"}`).want(t, 422, "schema")
	})
}

func TestASignUpTakesAProvisionalPersonsUniqueValueInAnotherSpelling(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, func(cfg *node.Config) { cfg.Schema[2].Unique, cfg.Schema[2].Region = true, "DE" })
		first, twin := h.deposit(signUp("kai@bücher.example")), h.deposit(signUp("kai@BÜCHER.example"))
		h.changeField("email", canonical).want(t, 422, "schema") // provisional people count as duplicates
		h.call("DELETE", "/v1/subjects/"+twin.ID, "").want(t, 200, "")
		h.changeField("email", canonical).want(t, 200, "")
		var second deposited
		h.callWithRetry("POST", "/v1/subjects", signUp("kai@xn--bcher-kva.example")).want(t, 201, "").decode(t, &second)
		h.wantFound(hasEmail("kai@bücher.example"), only(second))
		h.wantClaim("value_taken claimed", first, second)
		h.call("POST", "/v1/subjects", signUp("kai@bücher.example")).want(t, 409, "value-taken")

		first, second = h.deposit(`{"provisional":true,"fields":{"phone":"+493012345678"}}`), h.deposit(withPhone("030 12345678"))
		h.wantClaim("value_taken claimed", first, second)
	})
}

var canonical = map[string]any{"compare": "canonical"}

func (h *testNode) duplicates(query string) []sysapi.Duplicate {
	var list sysapi.DuplicateList
	h.call("GET", "/v1/duplicates"+query, "").want(h.t, 200, "").decode(h.t, &list)
	return list.Duplicates
}

func TestCanonicalComparisonReportsItsDuplicates(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) { cfg.Schema[0].Unique, cfg.Schema[1].Unique = true, true })
		ids := h.depositAll([]string{withEmail("kai@bücher.example"), withEmail("kai@xn--bcher-kva.example"), withName("admin")})
		if a := h.changeField("email", canonical).want(t, 422, "schema"); !strings.Contains(a.body, "shared values: 1, people who have them: 2") {
			t.Errorf("the problem says %s", a.body)
		}
		if now, then := h.duplicates(""), h.duplicates("?compare=canonical"); len(now) != 0 || len(then) != 1 || !strings.Contains(quoted(then), ids[1]) {
			t.Errorf("the duplicates: %v and %v", now, then)
		}
		h.call("GET", "/v1/duplicates?compare=loose", "").want(t, 400, "malformed")
		h.call("DELETE", "/v1/subjects/"+ids[1], "").want(t, 200, "")
		h.changeField("email", canonical).want(t, 200, "")
		h.changeField("display_name", canonical).want(t, 200, "")
		h.changeField("phone", canonical).want(t, 422, "schema")
		h.changeField("email", map[string]any{"compare": "loose"}).want(t, 422, "schema")
		for _, body := range []string{withEmail("kai@xn--bcher-kva.example"), withEmail("kai@BÜCHER.example"), withName("ad\u200bmin"), withName(" ａｄｍｉｎ")} {
			h.callWithRetry("POST", "/v1/subjects", body).want(t, 409, "value-taken")
		}
		h.wantFound(hasEmail("kai@xn--bcher-kva.example"), only(deposited{ID: ids[0]}))
		h.call("PATCH", "/v1/subjects/"+ids[0], withEmail("kai@xn--bcher-kva.example")).want(t, 200, "")
		h.deposit(withName("ádmin"))
	})
}

// Writers offer each address twice. Under either comparison the second is refused as taken, whatever state the index is in.
func TestChangingAUniqueFieldsComparisonWhileWritersRunStoresNoDuplicate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail)
		var writers sync.WaitGroup
		var stop atomic.Bool
		var offered, stored atomic.Int64
		for range 4 {
			writers.Go(func() {
				for !stop.Load() {
					if h.call("POST", "/v1/subjects", withEmail(fmt.Sprint(offered.Add(1)/2, "@example.org"))).status == 201 {
						stored.Add(1)
					}
				}
			})
		}
		for _, compare := range []any{"canonical", "none", "canonical", "none"} {
			before := stored.Load()
			await(t, "writes succeed", func() bool { return stored.Load() > before+10 })
			if a := h.changeField("email", map[string]any{"compare": compare}); a.status != 200 {
				t.Errorf("compare %v: %s", compare, a.body)
			}
		}
		stop.Store(true)
		writers.Wait()
		if list := h.duplicates(""); len(list) > 0 {
			t.Errorf("duplicates: %v", list)
		}
	})
}
