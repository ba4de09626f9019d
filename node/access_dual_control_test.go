package node_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func startDualControl(t *testing.T) *testNode {
	h := mustStart(t, withOperators)
	if s := h.accessStatus(); s.DualControl == nil || *s.DualControl {
		t.Errorf("status does not ask for dual control: %+v", s)
	}
	if err := h.node.Operators().ChangeSetting(t.Context(), "operator", "access.dual_control", "true"); err != nil {
		t.Fatal(err)
	}
	return h
}

// If init names only custodians, one of them also gets the token of access-1.
func TestDualControlAcceptsNoCustodianAsApprover(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := startDualControl(t)
		operators, ctx := h.node.Operators(), t.Context()
		if err := operators.ChangeSetting(ctx, "operator", "access.strict", "false"); !errors.Is(err, cloakroom.ErrState) {
			t.Errorf("turn access.strict off: got %v", err)
		}
		off := func() error { return operators.ChangeSetting(ctx, "operator", "access.dual_control", "false") }
		if err := off(); !errors.Is(err, cloakroom.ErrApproval) {
			t.Fatalf("turn it off alone: got %v", err)
		}
		retryCommand(t, func() error { return operators.Suspend(ctx, "access-1", "access-2", false) })
		retryCommand(t, func() error { return operators.Suspend(ctx, "access-1", "dev", false) })
		if !h.accessStatus().FewApprovers {
			t.Error("status does not say that nobody can approve")
		}
		asked, err := operators.Ask(ctx, "access-1", withTokenHash(rendererGrant(), "mine"))
		if err != nil {
			t.Fatal(err)
		}
		if err := operators.Approve(ctx, "custodian-1", asked.Name, asked.Hash); !errors.Is(err, cloakroom.ErrDenied) {
			t.Errorf("a custodian approves a reader: got %v", err)
		}
		list, _ := operators.Approvals(ctx)
		if _, err := operators.Decide(ctx, "custodian-1", list[0].Hash, false); !errors.Is(err, cloakroom.ErrDenied) {
			t.Errorf("a custodian approves an action: got %v", err)
		}
		if _, err := operators.Decide(ctx, "access-1", list[0].Hash, false); err != nil || off() != nil {
			t.Errorf("the operator and an approver cannot turn it off: %v", err)
		}
	})
}

func TestWithDualControlAddingASuspendingCanaryNeedsAnApproval(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := startDualControl(t)
		d := h.deposit(ada)
		h.callSubject("GET", d, "", "").want(t, 200, "")
		trail, id, canary := h.node.Trail(), idOf(t, d.ID), sysapi.Canary{Name: "ward", Suspend: true}
		h.addCanary(d.ID, sysapi.Canary{Name: "ward"}) // one that only reports takes one person
		if err := trail.AddCanary(t.Context(), id, canary); err == nil {
			t.Fatal("the directory took it without an approval")
		}
		may := func() error { return trail.MayAddCanary(t.Context(), "dev", id, canary) }
		if err := may(); err == nil || !strings.Contains(err.Error(), "already read them: dev") {
			t.Errorf("the approver is told: %v", err)
		}
		h.withApproval(may)
		if err := trail.MayAddCanary(t.Context(), "dev", idOf(t, h.deposit(ada).ID), canary); !errors.Is(err, cloakroom.ErrApproval) {
			t.Errorf("the approval covers another person: %v", err)
		}
		h.addCanary(d.ID, canary)
	})
}

