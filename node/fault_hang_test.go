package node_test

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/node"
	"cloakroom/node/audit"
)

// hang blocks the calls of a disk while it lasts.
type hang struct {
	lasts   atomic.Bool
	over    chan struct{}
	blocked atomic.Int64 // each call would hold a thread, and most a file
}

func (g *hang) pass() {
	if g.lasts.Load() {
		g.blocked.Add(1)
		<-g.over
	}
}

// hungFolder is a file system in which files cannot be opened for writing.
type hungFolder struct {
	disk.FS
	*hang
}

func (f hungFolder) Edit(name string) (disk.File, error) {
	f.pass()
	return f.FS.Edit(name)
}

// hungAuditFile discards the lines.
type hungAuditFile struct{ *hang }

func (f hungAuditFile) Write(lines []byte) (int, error) {
	f.pass()
	return len(lines), nil
}

func (f hungAuditFile) Sync() error {
	f.pass()
	return nil
}

func (hungAuditFile) Close() error { return nil }

// hangTime is ten minutes. With -short it only outlasts the timeouts of the data port.
func hangTime(short bool) time.Duration {
	if short {
		return 40 * time.Second
	}
	return 10 * time.Minute
}

// pester sends requests every second for that long, and never reads an answer. It returns the most goroutines that
// were running in the first and in the second half of the time.
func pester(t *testing.T, length time.Duration, requests map[string]string) (early, late int) {
	for began := time.Now(); time.Since(began) < length; <-time.After(time.Second) {
		for text, address := range requests {
			_, _ = io.WriteString(dial(t, address), text) // the node may refuse the connection
		}
		synctest.Wait()
		if time.Since(began) < length/2 {
			early = max(early, runtime.NumGoroutine())
		} else {
			late = max(late, runtime.NumGoroutine())
		}
	}
	return early, late
}

// rawRequest returns a request after which the connection ends. It lacks that many bytes of its body.
func rawRequest(method, path, body string, lacking int) string {
	const format = "%s %s HTTP/1.1\r\nHost: node\r\nConnection: close\r\nAuthorization: Bearer %s\r\n" +
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"
	return fmt.Sprintf(format, method, path, allToken, len(body)+lacking, body)
}

// The test is not parallel, because it counts the goroutines of the process.
func TestNoGoroutinesOrGuardedMemoryLeakWhileDisksAndCallersHang(t *testing.T) {
	length := hangTime(testing.Short())
	sequentialBubble(t, func(t *testing.T) {
		disks := &hang{over: make(chan struct{})}
		h := newCluster(t, options{nodes: 1, disk: "continuous", config: func(cfg *node.Config) {
			cfg.FS = hungFolder{unsyncedFS{disk.OS()}, disks}
			cfg.AuditFile = ""
			cfg.Audit.File = hungAuditFile{disks}
			cfg.Audit.OnFailure = audit.Count // so that the requests go on
			cfg.Limits.StreamsEach = 4
		}}).testNode
		id := h.deposit(withName("Ada")).ID
		page := resolveBody(`"display_name"`, id)
		data := strings.TrimPrefix(h.url, "http://")
		operator := serve(t, h.node.ServeOperators)
		idle := h.node.Pool().Stats().InUse

		disks.lasts.Store(true)
		early, late := pester(t, length, map[string]string{
			rawRequest("POST", "/v1/resolve", page, 0):             data,
			rawRequest("POST", "/v1/resolve", page, 10<<10):        data,
			rawRequest("POST", "/v1/subjects", withName("Bob"), 0): data,
			rawRequest("POST", "/v1/subjects/batch", "{", 100<<10): data,
			rawRequest("GET", "/v1/sys/status", "", 0):             data,
			rawRequest("GET", "/v1/events", "", 0):                 data,
			rawRequest("GET", "/metrics", "", 0):                   data,
			"GET /v1/subjects":                                     data,
			"":                                                     operator,
		})
		if late > early+10 {
			t.Errorf("the goroutines have grown from %d to %d", early, late)
		}
		if blocked := disks.blocked.Load(); blocked == 0 || blocked > 5 {
			t.Errorf("%d calls wait for the disks", blocked)
		}

		disks.lasts.Store(false)
		close(disks.over)
		<-time.After(15 * time.Second)
		if a := h.call("POST", "/v1/resolve", page); !strings.Contains(a.body, "Ada") {
			t.Errorf("after the hang, a page got %d %s", a.status, a.problem())
		}
		if held := h.node.Pool().Stats().InUse - idle; held > 0 {
			t.Errorf("after the hang, %d bytes of guarded memory are still in use", held)
		}
	})
}

// The test is not parallel, because it counts the goroutines of the process.
func TestNoGoroutinesLeakWhileTheOtherNodesHang(t *testing.T) {
	if testing.Short() {
		t.Skip("long: three nodes run for ten minutes")
	}
	sequentialBubble(t, func(t *testing.T) {
		others := &slowMachine{FS: disk.OS()}
		s := newCluster(t, options{nodes: 3, config: func(cfg *node.Config) {
			if cfg.Name != "n1" {
				cfg.FS = others
			}
		}})
		id := s.deposit(withName("Ada")).ID
		page := resolveBody(`"display_name"`, id)
		data := strings.TrimPrefix(s.url, "http://")

		others.deaf.Store(true)
		early, late := pester(t, hangTime(false), map[string]string{
			rawRequest("POST", "/v1/resolve", page, 0):             data,
			rawRequest("POST", "/v1/subjects", withName("Bob"), 0): data,
			rawRequest("DELETE", "/v1/subjects/"+newID(), "", 0):   data,
			rawRequest("GET", "/v1/sys/status", "", 0):             data,
			rawRequest("GET", "/metrics", "", 0):                   data,
		})
		if late > early+10 {
			t.Errorf("the goroutines have grown from %d to %d", early, late)
		}

		others.deaf.Store(false)
		await(t, "a page has its names", func() bool { return strings.Contains(s.call("POST", "/v1/resolve", page).body, "Ada") })
	})
}
