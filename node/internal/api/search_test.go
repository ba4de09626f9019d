package api

import (
	"context"
	"strings"
	"testing"

	"cloakroom"
)

func (f *fakeService) Search(context.Context, *Request, *Search, *ResolveReply) (Found, error) {
	return Found{Complete: true}, nil
}

func (f *fakeService) Arrange(_ context.Context, _ *Request, a *Arrange) (Arranged, error) {
	return Arranged{IDs: append([]cloakroom.Pseudonym(nil), a.IDs...)}, nil
}

// FuzzSearch checks that both decoders accept only what the service can work with.
func FuzzSearch(f *testing.F) {
	for _, body := range []string{
		`{"field":"a","contains":"m\u00fcll","limit":1000,"fields":["a"],"domain":"d","cursor":"x","purpose":"p"}`,
		`{"field":"a","equals":"x","limit":1e2}`,
		`{"field":"a","order":"ascending","order_by":["b","c"],"locale":"sv"}`,
		`{"field":"a","equals":"` + strings.Repeat("x", MaxQueryBytes) + `"}`,
		`{"ids":["3f0c5b1e-8d2a-4c6f-9b7e-1a2b3c4d5e6f"],"field":"a","contains":"x","order":"descending"}`,
	} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var purpose []byte
		s, a := Search{Limit: defaultHits}, Arrange{}
		if testDecoder().search(body, &s, &purpose) == nil &&
			(!isWord(s.Field) || len(s.Text) == 0 && (s.Text != nil || s.Order == 0) || (s.Order == 0) != (len(s.OrderBy) == 0) ||
				len(s.OrderBy) > MaxSearchedFields || len(s.Text) > MaxQueryBytes || s.Limit < 1 || s.Limit > MaxHits) {
			t.Fatalf("accepted %+v", s)
		}
		if testDecoder().arrange(body, &a, &purpose) == nil &&
			(!isWord(a.Field) || len(a.Contains) > MaxQueryBytes || len(a.IDs) > a.Asked || a.Asked > MaxArranged) {
			t.Fatalf("accepted %+v", a)
		}
	})
}
