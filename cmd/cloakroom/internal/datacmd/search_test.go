package datacmd

import (
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"cloakroom/client"
)

func TestASortedSearchAsksForTheLargestPages(t *testing.T) {
	var limits []int
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var query struct {
			Limit int `json:"limit"`
		}
		if err := json.UnmarshalRead(r.Body, &query); err != nil {
			t.Error(err)
		}
		limits = append(limits, query.Limit)
		ids := slices.Repeat([]string{`"71f3b913-bd61-4591-a23c-f2fdabbc13b3"`}, query.Limit)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"ids":[%s],"cursor":"next","complete":true}`, strings.Join(ids, ","))
	}))
	defer node.Close()
	server, err := client.New(client.Config{Addr: node.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if _, err := collectHits(t.Context(), server, client.Search{Field: "name", Order: client.Ascending, Limit: 2300}); err != nil {
		t.Fatal(err)
	}
	if want := []int{1000, 1000, 300}; !slices.Equal(limits, want) {
		t.Errorf("got limits %v, want %v", limits, want)
	}
}
