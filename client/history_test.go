package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/internal/fallback"
)

func allNodes(n fakeNode) [3]fakeNode { return [3]fakeNode{n, n, n} }

// renderPages reads a name count times, and returns how the last read went.
func renderPages(t *testing.T, c *Client, count int, deadline time.Duration) (took time.Duration, err error) {
	t.Helper()
	for range count {
		begun := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		_, err = c.Names(ctx, []string{adaID}, "name", "Customer", Query{})
		cancel()
		took = time.Since(begun)
	}
	synctest.Wait()
	return took, err
}

func TestADeadlineDoesNotMultiplyTheLoadOfSlowNodes(t *testing.T) {
	for _, delay := range []time.Duration{900 * ms, 1400 * ms, 4 * time.Second, time.Hour} {
		for _, deadline := range []time.Duration{time.Second, 6 * time.Second} {
			nodes := allNodes(fakeNode{delay: delay, ready: true})
			withCluster(t, Config{}, nodes, func(t *testing.T, c *Client, f *fakeCluster) {
				renderPages(t, c, 10, deadline)
				f.requests()
				_, err := renderPages(t, c, 100, deadline)
				if got := len(f.requests()); got < 100 || got > 110 || (err == nil) != (delay < deadline) {
					t.Errorf("delay %v, deadline %v: %d requests for 100 pages, %v", delay, deadline, got, err)
				}
			})
		}
	}
}

func TestTheClientLeavesTheLastSlowNode(t *testing.T) {
	withCluster(t, Config{}, allNodes(fakeNode{delay: time.Second}), func(t *testing.T, c *Client, f *fakeCluster) {
		renderPages(t, c, 10, time.Minute)
		f.set([3]fakeNode{{delay: time.Second}, {delay: time.Second}})
		if took, err := renderPages(t, c, trialEvery, time.Minute); took != 0 || err != nil {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestOnlyPagesStopRetryingInAnOutage(t *testing.T) {
	refusing := allNodes(fakeNode{status: 503, cutOff: true})
	withCluster(t, Config{}, refusing, func(t *testing.T, c *Client, f *fakeCluster) {
		wantRetries := func(when string, want bool) {
			took, err := renderPages(t, c, 1, 6*time.Second)
			if (took > 0) != want || !errors.Is(err, cloakroom.ErrUnavailable) {
				t.Errorf("%s: got %v after %v", when, err, took)
			}
		}
		renderPages(t, c, 1, time.Second)
		wantRetries("after a second", true)
		wantRetries("in the outage", false)
		f.requests()
		if err := resolveOf(1)(t.Context(), c); len(f.requests()) != 7 {
			t.Errorf("Resolve did not use its retries: %v", err)
		}
		<-time.After(forgetAfter + time.Second)
		wantRetries("after a pause", true)
		f.set([3]fakeNode{refusing[0], {}, refusing[0]})
		if _, err := renderPages(t, c, 1, time.Second); err != nil {
			t.Errorf("the first page after the outage: %v", err)
		}
		f.set(refusing)
		wantRetries("after a success", true)
	})
}

func TestSlowRefusalsStopPagesOnlyIfNoNodeIsReady(t *testing.T) {
	for _, ready := range []bool{true, false} {
		nodes := allNodes(fakeNode{delay: 5 * time.Second, status: 503, ready: ready, cutOff: !ready})
		withCluster(t, Config{Total: 7 * time.Second}, nodes, func(t *testing.T, c *Client, _ *fakeCluster) {
			ctx := fallback.With(t.Context()) // as the gateway checks a session
			c.Get(ctx, parse(t, adaID), nameQuery)
			_, err := c.Get(ctx, parse(t, adaID), nameQuery)
			if errors.Is(err, errHang) == ready || givesUp(t.Context(), c) == ready {
				t.Errorf("ready %t: got %v", ready, err)
			}
		})
	}
}

func TestAShortDeadlineStopsNoPatientCaller(t *testing.T) {
	nodes := allNodes(fakeNode{delay: 5 * time.Second})
	withCluster(t, Config{}, nodes, func(t *testing.T, c *Client, _ *fakeCluster) {
		if took, err := renderPages(t, c, 4, time.Second); took != 0 || !errors.Is(err, errHang) {
			t.Errorf("the fourth short page: got %v after %v", err, took)
		}
		if _, err := renderPages(t, c, 1, 6*time.Second); err != nil {
			t.Errorf("the patient page: %v", err)
		}
	})
}

func TestASlowWriteSucceedsAfterPagesHaveGivenUp(t *testing.T) {
	nodes := allNodes(fakeNode{delay: 4 * time.Second})
	withCluster(t, Config{}, nodes, func(t *testing.T, c *Client, _ *fakeCluster) {
		renderPages(t, c, 4, time.Second)
		if err := putOne(fallback.With(t.Context()), c); err != nil {
			t.Error(err)
		}
	})
}
