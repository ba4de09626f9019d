package node_test

import (
	"fmt"
	"slices"
	"testing"
)

func TestAnOrderedResolveReturnsEachValueAtThePositionOfItsID(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStartCluster(t, 1, withReception(6))[0]
		var bodies []string
		for i := range 7 {
			bodies = append(bodies, fmt.Sprintf(`{"fields":{"display_name":"Person %d"}}`, i))
		}
		ids := h.depositAll(bodies)
		h.callWithRetry("DELETE", "/v1/subjects/"+ids[1], "").want(t, 200, "")
		h.setFlags(deposited{ID: ids[2]}, `{"restrictions":{"*":true}}`)
		// The second page mixes counted and new people, and the third has one too many for the budget.
		for _, page := range [][]int{{3, 1}, {0, 1, 2, 3, 4}, {5, 6, 0}} {
			var asked []string
			for _, i := range page {
				asked = append(asked, ids[i])
			}
			var got struct {
				Subjects map[string]map[string]string
				Values   []map[string]string
			}
			body := `{"partial_budget":true,` + resolveBody(`"display_name"`, asked...)[1:]
			a := h.callWithRetry("POST", "/v1/resolve", body, slices.Concat(asReception, []string{"Prefer", "ordered"})...).want(t, 200, "")
			a.decode(t, &got)
			if fits := !slices.Contains(page, 6); fits != (len(got.Values) == len(page)) {
				t.Fatalf("%v: got %s", page, a.body)
			}
			for at, i := range page {
				fields, want := got.Subjects[ids[i]], fmt.Sprint("Person ", i)
				if got.Values != nil {
					fields = got.Values[at]
				}
				if i == 1 || i == 2 || i == 6 {
					want = ""
				}
				if fields["display_name"] != want {
					t.Errorf("%v: person %d is wrong in %s", page, i, a.body)
				}
			}
		}
	})
}
