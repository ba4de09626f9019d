package api

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node/internal/access"
	"cloakroom/securemem"
)

// By themselves, these tests send their reads down the direct path. [startServer] turns it off
// for the subtests of this one.
func TestServerTestsAlsoPassWithTheDirectPathDisabled(t *testing.T) {
	for _, test := range []func(*testing.T){
		TestInvalidRequestsGetTheirProblemAndNeverReachTheService,
		TestServiceErrorsMapToProblemsAndUnknownCausesAreOnlyLogged,
		TestAPanicGets500AndClosesTheConnection,
		TestDepositHeadersAndFieldsReachTheServiceIntact,
		TestRequestKeepsNothingOfThePreviousOne,
		TestAReplyKeepsItsContentWhenItOutgrowsItsBuffer,
		TestReadsHaveLessTime,
		TestARequestGets503WhenGuardedMemoryIsExhausted,
		TestOrdinaryRequestsAreServed,
		TestAReadWithAMatchingIfNoneMatchGets304,
		TestWWWAuthenticateDistinguishesInvalidTokenFromInsufficientScope,
		TestIdleConnectionIsClosed,
		TestStalledBodyIsCutOff,
		TestSlowReaderIsCutOff,
		TestExcessRequestsGet503WithoutTakingGuardedMemory,
		TestIdleConnectionsOfOnePrincipalMakeWay,
		TestConnectionsInUseDoNotMakeWay,
		TestAConnectionStaysOpenAfterServedAndRefusedRequests,
		TestPipelinedRequestsAreAllAnswered,
		TestResponseHeaderAndBodyAreSentInOneWrite,
		TestCloseWaitsForRequests,
		TestAbortClosesConnectionsUnansweredAndQuiesceWaitsForHandlers,
		TestStopAnswersAcceptedConnections,
		TestAStopWaitsForTheRestOfARecord,
		TestAStopIsNotHeldUpByOneByte,
		TestUnauthenticatedBodyIsNotAwaited,
		TestCloseReportsAReadThatItCutOff,
		TestASlowHeaderAfterAReadIsCutOff,
		TestATokenIsCheckedAgainAfterAWait,
	} {
		t.Run("", test)
	}
}

func TestSimpleRequestsUseTheDirectPathEvenAfterNetHTTPServedOthers(t *testing.T) {
	for _, f := range []*testServer{startServer(t, new(fakeService)), startTLS(t, new(fakeService))} {
		if f.client != nil {
			f.client.DynamicRecordSizingDisabled = true // or the longest header would take two records
		}
		c := f.dial()
		r := bufio.NewReader(c)
		ask := func(name string, status int, handled int64, pieces ...string) {
			for _, piece := range pieces {
				io.WriteString(c, piece)
			}
			if a, got := readTestResponse(t, r, "POST"), f.handled.Swap(0); a.status != status || got != handled {
				t.Errorf("%s: status %d, and net/http served %d; want %d and %d", name, a.status, got, status, handled)
			}
		}
		for name, text := range usualRequests() {
			status := 200
			if name == "a deposit" {
				status = 201
			}
			ask(name, status, 0, text)
			ask("a change", 200, 1, request("PUT", sub, depositBody))
			ask(name+", in two packets", status, 0, strings.SplitAfter(text, "\r\n\r\n")...)
			ask("chunks", 200, 1, request("POST", "/v1/resolve", chunked(okIDs, 7), "Transfer-Encoding: chunked"))
		}
		ask("the largest page", 200, 0, request("POST", "/v1/resolve", manyIDs(1000)))
		waitFor(t, "the idle connection to hold no guarded memory", func() bool { return f.server.pool.Stats().InUse == 0 })
	}
}

func TestADirectReadAllocatesNothing(t *testing.T) {
	if info, _ := debug.ReadBuildInfo(); slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("sync.Pool drops items under the race detector")
	}
	c := startServer(t, fastService()).dial()
	r := bufio.NewReader(c)
	for _, text := range []string{request("POST", "/v1/resolve", manyIDs(200)), request("GET", sub+"?fields=a,b", "")} {
		if n := testing.AllocsPerRun(200, func() { roundTrip(c, r, bytesOf(text)) }); n != 0 {
			t.Errorf("%.4s: %v allocations", text, n)
		}
	}
}

