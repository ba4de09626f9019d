package exporter

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
)

func TestPagesKeepTheirOrderAndNoneIsLeftOut(t *testing.T) {
	var ids strings.Builder
	for i := range 2 * cloakroom.MaxResolveIDs {
		fmt.Fprintf(&ids, "00000000-0000-4000-8000-%012d\n", i)
	}
	for _, want := range []error{nil, cloakroom.ErrUnavailable} {
		list, err := OpenList(strings.NewReader(ids.String()))
		if err != nil {
			t.Fatal(err)
		}
		resolve := func(_ context.Context, ids []cloakroom.Pseudonym, _ client.Query) (*client.Resolved, error) {
			got := &client.Resolved{Subjects: map[cloakroom.Pseudonym]client.Fields{}}
			if want != nil {
				got.Unavailable, ids = ids[:1], ids[1:]
			}
			for _, id := range ids {
				got.Subjects[id] = nil
			}
			return got, nil
		}
		var out strings.Builder
		summary, err := Run(t.Context(), Config{Resolve: whole(resolve)}, list, &out)
		if !errors.Is(err, want) || err == nil && out.String() != "pseudonym\n"+ids.String() {
			t.Errorf("got %+v, %v, want %v", summary, err, want)
		}
	}
}

// whole turns a function that resolves all its ids into a ResolveFunc.
func whole(resolve func(context.Context, []cloakroom.Pseudonym, client.Query) (*client.Resolved, error)) ResolveFunc {
	return func(ctx context.Context, ids []cloakroom.Pseudonym, q client.Query) (*client.Resolved, int, error) {
		got, err := resolve(ctx, ids, q)
		return got, len(ids), err
	}
}
