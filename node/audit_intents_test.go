package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/audit"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
)

// wantOutcomes fails the test for each intent in the node's audit log that no outcome follows. It waits only for the steps of a
// key rotation, which run in the background.
func (h *testNode) wantOutcomes() {
	h.t.Helper()
	isRotationStep := func(line string) bool { return strings.Contains(line, `"action":"rotation-step"`) }
	var log string
	await(h.t, "each step of the key rotation has its outcome", func() bool {
		log = h.completeAuditLines()
		return !slices.ContainsFunc(openIntents(h.t, log), isRotationStep)
	})
	wantOutcomesIn(h.t, log)
}

// completeAuditLines returns the node's audit log, without a line that is still being written.
func (h *testNode) completeAuditLines() string {
	if h.cfg.AuditFile == "" {
		return h.node.AuditLines()
	}
	log := string(must[[]byte](h.t)(os.ReadFile(h.cfg.AuditFile)))
	return log[:strings.LastIndexByte(log, '\n')+1]
}

func wantOutcomesIn(t *testing.T, log string) {
	t.Helper()
	for _, line := range openIntents(t, log) {
		t.Errorf("no outcome follows %s", line)
	}
}

// openIntents returns the lines of the intents that no outcome follows.
func openIntents(t *testing.T, log string) []string {
	t.Helper()
	open := map[[3]string]string{}
	for line := range strings.Lines(log) {
		var e struct{ Request, Principal, Action, Target, Outcome string }
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		key := [3]string{e.Request, e.Action, ""}
		if e.Target != "" { // a node's own entries do not share a request
			key = [3]string{e.Principal, e.Action, e.Target}
		}
		delete(open, [3]string{e.Request, e.Action, ""}) // the target may be known only from the body
		delete(open, key)
		if e.Outcome == "intent" {
			open[key] = line
		}
	}
	return slices.Collect(maps.Values(open))
}

// afterAudit is called after each audit entry of a request.
type afterAudit func()

func (afterAudit) BeginAudit() {}
func (f afterAudit) EndAudit() { f() }

func TestAUniqueValueTakeoverThatLosesToAClaimIsAuditedAsAConflict(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail)
		first := h.deposit(signUp("a@example.org"))
		claimed := false
		req := &api.Request{Caller: must[*access.Caller](t)(h.node.APICallers().Authenticate([]byte(allToken), ""))}
		req.Core = afterAudit(func() {
			if !claimed && strings.Contains(h.node.AuditLines(), "unique-takeover") {
				claimed = true
				h.wantClaim("claimed", first)
			}
		})
		email := api.FieldValue{Name: []byte("email"), Kind: api.String, Value: []byte("a@example.org")}
		_, err := h.node.APIRoutes().Writer.Deposit(t.Context(), &api.WriteRequest{Request: req}, &api.Deposit{Fields: []api.FieldValue{email}})
		if !claimed || !errors.Is(err, cloakroom.ErrValueTaken) {
			t.Fatalf("got %v, want the claim to win", err)
		}
		h.wantOutcomes()
		for _, e := range h.historyOf(first) {
			if e.Action == "unique-takeover" && e.Outcome != "conflict" {
				t.Errorf("the history has %+v", e)
			}
		}
	})
}

func TestAnAuditedIntentGetsAnOutcomeEntryEvenIfItsRequestIsCanceled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withAuditFile(t))
		ctx, leave := context.WithCancel(t.Context())
		leave()
		grant := policy.Grant{Actions: actions.NewSet(actions.Erase), Fields: policy.AllFields(), Domains: policy.AllDomains()}
		g := h.node.Gate()
		for i := range byte(20) { // the log may be faster than the caller
			e := &gate.Entry{Entry: audit.Entry{RequestID: [16]byte{0xff, i}, Principal: "dev", Action: "erase"}}
			must[policy.Decision](t)(e.Authorize(&grant, nil, &policy.Request{Action: actions.Erase, NoFields: true}, 0))
			if g.Intent(ctx, e) == nil {
				_ = g.Finish(e, ctx.Err())
			}
		}
		h.deposit(ada) // its entries follow the others
		h.wantOutcomes()
	})
}
