package node_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/disk"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/node/audit"
	"cloakroom/node/internal/audittrail"
)

// leavingCluster has two nodes with audit files, and one replica of each group. The node n2 is empty.
type leavingCluster struct {
	*testCluster
	leaving *testNode
	port    string       // the URL of n2's operator port
	machine *slowMachine // of n1
}

func newLeavingCluster(t *testing.T, mode string) *leavingCluster {
	machine := &slowMachine{FS: disk.OS()}
	s := newCluster(t, options{
		disk: mode,
		init: func(cfg *node.InitConfig) { cfg.Settings.Replication = 1 },
		config: func(cfg *node.Config) {
			withAuditFile(t)(cfg)
			cfg.FS = machine
		},
	})
	c := &leavingCluster{testCluster: s, leaving: s.join("n2", withAuditFile(t)), machine: machine}
	c.leaving.waitReady()
	c.port = "http://" + serve(t, func(l net.Listener) error { return c.leaving.node.ServeOperators(socketListener{l}) })
	return c
}

func (c *leavingCluster) drain() {
	c.must(c.node.Operators().Drain(c.t.Context(), "dev", "n2", false, false))
	c.awaitEmpty()
}

func (c *leavingCluster) awaitEmpty() {
	await(c.t, "n2 is empty", func() bool { return c.node.DirectoryView().Holds("n2")+c.leaving.node.DirectoryView().Holds("n2") == 0 })
}

// retire makes n2 end its log, as a removal does whose caller then gives up.
func (c *leavingCluster) retire() { c.must(c.node.Retire(c.t.Context(), "n2")) }

// operate calls n2's operator port, and returns the status.
func (c *leavingCluster) operate(method, path string, body io.Reader) int {
	request := must[*http.Request](c.t)(http.NewRequestWithContext(c.t.Context(), method, c.port+path, body))
	request.Header.Set("Authorization", "Bearer "+allToken)
	request.Header.Set("Content-Type", "application/json")
	answer, err := c.client.Do(request)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	return answer.StatusCode
}

// changeSettingAfter begins a call whose body arrives later. The channel gets the status.
func (c *leavingCluster) changeSettingAfter(delay time.Duration) <-chan int {
	body, sender := io.Pipe()
	time.AfterFunc(delay, func() {
		_, err := io.WriteString(sender, `{"value":"720h"}`)
		sender.CloseWithError(err)
	})
	status := make(chan int, 1)
	go func() { status <- c.operate("POST", "/v1/sys/settings/recovery.forget", body) }() // ends with the call
	await(c.t, "the call has begun", func() bool {
		return strings.Contains(string(must[[]byte](c.t)(os.ReadFile(c.leaving.cfg.AuditFile))), "change-setting")
	})
	return status
}

// wantWholeCopy waits until n2 is removed, and compares n1's copy with its log.
func (c *leavingCluster) wantWholeCopy() {
	c.t.Helper()
	<-c.leaving.node.Gone()
	c.leaving.close()
	copies := must[[]string](c.t)(filepath.Glob(filepath.Join(audittrail.RemovedDir(c.cfg.AuditFile, "n2"), "audit.log*")))
	if len(copies) != 1 {
		c.t.Fatalf("n1 has the copies %v", copies)
	}
	got := must[[]byte](c.t)(os.ReadFile(copies[0]))
	want := must[[]byte](c.t)(os.ReadFile(c.leaving.cfg.AuditFile))
	if string(got) != string(want) || !strings.Contains(string(got), "audit-end") {
		c.t.Errorf("the copy has %d of %d bytes, or no end", len(got), len(want))
	}
}

func TestANodeWhoseLogHasEndedRefusesAuditedCallsButFinishesItsRemoval(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newLeavingCluster(t, "none")
		c.drain()
		before := c.node.DirectoryView().Settings
		late := c.changeSettingAfter(4 * time.Second)
		c.retire()
		if got := c.operate("POST", "/v1/sys/backups", strings.NewReader("{}")); got != 503 {
			t.Errorf("a backup gets %d, want 503", got)
		}
		if got := <-late; got != 503 || c.node.DirectoryView().Settings != before {
			t.Errorf("a change whose body came after the end gets %d, want 503 and no effect", got)
		}
		if got := c.operate("GET", "/v1/sys/settings", nil); got != 200 {
			t.Errorf("a call without an audit entry gets %d", got)
		}
		if got := c.operate("DELETE", "/v1/sys/nodes/n2", nil); got != 200 {
			t.Errorf("its own removal gets %d", got)
		}
		c.wantWholeCopy()
	})
}

