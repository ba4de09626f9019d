package backupstore

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"

	"cloakroom/internal/backup"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writing writes some bytes, and then ends with failure.
func writing(failure error) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, "backup")
		return errors.Join(err, failure)
	}
}

func add(t *testing.T, in Location, h backup.Header) Location {
	at := in.For(h)
	must(t, at.Create(t.Context(), writing(nil)))
	return at
}

func TestAFailedWriteLeavesTheFolderAsItWas(t *testing.T) {
	dir, err := Parse(t.TempDir())
	must(t, err)
	older := add(t, dir, backup.Header{Created: 1})
	if err := dir.For(backup.Header{Created: 2}).Create(t.Context(), writing(syscall.ENOSPC)); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v", err)
	}
	if older.Create(t.Context(), writing(nil)) == nil {
		t.Error("a backup was replaced")
	}
	if entries, _ := os.ReadDir(dir.String()); len(entries) != 1 {
		t.Errorf("the folder holds %v", entries)
	}
}

// useS3 points the environment at a server of the test.
func useS3(t *testing.T, handler http.HandlerFunc) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	for name, value := range map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ENDPOINT_URL_S3": server.URL, "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"} {
		t.Setenv(name, value)
	}
}

func TestS3TakesOnlyAnExplicitEndpointAndKey(t *testing.T) {
	for _, unset := range [][]string{{"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"}, {"AWS_SECRET_ACCESS_KEY"}} {
		useS3(t, func(http.ResponseWriter, *http.Request) { t.Error("the server was called") })
		for _, name := range unset {
			t.Setenv(name, "")
		}
		if _, err := Parse("s3://bucket/prefix/"); err == nil || !strings.Contains(err.Error(), unset[0]) {
			t.Errorf("without %s: got %v", unset[0], err)
		}
	}
}