func TestSharesReinstateAnApprover(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newCluster(t, options{disk: "continuous", custodians: true})
		made, ctx := n.made, t.Context()
		operators := n.node.Operators()
		for _, name := range []string{"custodian-1", "custodian-2", "custodian-3", "operator"} {
			retryCommand(t, func() error { return operators.Suspend(ctx, "access-1", name, false) })
		}
		retryCommand(t, func() error { return operators.Revoke(ctx, "access-1", "access-2") })
		give := func(share int, request sysapi.Reinstatement, want sysapi.ReinstateStatus, wantErr error) {
			t.Helper()
			got, err := operators.Reinstate(ctx, request, []byte(secretText(made.Shares[share])))
			if got.LapsesSec = 0; !errors.Is(err, wantErr) || got != want {
				t.Fatalf("share %d for %s: got %+v, %v, want %+v, %v", share+1, request.Name, got, err, want, wantErr)
			}
		}
		hash := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte("token-3")))
		fresh := sysapi.Reinstatement{Name: "access-3", TokenHash: hash, Revoke: []string{"access-1"}}
		foreign := mustInit(t, initConfig(t))
		if _, err := operators.Reinstate(ctx, fresh, []byte(secretText(foreign.Shares[0]))); !errors.Is(err, cloakroom.ErrShare) {
			t.Errorf("a share of another cluster: got %v", err)
		}
		give(0, sysapi.Reinstatement{Name: "access-2"}, sysapi.ReinstateStatus{}, cloakroom.ErrConflict)
		give(0, sysapi.Reinstatement{Name: "operator"}, sysapi.ReinstateStatus{}, cloakroom.ErrConflict)
		give(0, sysapi.Reinstatement{Name: "access-3"}, sysapi.ReinstateStatus{}, cloakroom.ErrNoPrincipal)
		give(0, fresh, sysapi.ReinstateStatus{Given: 1, Needed: 2}, nil)
		give(0, fresh, sysapi.ReinstateStatus{Given: 1, Needed: 2}, nil)
		give(1, sysapi.Reinstatement{Name: "access-3", TokenHash: hash}, sysapi.ReinstateStatus{Given: 1, Needed: 2, Others: 1}, nil)
		give(2, fresh, sysapi.ReinstateStatus{Done: true, Given: 2, Needed: 2, Others: 1}, nil)
		if name, err := operators.Authenticate([]byte("token-3"), ""); name != "access-3" || !n.node.DirectoryView().PrincipalNamed("access-1").Revoked {
			t.Fatalf("got %q, %v, want access-3 in the place of access-1", name, err)
		}
		give(0, sysapi.Reinstatement{Name: "custodian-1"}, sysapi.ReinstateStatus{Given: 1, Needed: 2}, nil)
		give(1, sysapi.Reinstatement{Name: "custodian-1"}, sysapi.ReinstateStatus{Done: true, Given: 2, Needed: 2}, nil)

		if err := operators.Suspend(ctx, "access-3", "operator", true); !errors.Is(err, cloakroom.ErrApproval) {
			t.Fatalf("resume alone: got %v", err)
		}
		list, _ := operators.Approvals(ctx)
		if _, err := operators.Decide(ctx, "custodian-1", list[0].Hash, false); err != nil {
			t.Fatal(err)
		}
		retryCommand(t, func() error { return operators.Suspend(ctx, "access-3", "operator", true) })
	})
}

func TestSlowClockAcceptsNothingExpired(t *testing.T) {
	t.Parallel()
	for _, size := range []int{2, 3} {
		runBubble(t, fmt.Sprint(size, " nodes"), func(t *testing.T) {
			var others clock
			nodes := mustStartCluster(t, size, func(cfg *node.Config) {
				if withOperators(cfg); cfg.Name != "n1" {
					cfg.Now = others.now
				}
			})
			slow := nodes[0]
			brief := rendererGrant()
			brief.Expires = "1h"
			reader := slow.createWithApprovals(2, brief)
			lenient := func() error {
				return slow.node.Operators().ChangeSetting(t.Context(), "operator", "access.strict", "false")
			}
			if err := lenient(); !errors.Is(err, cloakroom.ErrApproval) {
				t.Fatal(err)
			}
			slow.approveNewest()
			others.set(25 * time.Hour)
			await(t, "the slow node has read the other clocks", func() bool { return time.Until(slow.node.LatestNow()) > 24*time.Hour })
			if err := lenient(); err == nil {
				t.Error("an expired approval works")
			}
			if size == 3 { // of two clocks, none is right by a majority
				await(t, "an expired grant is refused", func() bool {
					return slow.call("POST", "/v1/resolve", `{"fields":["display_name"],"ids":["`+newID()+`"]}`, reader...).status == 401
				})
			}
		})
	}
}
