package audit

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAWriteThatStallsDuringARotationIsNotLost(t *testing.T) {
	for name, test := range map[string]struct {
		then func(moved string) error
		want string
	}{
		"only renamed":     {func(string) error { return nil }, "three\n"},
		"being compressed": {func(moved string) error { return os.WriteFile(moved+".gz", nil, 0o600) }, "\ntwo\nthree\n"},
		"deleted":          {os.Remove, "\ntwo\nthree\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "audit.log")
			f, _, err := OpenFile(path)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			f.Write([]byte("one\n"))
			if os.Rename(path, path+".1") != nil || test.then(path+".1") != nil {
				t.Fatal("no rotation")
			}
			<-time.After(time.Second)
			f.(*diskFile).write([]byte("two\n"))
			f.Write([]byte("three\n"))
			if got, _ := os.ReadFile(path); string(got) != test.want || f.Sync() != nil {
				t.Errorf("%s: the new file has %q, want %q", name, got, test.want)
			}
		})
	}
}

func TestTruncatingTheLogCausesOneWarningAboutCopytruncate(t *testing.T) {
	var logged strings.Builder
	path := filepath.Join(t.TempDir(), "audit.log")
	f, _, err := OpenRotating(path, Rotation{Logger: slog.New(slog.NewTextHandler(&logged, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, want := range []int{0, 1, 1} {
		f.Write([]byte("one\n"))
		if f.Sync() != nil || strings.Count(logged.String(), "copytruncate") != want || os.Truncate(path, 0) != nil {
			t.Fatalf("want it named %d times: %s", want, &logged)
		}
	}
}
