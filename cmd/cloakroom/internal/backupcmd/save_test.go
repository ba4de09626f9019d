package backupcmd

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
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
		if err := s.readBack(t.Context(), at, new(backup.Archive)); err == nil || deleted.Load() != damaged {
			t.Errorf("damaged: %v; got %v, deleted: %v", damaged, err, deleted.Load())
		}
	}
}

func TestReadingBackFindsEveryDifference(t *testing.T) {
	golden, err := os.ReadFile("../../../../internal/backup/testdata/backup-1.golden")
	if err != nil {
		t.Fatal(err)
	}
	written, err := backup.Read(bytes.NewReader(golden), nil)
	if err != nil {
		t.Fatal(err)
	}
	flipped := bytes.Clone(golden)
	flipped[len(flipped)/2] ^= 1
	longer := append(bytes.Clone(golden), 0)
	shorter := golden[:len(golden)-1]
	for name, c := range map[string]struct {
		reads [][]byte // what the storage returns each time
		want  error
	}{
		"intact, and read once": {[][]byte{golden}, nil},
		"a flipped bit":         {[][]byte{flipped, flipped}, backup.ErrDamaged},
		"a byte more":           {[][]byte{longer, longer}, backup.ErrDamaged},
		"a byte less":           {[][]byte{shorter, shorter}, backup.ErrTruncated},
		"wrong only once":       {[][]byte{flipped, golden}, backup.ErrDamaged},
	} {
		s := saver{env: &cli.Env{Err: io.Discard}}
		s.sum.Write(golden)
		if got := s.compare(sourceOf(c.reads...), written); !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
	s := saver{env: &cli.Env{Err: io.Discard}}
	s.sum.WriteString("another backup")
	if got := s.compare(sourceOf(golden, golden), new(backup.Archive)); !errors.Is(got, errDisplaced) {
		t.Errorf("another backup: got %v, want %v", got, errDisplaced)
	}
}

// sourceOf returns a source that has the next of the contents each time it is opened.
func sourceOf(contents ...[]byte) node.BackupSource {
	return node.BackupSource{Name: "a.tar", Open: func() (io.ReadCloser, error) {
		if len(contents) == 0 {
			return nil, errors.New("opened too often")
		}
		next := contents[0]
		contents = contents[1:]
		return io.NopCloser(bytes.NewReader(next)), nil
	}}
}
