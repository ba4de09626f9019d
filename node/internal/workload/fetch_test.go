package workload

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/test/jwttest"
)

func TestAFetchTakesOnlyAWholeKeySetFromTheApprovedAddress(t *testing.T) {
	keys := jwttest.Set(jwttest.NewKey("a"))
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/keys", http.StatusFound)
		case "/private":
			w.WriteHeader(http.StatusForbidden)
		case "/broken":
			w.WriteHeader(http.StatusBadGateway)
		case "/large":
			io.WriteString(w, strings.Repeat(" ", maxKeySetBytes))
		case "/short":
			w.Header().Set("Content-Length", "9999")
		case "/page":
			io.WriteString(w, "<p>secret")
		}
		io.WriteString(w, keys)
	}))
	defer server.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	for _, c := range []struct{ path, ca, want string }{
		{"/keys", ca, "1 <nil>"},
		{"/keys", "", "certificate"},
		{"/moved", ca, "follow no redirect"},
		{"/private", ca, "anonymous callers"},
		{"/broken", ca, "answers 502"},
		{"/large", ca, "more than 256 KiB"},
		{"/short", ca, "unexpected EOF"},
		{"/page", ca, "not a JSON Web Key Set"},
	} {
		got, err := fetchKeys(t.Context(), &directory.Platform{KeysURL: server.URL + c.path, CA: c.ca}, nil)
		if said := fmt.Sprint(len(got), err); !strings.Contains(said, c.want) || strings.Contains(said, "secret") {
			t.Errorf("%s: got %s, want %s", c.path, said, c.want)
		}
	}
}
