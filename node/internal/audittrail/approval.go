package audittrail

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/internal/approval"
)

// MaySee returns nil if a second person has approved the caller's [Trail.Seen] with
// these arguments. Otherwise it requests that approval and returns an error.
func (t *Trail) MaySee(ctx context.Context, caller, principal string, from, to time.Time) error {
	return t.mayList(ctx, caller, principal+" has read", from, to)
}

// MaySeeByActor is [Trail.MaySee] for [Trail.SeenByActor].
func (t *Trail) MaySeeByActor(ctx context.Context, caller string, q sysapi.SeenQuery) error {
	whom := fmt.Sprintf("the actor %q has read or changed through %s", q.Actor, cmp.Or(q.Principal, "any principal"))
	return t.mayList(ctx, caller, whom, q.From, q.To)
}

// MayListChanged is [Trail.MaySee] for [Trail.Changed].
func (t *Trail) MayListChanged(ctx context.Context, caller string, q sysapi.SeenQuery) error {
	whom := cmp.Or(q.Principal, "any principal") + " has changed or erased"
	if q.Actor != "" {
		whom += fmt.Sprintf(" for the actor %q", q.Actor)
	}
	return t.mayList(ctx, caller, whom, q.From, q.To)
}

func (t *Trail) mayList(ctx context.Context, caller, whom string, from, to time.Time) error {
	span := audit.Span{From: from, To: to}.WholeHours()
	what := fmt.Sprintf("List the pseudonyms of everybody whom %s from %s to %s.",
		whom, span.From.Format(time.RFC3339), span.To.Format(time.RFC3339))
	return approval.Require(ctx, t.cluster, t.cluster.LatestNow(), approval.Action{
		Kind:        "audit-query",
		By:          caller,
		Content:     sha256.Sum256([]byte(what)), // not secret: the approver reads it
		Description: what,
	})
}

// MayAddCanary returns nil if the caller may run [Trail.AddCanary] with these arguments.
// With access.dual_control, a canary that suspends needs a second person: a real person as a
// canary would suspend every service that shows them.
func (t *Trail) MayAddCanary(ctx context.Context, caller string, id cloakroom.Pseudonym, c sysapi.Canary) error {
	if !c.Suspend || !t.cluster.Directory().Settings.DualControl {
		return nil
	}
	canary, err := t.canaryOf(ctx, id, c)
	if err != nil {
		return err
	}
	what := "Make a person the canary " + c.Name + ", and suspend every principal that reads them"
	if len(c.Spare) > 0 {
		what += ", except " + strings.Join(c.Spare, ", ")
	}
	return approval.Require(ctx, t.cluster, t.cluster.LatestNow(), approval.Action{
		Kind:        directory.KindCanary,
		By:          caller,
		Content:     canary.Content(),
		Description: what + ".\nThe person must be invented. " + t.describeReaders(ctx, id),
	})
}

// describeReaders tells an approver which principals have read a person. Any reader suggests that the
// person is real.
func (t *Trail) describeReaders(ctx context.Context, id cloakroom.Pseudonym) string {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	found := t.Readers(ctx, id, time.Time{}, time.Time{})
	var names []string
	for _, r := range found.Reads {
		names = union(names, []string{r.Principal})
	}
	switch {
	case len(names) > 0:
		return "These principals have already read them: " + strings.Join(names[:min(len(names), 20)], ", ") + "."
	case !found.Complete:
		return "The audit logs show no reader, but they have gaps."
	}
	return "Nobody has read them yet."
}
