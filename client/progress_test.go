package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/client"
)

// counting is a node that takes ten minutes to list duplicates or to change the schema. It answers other calls until it hangs.
type counting struct {
	hangsAt    time.Time
	denyStatus bool
	denied     atomic.Int64
}

func (n *counting) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Body != nil {
		defer req.Body.Close()
	}
	var took time.Duration
	status, body := http.StatusOK, "{}"
	switch path := req.URL.Path; {
	case path == "/v1/sys/status" && n.denyStatus:
		n.denied.Add(1)
		status, body = http.StatusForbidden, `{"type":"/problems/denied","status":403}`
	case path == "/v1/sys/status":
		body = `{"progress":{"field":"email","percent":40}}`
	case path != "/livez":
		took = 10 * time.Minute
	}
	if time.Now().Add(took).After(n.hangsAt) {
		took = 24 * time.Hour
	}
	select {
	case <-time.After(took):
	case <-req.Context().Done():
		return nil, context.Cause(req.Context())
	}
	return &http.Response{StatusCode: status, Header: http.Header{}, Request: req,
		ContentLength: int64(len(body)), Body: io.NopCloser(strings.NewReader(body))}, nil
}

func TestACheckForDuplicatesLastsWhileTheNodeAnswers(t *testing.T) {
	calls := []func(context.Context, *client.Client) error{
		func(ctx context.Context, c *client.Client) error { _, err := c.Duplicates(ctx); return err },
		func(ctx context.Context, c *client.Client) error { _, err := c.CanonicalDuplicates(ctx); return err },
		func(ctx context.Context, c *client.Client) error {
			_, err := c.SetSchema(ctx, []byte("{}"))
			return err
		},
	}
	forty := []client.Progress{{Field: "email", Percent: 40}}
	for _, test := range []struct {
		name                 string
		hangsAfter, takes    time.Duration
		denyStatus, noReport bool
		reports              []client.Progress
		want                 error
	}{
		{name: "it shows progress", hangsAfter: time.Hour, takes: 10 * time.Minute, reports: forty},
		{name: "the status is denied", hangsAfter: time.Hour, takes: 10 * time.Minute, denyStatus: true, reports: []client.Progress{{}}},
		{name: "the node hangs", hangsAfter: 61 * time.Second, takes: 90 * time.Second, reports: forty, want: context.DeadlineExceeded},
		{name: "nobody wants progress", hangsAfter: time.Hour, takes: 30 * time.Second, noReport: true, want: context.DeadlineExceeded},
	} {
		for _, call := range calls {
			synctest.Test(t, func(t *testing.T) {
				node := &counting{hangsAt: time.Now().Add(test.hangsAfter), denyStatus: test.denyStatus}
				cfg := client.Config{Addr: "127.0.0.1:1", Transport: node, Total: 30 * time.Second}
				var reports []client.Progress
				if !test.noReport {
					cfg.Progress = func(p client.Progress) { reports = append(reports, p) }
				}
				c, err := client.New(cfg)
				if err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				err = call(t.Context(), c)
				if took := time.Since(began); !errors.Is(err, test.want) || took != test.takes {
					t.Errorf("%s: after %v: %v", test.name, took, err)
				}
				if reports = slices.Compact(reports); !slices.Equal(reports, test.reports) || node.denied.Load() > 1 {
					t.Errorf("%s: got %v, and %d denials", test.name, reports, node.denied.Load())
				}
			})
		}
	}
}