func TestAReadIsWipedFromTheBuffersBeforeItIsServed(t *testing.T) {
	for _, open := range []func(testing.TB, *fakeService, ...func(*Config)) *testServer{startServer, startTLS} {
		f := open(t, &fakeService{entered: make(chan struct{}), blocked: make(chan struct{})})
		c := f.dial()
		for _, text := range []string{request("GET", sub, ""), request("POST", "/v1/resolve", pageOf(slices.Repeat([]string{quotedID}, 150)...))} {
			io.WriteString(c, text)
			<-f.service.entered
			if held := slices.Concat(f.conns[0].reader, input(f.conns[0])); bytes.Contains(held, []byte(testID)) || bytes.Contains(held, []byte(testToken)) {
				t.Errorf("%.4s: an id or the token is left", text)
			}
			f.service.blocked <- struct{}{}
			readTestResponse(t, bufio.NewReader(c), "GET")
		}
	}
}

func TestASlowHeaderAfterAReadIsCutOff(t *testing.T) {
	f := startServer(t, new(fakeService), withLimits(func(l *Limits) { l.Header = 50 * time.Millisecond }))
	c := f.dial()
	io.WriteString(c, request("GET", sub, "")+resolveLine)
	if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the header got the time of an idle connection")
	}
}

func TestCloseReportsAReadThatItCutOff(t *testing.T) {
	f := startServer(t, &fakeService{entered: make(chan struct{}), blocked: make(chan struct{})})
	defer close(f.service.blocked)
	c := f.dial()
	io.WriteString(c, request("GET", "/livez", "")) // net/http now takes the connection for idle
	readTestResponse(t, bufio.NewReader(c), "GET")
	io.WriteString(c, request("GET", sub, ""))
	<-f.service.entered
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if err := f.server.Close(over); !errors.Is(err, context.Canceled) {
		t.Errorf("Close: %v", err)
	}
}

// oneTimeTokenService accepts a token once.
type oneTimeTokenService struct {
	Callers
	used atomic.Bool
}

func (r *oneTimeTokenService) Authenticate(token []byte, _ string) (*access.Caller, error) {
	if r.used.Swap(true) {
		return nil, cloakroom.ErrUnauthenticated
	}
	return r.Callers.Authenticate(token, "")
}

func TestATokenIsCheckedAgainAfterAWait(t *testing.T) {
	service := &oneTimeTokenService{Callers: new(fakeService)}
	f := startServer(t, new(fakeService), func(c *Config) {
		c.Callers, c.Limits = service, Limits{Stall: waitTimeout, Body: waitTimeout, Request: waitTimeout}
	})
	c, text := f.dial(), request("POST", "/v1/resolve", okIDs)
	io.WriteString(c, strings.TrimSuffix(text, okIDs))
	waitFor(t, "the first check", service.used.Load)
	io.WriteString(c, okIDs)
	checkProblem(t, readTestResponse(t, bufio.NewReader(c), "POST"), 401, "unauthenticated")

	service.used.Store(false)
	pool := f.server.pool
	var taken []*securemem.Buffer
	for range pool.Stats().Total / pool.MaxBuffer() {
		buf, err := pool.More(t.Context(), pool.MaxBuffer())
		if err != nil {
			t.Fatal(err)
		}
		taken = append(taken, buf)
	}
	io.WriteString(c, text)
	waitFor(t, "the wait for memory", func() bool { return pool.Stats().Waiting == 1 })
	for _, buf := range taken {
		buf.Release()
	}
	checkProblem(t, readTestResponse(t, bufio.NewReader(c), "POST"), 401, "unauthenticated")
}

func TestDateHeaderIsReformattedWhenTheSecondChanges(t *testing.T) {
	var d date
	d.of(time.Unix(0, 0))
	if got, want := string(d.of(time.Unix(1, 0))), "Thu, 01 Jan 1970 00:00:01 GMT"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
