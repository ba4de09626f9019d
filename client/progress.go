package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

// Progress says how far a node has checked the stored values of a field for duplicates.
type Progress = sysapi.Progress

// progressEvery is the longest pause between two questions about the progress of a call.
const progressEvery = 2 * time.Second

// withAttemptTimeout returns the context of one attempt, which ends after limit. If the call reports its
// progress, each answer of the node starts that time again.
func (c *Client) withAttemptTimeout(
	ctx context.Context, to *endpoint, call *call, limit time.Duration,
) (context.Context, context.CancelFunc) {
	if call.trial != nil {
		return withRunningTimeout(ctx, limit)
	}
	if !c.reportsProgress(call) {
		return context.WithTimeout(ctx, limit)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	silence := time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	var asking sync.WaitGroup
	asking.Go(func() { // ends with ctx
		c.followProgress(ctx, to, min(limit/4, progressEvery), func(p Progress) {
			silence.Reset(limit)
			c.cfg.Progress(p)
		})
	})
	return ctx, func() {
		cancel(nil)
		asking.Wait()
		silence.Stop()
	}
}

func (c *Client) reportsProgress(call *call) bool { return call.long && c.cfg.Progress != nil }

// followProgress asks a node for its progress after each pause, and passes the answers to report, until ctx ends.
// Without the right to read the status, it asks only whether the node is alive.
func (c *Client) followProgress(ctx context.Context, to *endpoint, pause time.Duration, report func(Progress)) {
	path := "/v1/sys/status"
	for wait.For(ctx, pause) == nil {
		answer, err := c.exchange(ctx, to, &call{method: http.MethodGet, path: path, begun: time.Now()})
		if errors.Is(err, cloakroom.ErrDenied) {
			path = "/livez"
		}
		if !isAnswer(err) {
			continue
		}
		var status struct{ Progress Progress }
		if err == nil {
			_ = json.Unmarshal(answer.body, &status) // an answer without progress shows that the node is alive
		}
		report(status.Progress)
	}
}
