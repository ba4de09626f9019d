package connect

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"cloakroom/internal/sysapi"
)

func TestANewerNodeIsAskedBeforeAnOlderOne(t *testing.T) {
	rank := func(level string, status int) int {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(sysapi.LevelHeader, level)
			w.WriteHeader(status)
		}))
		defer server.Close()
		for range 10 { // a busy machine can miss the probe's short timeout
			if got := probe(t.Context(), "example.com", server.Listener.Addr().String()); got != unreachable {
				return got
			}
		}
		return unreachable
	}
	if newer, older, sealed := rank("11", 200), rank("10", 200), rank("11", 503); newer <= older || older <= sealed {
		t.Errorf("got the ranks %d, %d and %d, want them to descend", newer, older, sealed)
	}
}
