package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// operatorSocket opens the operator port on a unix socket, and returns its path. A bubble cannot use it.
func (h *testNode) operatorSocket() string {
	path := filepath.Join(h.t.TempDir(), "s")
	if err := h.node.ServeOperators(must[net.Listener](h.t)(net.Listen("unix", path))); err != nil {
		h.t.Fatal(err)
	}
	return path
}

func (h *testNode) operatorTransport() *http.Transport {
	path := h.operatorSocket()
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", path) }}
	h.t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// operatorClients opens the operator port. It returns a function that makes a client for a token.
func (h *testNode) operatorClients() func(token string) *client.Client {
	path := h.operatorSocket()
	return func(token string) *client.Client {
		return h.clientWith(token, func(cfg *client.Config) { cfg.Addr, cfg.Transport, cfg.Retries = "unix:"+path, nil, -1 })
	}
}

func TestOnlyALiveTokenSeesItsGrant(t *testing.T) {
	t.Parallel()
	var wall clock
	h := mustStart(t, func(cfg *node.Config) {
		cfg.Now = wall.now
		for _, name := range []string{"suspended", "revoked", "expired"} {
			grantTo(cfg, name, actions.Events)
		}
		cfg.Principals[len(cfg.Principals)-1].Grant.Expires = time.Now().Add(time.Hour).Unix()
	})
	as, ctx := h.operatorClients(), t.Context()
	before := h.node.AuditLines()
	got, err := as("token-expired").Caller(ctx)
	if err != nil || got.Name != "expired" || !slices.Equal(got.Actions, []string{"events"}) || !got.AllFields || got.Expires == "" || got.TokenHash != "" {
		t.Errorf("got %+v, %v", got, err)
	}
	dev := as(allToken)
	_, statusErr := dev.Status(ctx)
	_, nodesErr := dev.Nodes(ctx)
	_, principalsErr := dev.Principals(ctx)
	_, requestsErr := dev.Requests(ctx)
	_, approvalsErr := dev.Approvals(ctx)
	if err := errors.Join(statusErr, nodesErr, principalsErr, requestsErr, approvalsErr); err != nil {
		t.Fatal(err)
	}
	if after := h.node.AuditLines(); after != before {
		t.Errorf("the calls that a console repeats fill the audit log: %s", after[len(before):])
	}

	if err := errors.Join(dev.SuspendPrincipal(ctx, "suspended"), dev.RevokePrincipal(ctx, "revoked")); err != nil {
		t.Fatal(err)
	}
	wall.set(2 * time.Hour)
	for _, name := range []string{"suspended", "revoked", "expired", "unknown"} {
		if _, err := as("token-" + name).Caller(ctx); !errors.Is(err, cloakroom.ErrUnauthenticated) {
			t.Errorf("%s: got %v, want 401", name, err)
		}
	}
	if got := strings.Count(h.node.AuditLines(), `"outcome":"unauthenticated"`); got != 4 {
		t.Errorf("the audit log has %d refusals, want 4:\n%s", got, h.node.AuditLines())
	}
}

func TestStatusFromOneNodeIncludesTheCountersOfEveryNode(t *testing.T) {
	t.Parallel()
	var u uptime
	nodes := mustStartCluster(t, 3, func(cfg *node.Config) { cfg.Uptime = u.now })
	var id string
	for range 5 {
		id = nodes[1].deposit(ada).ID
	}
	nodes[2].call("GET", "/v1/subjects/"+id, "", "Cloakroom-Consistency", "linearizable").want(t, 200, "")
	nodes[2].call("GET", "/v1/subjects/"+newID(), "").want(t, 404, "not-found")
	nodes[2].call("GET", "/v1/schema", "").want(t, 200, "")
	dev := nodes[0].operatorClients()(allToken)
	await(t, "the status has the counts of every node", func() bool {
		var status struct{ Nodes []sysapi.NodeStatus }
		document, err := dev.Status(t.Context())
		if err != nil || json.Unmarshal(document, &status) != nil {
			t.Fatalf("%v: %s", err, document)
		}
		var counts [][2]uint64
		people, memory := 0, true
		for _, n := range status.Nodes {
			counts, people, memory = append(counts, [2]uint64{n.Reads, n.Writes}), people+n.People, memory && n.MemoryUsed > 0
		}
		return slices.Equal(counts, [][2]uint64{{0, 0}, {0, 5}, {1, 0}}) && people == 5 && memory
	})

	if err := errors.Join(nodes[1].node.Kill(), nodes[2].node.Kill()); err != nil {
		t.Fatal(err)
	}
	await(t, "the view has expired", func() bool {
		u.advance(time.Minute)
		_, err := dev.Principals(t.Context())
		return errors.Is(err, cloakroom.ErrDirectoryStale)
	})
	if got, err := dev.Caller(t.Context()); err != nil || got.Name != "dev" {
		t.Errorf("without a majority: got %+v, %v", got, err)
	}
}
