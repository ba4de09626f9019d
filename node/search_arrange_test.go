package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

type arranged struct{ IDs, Missing, Unavailable []string }

func (h *testNode) arrange(ids []string, members string, headers ...string) (a arranged) {
	h.t.Helper()
	h.call("POST", "/v1/arrange", `{"ids":`+quoted(ids)+`,"field":"display_name"`+members+`}`, headers...).want(h.t, 200, "").decode(h.t, &a)
	return a
}

func TestArrangeFiltersAndSorts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops, withReception(5))
		long := strings.Repeat("Müller-", 10)
		var sorted []string
		for _, name := range []string{"adam", "Ärger", "Bob", long, long + "A", strings.ToUpper(long) + "b", "Zoë", "山田"} {
			sorted = append(sorted, h.deposit(withName(name)).ID)
		}
		nameless, erased, restricted := h.deposit(withEmail("a@example.org")).ID, h.deposit(ada), h.deposit(ada)
		h.callSubject("DELETE", erased, "", "").want(t, 200, "")
		h.setFlags(restricted, `{"restrictions":{"display":true}}`)
		given := slices.Concat([]string{nameless, erased.ID, restricted.ID}, sorted[5:], sorted[:6])
		backwards := slices.Clone(sorted)
		slices.Reverse(backwards)
		for members, want := range map[string][]string{
			`,"order":"ascending"`:                slices.Concat(sorted, []string{nameless}),
			`,"order":"descending"`:               slices.Concat(backwards, []string{nameless}),
			`,"contains":"muller"`:                {sorted[5], sorted[3], sorted[4]},
			`,"contains":"b","order":"ascending"`: {sorted[2], sorted[5]},
		} {
			if got := h.arrange(given, members); !slices.Equal(got.IDs, want) || !slices.Equal(got.Missing, given[1:3]) {
				t.Errorf("%s: got %v, want %v", members, got, want)
			}
		}

		first, secondary := h.upsert(201, upsertBody("s", "clinic", "Zed")).ID, h.upsert(201, upsertBody("s", "shop", "Zed")).ID
		own := h.upsert(201, upsertBody("t", "shop", "Ada")).ID
		if got := h.arrange([]string{first, secondary, own}, `,"order":"ascending"`, asShop...); fmt.Sprint(got) != fmt.Sprint(arranged{IDs: []string{own, secondary}, Missing: []string{first}}) {
			t.Errorf("in one domain: %v", got)
		}
		if h.arrange(sorted[:5], `,"contains":"nobody"`, asReception...); !seenBy(h.reportOn(deposited{ID: sorted[0]}), "reception") {
			t.Error("the audit record lacks a person whom the filter rejected")
		}
		h.call("POST", "/v1/arrange", `{"field":"email","ids":`+quoted(sorted[5:6])+`}`, asReception...).want(t, 429, "budget")
		h.call("POST", "/v1/arrange", `{"field":"address","ids":`+quoted(sorted)+`}`).want(t, 422, "schema")
		h.call("POST", "/v1/arrange", `{"field":"email","order":"up","ids":[]}`).want(t, 400, "malformed")
		if got := h.arrange([]string{}, `,"order":"ascending"`); len(got.IDs) > 0 {
			t.Errorf("an empty list: %v", got)
		}
	})
}

func TestArrangeSorts5000PseudonymsAndRefusesMore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withReception(5000))
		var ids []string
		for batch := range 5 {
			bodies := make([]string, 1000)
			for i := range bodies {
				bodies[i] = withName(fmt.Sprintf("Person %d %04d", batch, i))
			}
			ids = append(ids, h.depositAll(bodies)...)
		}
		if got := h.arrange(slices.Sorted(slices.Values(ids)), `,"order":"ascending"`, asReception...); !slices.Equal(got.IDs, ids) {
			t.Errorf("%d ids, in another order", len(got.IDs))
		}
		h.call("POST", "/v1/arrange", `{"field":"email","ids":`+quoted(append(ids, newID()))+`}`).want(t, 413, "too-large")
	})
}
