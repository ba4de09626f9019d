package backupcmd

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/ui/cli"
)

func TestANewBackupIsDeletedIfItIsDamagedButNotIfItIsUnreadable(t *testing.T) {
	golden, err := os.ReadFile("../../../../internal/backup/testdata/backup-1.golden")
	if err != nil {
		t.Fatal(err)
	}
	for _, damaged := range []bool{false, true} {
		var deleted atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodDelete:
				deleted.Store(true)
				w.WriteHeader(http.StatusNoContent)
			case damaged:
				http.ServeContent(w, r, "", time.Now(), bytes.NewReader(golden[:len(golden)/2]))
			default:
				w.WriteHeader(http.StatusForbidden)
			}
		}))
		defer server.Close()
		for name, value := range map[string]string{"AWS_ENDPOINT_URL_S3": server.URL, "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"} {
			t.Setenv(name, value)
		}
		at, err := backupstore.Parse("s3://bucket/a.tar")
		if err != nil {
			t.Fatal(err)
		}
		s := saver{env: &cli.Env{Err: io.Discard}}
		if err := s.readBack(t.Context(), at, nil); err == nil || deleted.Load() != damaged {
			t.Errorf("damaged: %v; got %v, deleted: %v", damaged, err, deleted.Load())
		}
	}
}
