package backupstore

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"cloakroom/cluster/directory"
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

func TestKeepCountsOnlyItsOwnKindAndCluster(t *testing.T) {
	dir, err := Parse(t.TempDir())
	must(t, err)
	must(t, os.WriteFile(dir.String()+"notes.tar", nil, 0o600))
	oldest, ahead := add(t, dir, backup.Header{Created: 1, Shards: 1}), add(t, dir, backup.Header{Created: 4, Shards: 1})
	bare, own := add(t, dir, backup.Header{Created: 5}), add(t, dir, backup.Header{Created: 3, Shards: 1})
	if found, err := dir.Newest(t.Context()); err != nil || fmt.Sprint(found) != fmt.Sprint([]Location{bare, ahead}) {
		t.Errorf("got %v, %v", found, err)
	}
	add(t, dir, backup.Header{Created: 0, Shards: 1, Lineage: directory.ID{1}})
	for _, want := range []struct {
		keep    int
		removed Location
	}{{2, oldest}, {1, ahead}} { // the new backup stays, even if a clock was ahead
		removed, foreign, err := own.Prune(t.Context(), want.keep)
		if err != nil || foreign != 1 || len(removed) != 1 || removed[0] != want.removed.String() {
			t.Errorf("keep %d: got %v, %d, %v", want.keep, removed, foreign, err)
		}
	}
	if _, err := dir.Newest(t.Context()); err == nil || !strings.Contains(err.Error(), "name the files") {
		t.Errorf("with two origins: got %v", err)
	}
}

func TestARenamedBackupIsRestoredAndNeverDeleted(t *testing.T) {
	dir, err := Parse(t.TempDir())
	must(t, err)
	golden, err := os.ReadFile("../../../../internal/backup/testdata/backup-1.golden")
	must(t, err)
	h, err := backup.ReadHeader(golden)
	must(t, err)
	renamed := dir.String() + "a-latest.tar"
	must(t, os.WriteFile(renamed, golden, 0o600))
	h.Created--
	older := add(t, dir, h)
	if found, err := dir.Newest(t.Context()); err != nil || len(found) != 1 || found[0].String() != renamed {
		t.Errorf("got %v, %v", found, err)
	}
	if removed, _, err := older.Prune(t.Context(), 1); err != nil || len(removed) > 0 {
		t.Errorf("deleted %v, %v", removed, err)
	}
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

func TestABrokenUploadIsAbortedAndNeverCompleted(t *testing.T) {
	for name, source := range map[string]error{"the source": io.ErrUnexpectedEOF, "the connection to S3": nil} {
		var aborted atomic.Bool
		useS3(t, func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case r.Method == http.MethodHead:
				w.WriteHeader(http.StatusNotFound)
			case query.Has("uploads"):
				io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			case r.Method == http.MethodPut:
				panic(http.ErrAbortHandler)
			case r.Method == http.MethodDelete && query.Has("uploadId"):
				aborted.Store(true)
				w.WriteHeader(http.StatusNoContent)
			default:
				t.Errorf("%s broke, and S3 got %s %s", name, r.Method, r.URL)
			}
		})
		at, err := Parse("s3://bucket/a.tar")
		must(t, err)
		if err := at.Create(t.Context(), writing(source)); err == nil || !aborted.Load() {
			t.Errorf("%s broke: got %v, aborted: %v", name, err, aborted.Load())
		}
	}
}
