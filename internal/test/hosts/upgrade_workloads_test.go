//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/test/jwttest"
)

func writeKeys(t *testing.T, key *jwttest.Key) string {
	path := filepath.Join(t.TempDir(), "keys.json")
	must(t, os.WriteFile(path, []byte(jwttest.Set(key)), 0o600))
	return path
}

// bindWorker binds a principal that the older release has stored, and returns a check of its JWT.
func bindWorker(t *testing.T, f *Fleet, also func()) func() {
	key, n1 := jwttest.NewKey("1"), f.Node("n1")
	words := strings.Fields(n1.Do("access", "platforms", "set", "k8s", "--iss", jwttest.Iss, "--keys", writeKeys(t, key)))
	n1.Do("access", "principals", "rotate", "worker", "--workload", "k8s/worker")
	jwt := key.JWT(words[len(words)-1], "worker", time.Hour)
	return func() {
		also()
		if a := f.Node("n3").sendWithRetry(f.Client(), jwt, "POST", "/v1/resolve", `{"ids":["00000000-0000-4000-8000-900000000000"],"fields":["display_name"]}`); a.code != 200 {
			t.Error(a)
		}
	}
}