func TestTheEndOfALogWaitsForACallInFlight(t *testing.T) {
	if testing.Short() {
		t.Skip("two nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		c := newLeavingCluster(t, "continuous")
		c.drain()
		c.machine.fsync.Store(int64(300 * time.Millisecond))
		status := c.changeSettingAfter(0)
		<-time.After(50 * time.Millisecond)
		c.retire()
		if got := <-status; got != 200 {
			t.Errorf("got %d, want 200", got)
		}
		c.wantWholeCopy()
	})
}

func TestALeavingNodeWaitsWhileASlowCopyAdvances(t *testing.T) {
	if testing.Short() {
		t.Skip("copies a large log")
	}
	bubble(t, func(t *testing.T) {
		c := newLeavingCluster(t, "continuous")
		c.drain()
		c.leaving.node.FillAuditLog(20 << 20)
		c.machine.latency.Store(int64(20 * time.Millisecond))
		if err := c.node.Retire(t.Context(), "n2"); !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			t.Errorf("got %v, want the copy to outlast the call", err)
		}
		c.wantWholeCopy()
	})
}

func TestANodeIsRemovedAtOnceIfNoNodeCanTakeItsLog(t *testing.T) {
	if testing.Short() {
		t.Skip("two nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		c := newLeavingCluster(t, "continuous")
		c.drain()
		c.must(os.WriteFile(filepath.Dir(audittrail.RemovedDir(c.cfg.AuditFile, "n2")), nil, 0o600))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		c.must(c.node.Operators().Remove(ctx, "dev", "n2", false))
		c.leaving.waitLog("was not handed over")
	})
}

func TestAnEmptyNodeHandsItsLogOverWithoutADrain(t *testing.T) {
	if testing.Short() {
		t.Skip("two nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		c := newLeavingCluster(t, "continuous")
		c.awaitEmpty()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		c.must(c.node.Operators().Remove(ctx, "dev", "n2", false))
		c.wantWholeCopy()
	})
}

func TestAnUndrainedNodeServesAgainIfItsRemovalIsRefused(t *testing.T) {
	if testing.Short() {
		t.Skip("two nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		c := newLeavingCluster(t, "continuous")
		person := c.deposit(ada)
		c.awaitEmpty()
		c.retire()
		c.leaving.call("GET", "/v1/subjects/"+person.ID, "").want(t, 503, "unavailable")
		c.must(c.node.Operators().Drain(t.Context(), "dev", "n1", false, false)) // n2 gets the replicas
		c.leaving.waitLog("serves again")
		c.must(c.node.Operators().Drain(t.Context(), "dev", "n1", false, true))
		await(t, "n2 is ready", func() bool { return c.leaving.node.CheckReady() == nil })
		c.wantHeadAfterEnd()
		c.leaving.call("GET", "/v1/subjects/"+person.ID, "").want(t, 200, "")
		if got := <-c.changeSettingAfter(0); got != 200 {
			t.Errorf("a change gets %d", got)
		}

		c.drain()
		c.must(c.node.Operators().Remove(t.Context(), "dev", "n2", false))
		c.wantWholeCopy()
	})
}

// The other nodes refuse a removed node, so a read that reached them waited for seconds, and delayed the exit.
func TestANodeWhoseLogHasEndedRefusesAReadWithoutAskingOtherNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("two nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		c := newLeavingCluster(t, "continuous")
		person := c.deposit(ada)
		c.awaitEmpty()
		c.retire()
		c.crash()
		began := time.Now()
		c.leaving.call("GET", "/v1/subjects/"+person.ID, "").want(t, 503, "unavailable")
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the refusal took %v", took)
		}
	})
}

// wantHeadAfterEnd checks that the directory has a head of n2 that follows the end of its log. Without one, a copy with that
// end passes for the whole log.
func (c *leavingCluster) wantHeadAfterEnd() {
	c.t.Helper()
	log := string(must[[]byte](c.t)(os.ReadFile(c.leaving.cfg.AuditFile)))
	before, _, ended := strings.Cut(log, audit.ActionEnd)
	end := uint64(strings.Count(before, "\n") + 1)
	heads := must[[]sysapi.AuditHead](c.t)(c.node.Operators().AuditHeads(c.t.Context()))
	follows := func(h sysapi.AuditHead) bool { return h.Node == "n2" && h.Seq > end }
	if !ended || !slices.ContainsFunc(heads, follows) {
		c.t.Errorf("no head follows the end, which is entry %d: %+v", end, heads)
	}
}

func TestANodeThatStartsAfterTheEndOfItsLogReportsAHeadBeforeItServes(t *testing.T) {
	if testing.Short() {
		t.Skip("two nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		c := newLeavingCluster(t, "continuous")
		c.drain()
		await(t, "n2 knows of its drain", func() bool {
			self, _ := c.leaving.node.DirectoryView().Node("n2")
			return self.Emptying()
		})
		c.leaving.close()
		c.leaving = c.start("n2")
		c.leaving.waitReady()
		c.wantHeadAfterEnd()
	})
}
