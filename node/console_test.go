package node_test

import (
	"encoding/json"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// operatorClients opens the operator port. It returns a function that makes a client for a token.
func (h *testNode) operatorClients() func(token string) *client.Client {
	path := filepath.Join(h.t.TempDir(), "s")
	listener, err := net.Listen("unix", path)
	if err == nil {
		err = h.node.ServeOperators(listener)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return func(text string) *client.Client {
		token, err := client.NewToken([]byte(text))
		if err != nil {
			h.t.Fatal(err)
		}
		c, err := client.New(client.Config{Addr: "unix:" + path, Token: token, Retries: -1})
		if err != nil {
			h.t.Fatal(err)
		}
		h.t.Cleanup(c.Close)
		return c
	}
}

func TestOnlyALiveTokenSeesItsGrant(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	h := mustStart(t, func(cfg *node.Config) {
		cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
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
	ahead.Store(int64(2 * time.Hour))
	for _, name := range []string{"suspended", "revoked", "expired", "unknown"} {
		if _, err := as("token-" + name).Caller(ctx); !errors.Is(err, cloakroom.ErrUnauthenticated) {
			t.Errorf("%s: got %v, want 401", name, err)
		}
	}
	if got := strings.Count(h.node.AuditLines(), `"outcome":"unauthenticated"`); got != 4 {
		t.Errorf("the audit log has %d refusals, want 4:\n%s", got, h.node.AuditLines())
	}
}

func TestOneStatusCountsForAllNodes(t *testing.T) {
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
