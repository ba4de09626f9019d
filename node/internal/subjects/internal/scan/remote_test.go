package scan

import (
	"bytes"
	"encoding/json/v2"
	"os"
	"testing"

	"cloakroom"
	"cloakroom/node/internal/access"
)

// Nodes of different versions must be able to search together. A reply consists of the request's parts.
func TestGoldenSearchRequestsDecodeAndEncodeToTheSameBytes(t *testing.T) {
	names := []string{"search-1.json", "search-1-sorted.json", "search-1-login.json", "search-1-forwarded.json", "search-1-check.json"}
	for _, name := range names {
		golden, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		r, err := decodeSearchRequest(golden)
		if got, _ := json.Marshal(&r); err != nil || !bytes.Equal(got, golden) {
			t.Errorf("got %s, %v", got, err)
		}
	}
}

// FuzzSearchRequest checks what ServeSearch relies on.
func FuzzSearchRequest(f *testing.F) {
	f.Add([]byte(`{"field":16,"words":true,"values":["AAAA"],"limit":20,"parts":[{"shard":1,"index":7,"failed":true}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := decodeSearchRequest(body)
		if err != nil {
			return
		}
		if _ = new(access.Rules).ByNumber[r.Field]; len(r.Parts) > cloakroom.MaxShards || r.Limit < 1 || r.Limit > MaxRound {
			t.Fatalf("accepted %+v", r)
		}
		for _, p := range r.Parts {
			_ = p.Shard
		}
	})
}
