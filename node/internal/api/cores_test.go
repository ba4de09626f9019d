package api

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// coreTest runs reads on a processor with two cores.
type coreTest struct {
	*cores
	principals map[string]*principal
	requests   sync.WaitGroup
	started    chan string
}

func withCores(t *testing.T, test func(*testing.T, *coreTest)) {
	synctest.Test(t, func(t *testing.T) {
		c := &coreTest{cores: newCores(2), principals: map[string]*principal{}, started: make(chan string, 100)}
		test(t, c)
		c.requests.Wait()
		if c.running != 0 || len(c.waiting) != 0 {
			t.Errorf("%d turns still run, and %d wait", c.running, len(c.waiting))
		}
	})
}

// read starts a read with a body of that length. work runs during its turn.
func (c *coreTest) read(name string, length int, work func(*coreTurn)) {
	if c.principals[name] == nil {
		c.principals[name] = new(principal)
	}
	own := &coreTurn{cores: c.cores}
	own.begin(c.principals[name], time.Now())
	c.requests.Go(func() {
		defer own.end()
		own.takeFor(length)
		c.started <- name
		work(own)
	})
	synctest.Wait()
}

// visit lets another principal read one page.
func (c *coreTest) visit() { c.note(new(principal), time.Now()) }

func workFor(d time.Duration) func(*coreTurn) { return func(*coreTurn) { <-time.After(d) } }

const largeBody = pageBodyBytes + 1

func TestLargeReadsAndFloodsWaitForACoreButOrdinaryPagesDoNot(t *testing.T) {
	for name, c := range map[string]struct {
		length, reads int
		visitAgo      time.Duration
		want          int // reads that begin at once
	}{
		"a lone job":            {largeBody, 10, presenceTime, 4},
		"a job beside a site":   {largeBody, 10, 0, 1},
		"the pages of a site":   {pageBodyBytes, 90, presenceTime, 90},
		"pages beside a site":   {pageBodyBytes, 32, 0, 32},
		"a flood beside a site": {pageBodyBytes, 90, 0, 32 + 4},
	} {
		withCores(t, func(t *testing.T, q *coreTest) {
			q.visit()
			<-time.After(c.visitAgo)
			for range c.reads {
				q.read("job", c.length, workFor(time.Millisecond))
			}
			if got := len(q.started); got != c.want {
				t.Errorf("%s: %d reads have begun, want %d", name, got, c.want)
			}
		})
	}
}

func TestPrincipalsTakeTurnsForTheCores(t *testing.T) {
	withCores(t, func(t *testing.T, c *coreTest) {
		c.visit()
		for _, name := range strings.Split("aaaabbc", "") {
			c.read(name, largeBody, workFor(time.Millisecond))
		}
		got := ""
		for range 7 {
			got += <-c.started
		}
		if want := "abcabaa"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestAReadHoldsItsCoreForABoundedTimeAndNotDuringRemoteCalls(t *testing.T) {
	const long = time.Minute
	for name, c := range map[string]struct {
		work func(*coreTurn)
		want time.Duration
	}{
		"it computes for ever": {workFor(long), maxCoreWait},
		"it waits for another node": {func(own *coreTurn) {
			ctx := &deadline{parent: context.Background(), at: time.Now().Add(long), core: own}
			defer ctx.end()
			<-ctx.Done()
		}, 0},
		"it waits for the disk": {func(own *coreTurn) {
			own.BeginAudit()
			defer own.EndAudit()
			<-time.After(long)
		}, maxAuditTime},
		"it computes after a quick audit": {func(own *coreTurn) {
			own.BeginAudit()
			own.EndAudit()
			<-time.After(20 * time.Millisecond)
		}, 20 * time.Millisecond},
	} {
		withCores(t, func(t *testing.T, q *coreTest) {
			q.visit()
			began := time.Now()
			q.read("job", largeBody, c.work)
			q.read("job", largeBody, workFor(0))
			<-q.started
			<-q.started
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: the next read has waited %v, want %v", name, got, c.want)
			}
		})
	}
}

// coreUse returns how many turns have begun, and how many still run.
func (f *testServer) coreUse() (begun uint64, running int) {
	c := f.server.turns.cores
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clock, c.running
}

func TestAReadHoldsNoCoreWhileItWaitsForItsClient(t *testing.T) {
	service := &fakeService{
		values:  map[string]string{"name": strings.Repeat("x", 500)},
		entered: make(chan struct{}),
		blocked: make(chan struct{}),
	}
	f := startServer(t, service, func(cfg *Config) { cfg.Listener = smallSendBuffers{cfg.Listener} })
	text := request("POST", "/v1/resolve", resolveBody(randomIDs(400), `"name"`))
	client := f.dial()
	defer client.Close()
	client.(*net.TCPConn).SetReadBuffer(4 << 10)

	client.Write([]byte(text[:len(text)-1]))
	waitFor(t, "the stalled upload to leave its core", func() bool {
		begun, running := f.coreUse()
		return begun == 1 && running == 0
	})

	client.Write([]byte(text[len(text)-1:]))
	<-service.entered
	if _, running := f.coreUse(); running != 1 {
		t.Errorf("%d turns run while the service works, want 1", running)
	}

	close(service.blocked)
	client.Read(make([]byte, 1))
	if _, running := f.coreUse(); running != 0 {
		t.Errorf("%d turns run while the client reads slowly", running)
	}
}

type smallSendBuffers struct{ net.Listener }

func (l smallSendBuffers) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		err = c.(*net.TCPConn).SetWriteBuffer(4 << 10)
	}
	return c, err
}
