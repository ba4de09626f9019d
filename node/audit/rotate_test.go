package audit_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/internal/test/golden"
	"cloakroom/node/audit"
)

// writeRotating is one run of a node that records twenty requests.
func writeRotating(t *testing.T, path string, keep int) {
	t.Helper()
	file, head, err := audit.OpenRotating(path, audit.Rotation{MaxBytes: 1000, Keep: keep})
	if err != nil {
		t.Fatal(err)
	}
	log, err := audit.New(audit.Config{File: file, After: head, Deadline: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if err := log.Write(t.Context(), &audit.Entry{Principal: "app", Action: "resolve", Outcome: "ok"}); err != nil {
			t.Error(err)
		}
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestRotationKeepsTheChainAndTheNewestFiles(t *testing.T) {
	for _, keep := range []int{0, 2} {
		path := filepath.Join(t.TempDir(), "audit.log")
		if err := os.WriteFile(path+".1", []byte("of logrotate"), 0o600); err != nil {
			t.Fatal(err)
		}
		writeRotating(t, path, keep)
		if err := os.Rename(path, path+".000000099"); err != nil { // a crash during a rotation
			t.Fatal(err)
		}
		writeRotating(t, path, keep)

		files, _ := filepath.Glob(path + ".0*")
		check := audit.NewCheck(nil)
		for _, file := range append(files, path) {
			text := content(t, file)
			if err := check.Read(strings.NewReader(text)); err != nil || len(text) > 1000 {
				t.Errorf("%s: %d bytes, %v", file, len(text), err)
			}
		}
		r := check.Report()
		if len(r.Faults) > 0 || r.Last.Seq != 40 || keep == 0 && r.Entries != 40 || keep > 0 && len(files) != keep {
			t.Errorf("keep %d: %d files, %+v", keep, len(files), r)
		}
		if content(t, path+".1") != "of logrotate" {
			t.Error("a foreign file was changed")
		}
	}
}

// Release 0.8.0 wrote the golden file.
func TestAListOfRetiredFilesInFormat1CanStillBeRead(t *testing.T) {
	set := audit.FileSet{Dir: t.TempDir(), Live: "audit.log"}
	list := golden.Read(t, "testdata/retired-1.golden")
	if err := os.WriteFile(set.Dir+"/.audit.log.retired", list, 0o600); err != nil {
		t.Fatal(err)
	}
	want := "eb7c114e6854d112a41a6bc0c3c24c61 56b39c441648093ab3323a6d8a67c849"
	if got := strings.Join(set.Retired(), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOnlyFilesDeletedByRotationAreListedAsRetired(t *testing.T) {
	set := audit.FileSet{Dir: t.TempDir(), Live: "audit.log"}
	path := filepath.Join(set.Dir, set.Live)
	writeRotating(t, path, 0)
	deleted, retired := set.Handle("audit.log.000000001")[:32], set.Handle("audit.log.000000002")[:32]
	if err := errors.Join(os.Remove(path+".000000001"), os.WriteFile(set.Dir+"/.audit.log.retired", []byte(`{"format":1,"files":["earlier"]}`), 0o600)); err != nil {
		t.Fatal(err)
	}
	writeRotating(t, path, 1)
	writeRotating(t, path, 1)
	if got := strings.Join(set.Retired(), " "); !strings.HasPrefix(got, "earlier "+retired) || strings.Contains(got, deleted) {
		t.Errorf("got %s, want %s and not %s", got, retired, deleted)
	}
	if _, err := (audit.FileSet{Dir: set.Dir}).Files(t.Context()); err != nil {
		t.Errorf("a copy of the folder: %v", err)
	}
}

// checkAll checks the files of a log as a shell lists them.
func checkAll(t *testing.T, path string, kept ...audit.Head) audit.Report {
	t.Helper()
	files, _ := filepath.Glob(path + "*")
	check := audit.NewCheck(kept)
	for _, file := range audit.InOrder(files) {
		text, _, err := audit.Decompress(strings.NewReader(content(t, file)))
		if err != nil || check.Read(text) != nil {
			t.Fatal(file, "cannot be read", err)
		}
	}
	return check.Report()
}

func TestAfterOldFilesAreDeletedTheRestVerifiesAndASearchHasAGap(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	writeRotating(t, path, 1)
	deleted := checkAll(t, path).Last
	writeRotating(t, path, 1)
	r := checkAll(t, path, deleted, checkAll(t, path).Last)
	if len(r.Faults) > 0 || len(r.Absent) > 0 || r.First <= deleted.Seq || r.Proven != r.Entries-1 {
		t.Errorf("%+v", r)
	}
	for _, span := range []audit.Span{{}, {From: time.Now().Add(-time.Hour)}, {To: time.Now().Add(-48 * time.Hour)}} {
		s := audit.Search{Query: audit.Query{Principal: "web", Span: span}, Keys: monthly}
		if s.Files(t.Context(), audit.FileSet{Dir: filepath.Dir(path), Live: "audit.log"}); len(s.Gaps) == 0 {
			t.Errorf("%v is called complete", span)
		}
	}
}

func TestAStartAfterLogrotateContinuesTheChain(t *testing.T) {
	l := fiveDays(t)
	for _, f := range []files{{"log.2.gz": gzipped(l[0]), "log.1.gz": gzipped(l[1] + l[2]), "log": ""}, {"log-20260201": l[2]}} {
		file, head, err := audit.OpenFile(filepath.Join(f.fileSet(t).Dir, "log"))
		if err != nil || file.Close() != nil || head.Seq != 3 {
			t.Errorf("goes on after entry %d, want 3: %v", head.Seq, err)
		}
	}
}

func TestCheckSkipsRepeatedLinesOnlyIfExactAndAfterAnEmptyLine(t *testing.T) {
	l := fiveDays(t)
	for repeat, sound := range map[string]bool{
		"\n" + l[0] + l[1]: true, "\n": true, l[1]: false, "\n" + strings.Replace(l[1], "web", "bob", 1): false,
		"\n" + l[1] + l[0]: false, "\n" + l[1] + l[1]: false, "\n" + l[0] + "\n" + l[0] + l[1]: true,
	} {
		r := checkAll(t, filepath.Join(files{"log": l[0] + l[1] + repeat + l[2]}.fileSet(t).Dir, "log"))
		if sound != (len(r.Faults) == 0) || sound && (r.Entries != 3 || r.Torn != 0) {
			t.Errorf("%q: %+v", repeat, r)
		}
	}
}

func TestLogrotateUnderLoadLosesNoEntry(t *testing.T) {
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	if _, err := exec.LookPath("logrotate"); err != nil {
		t.Skip("needs logrotate")
	}
	for name, rule := range map[string]string{"nocreate": "nocreate", "create": "create 0600", "dateext": "create\ndateext\ndateformat -%Y%m%d-ROUND"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "audit.log")
			file, _, err := audit.OpenFile(path)
			if err != nil || os.Chmod(dir, 0o700) != nil {
				t.Fatal(err)
			}
			log, _ := audit.New(audit.Config{File: file, Deadline: time.Hour})
			write := func() {
				if err := log.Write(t.Context(), &audit.Entry{Principal: "app", Action: "resolve", Outcome: "ok"}); err != nil {
					t.Error(err)
				}
			}
			for round := range 4 {
				text := fmt.Sprintf("%s {\nrotate 99\ncompress\n%s\n}\n", path, strings.Replace(rule, "ROUND", fmt.Sprint(round), 1))
				if err := errors.Join(os.WriteFile(dir+"/rule", []byte(text), 0o600), file.Sync()); err != nil {
					t.Fatal(err)
				}
				for range 500 {
					write()
				}
				var rotated atomic.Bool
				var load sync.WaitGroup
				load.Go(func() {
					for i := 0; i < 1500 && !rotated.Load(); i++ {
						write()
					}
				})
				out, err := exec.Command("logrotate", "-f", "-s", dir+"/state", dir+"/rule").CombinedOutput()
				rotated.Store(true)
				load.Wait()
				t.Logf("logrotate: %v %s", err, out) // it complains if one side stalls
				// If the log was first to create the file, logrotate has moved that aside, under a name for this hour.
				aside, _ := filepath.Glob(path + "-*.backup")
				for _, name := range aside {
					if err := os.Rename(name, fmt.Sprint(name, round)); err != nil {
						t.Fatal(err)
					}
				}
			}
			if packed, _ := filepath.Glob(path + "*.gz"); len(packed) == 0 {
				t.Error("logrotate has compressed nothing")
			}
			if err := log.Close(); err != nil {
				t.Fatal(err)
			}
			if r := checkAll(t, path, log.Written()); len(r.Faults) > 0 || r.Proven != log.Written().Seq {
				t.Errorf("%d entries were written: %+v", log.Written().Seq, r)
			}
		})
	}
}

func TestALogWarnsBeforeItFillsItsDiskOrDeletesOldFiles(t *testing.T) {
	for _, c := range []struct {
		first, files, keep int
		free               uint64
		needed             time.Duration
		want               string
	}{
		{1, 4, 0, 5000, 0, ""},
		{1, 4, 0, 3000, 0, "its disk has only"},
		{9, 8, 8, 3000, 0, ""},
		{1, 6, 8, 9000, 0, "will then delete"},
		{1, 5, 8, 9000, 47 * time.Hour, ""},
		{1, 5, 8, 9000, 49 * time.Hour, "will not reach back"},
	} {
		path, yesterday := filepath.Join(t.TempDir(), "audit.log"), time.Now().Add(-24*time.Hour)
		for i := range c.files {
			name := fmt.Sprintf("%s.%09d", path, c.first+i)
			if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Chtimes(name, yesterday, yesterday)); err != nil {
				t.Fatal(err)
			}
		}
		file, _, err := audit.OpenRotating(path, audit.Rotation{MaxBytes: 1000, Keep: c.keep})
		if err != nil {
			t.Fatal(err)
		}
		log, err := audit.New(audit.Config{File: file})
		if err != nil {
			t.Fatal(err)
		}
		if got := log.NearLimit(c.free, c.needed); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
		log.Close()
	}
}
