package revert

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/approval"
)

// These keep the description of an approval below its limit. The hash of the list covers all pairs and principals.
const (
	maxShownPairs      = 250
	maxShownPrincipals = 20
)

const approvalKind = "revert"

// action returns what a second person approves, without the lines of [gatherer.describeReach]. One approval covers
// every part of the list. It needs the backups.
func (g *gatherer) action() approval.Action {
	var only sysapi.RevertBackup
	if len(g.order.Backups) == 0 {
		only = sysapi.RevertBackup{Hash: hex.EncodeToString(g.backups[0].Hash[:]), Completed: g.backups[0].Completed()}
	}
	what := describeOrder(&g.order, only)
	return approval.Action{Kind: approvalKind, By: g.entry.Principal, Content: contentOf(what), Description: what}
}

func contentOf(description string) directory.Digest {
	return sha256.Sum256([]byte(description)) // not secret: the order has no values
}

// describeOrder returns the text whose hash identifies an order. only is the backup of an order without Backups.
func describeOrder(order *sysapi.RevertOrder, only sysapi.RevertBackup) string {
	count := len(order.People)
	if parts := countParts(order); parts > 1 {
		count = parts * sysapi.MaxReverted
	}
	what := fmt.Sprintf("Give up to %d people their values from these backups, and cancel their scheduled erasures.\nList: %s", count, listHash(order))
	if len(order.Backups) == 0 {
		what = fmt.Sprintf("Give up to %d people their values of %s back, and cancel their scheduled erasures.\nList: %s\nBackup: %s",
			count, only.Completed.UTC().Format(time.RFC3339), listHash(order), only.Hash)
	}
	if order.Overwrite {
		what += "\nOverwrite what others have written since."
	}
	if order.AcceptGaps {
		what += "\nAccept gaps in the audit logs, which may hide what others have written since."
	}
	for _, b := range order.Backups[:min(len(order.Backups), maxShownPairs)] {
		what += fmt.Sprintf("\nPart %.12s with the backup %s of %s", b.Part, b.Hash, b.Completed.UTC().Format(time.RFC3339))
	}
	if more := len(order.Backups) - maxShownPairs; more > 0 {
		what += fmt.Sprintf("\nand %d further pairs", more)
	}
	return what
}

// periodEnd returns where the period of a revert ends that was asked for at a time in Unix seconds.
func periodEnd(asked int64) time.Time { return time.Unix(asked+1, 0) }

// limitPeriod ends each row's period when the approval was first asked for, or else now. The approval can be used for a
// day, and must not undo what happens during it.
func (g *gatherer) limitPeriod(context.Context) error {
	now := g.Cluster.LatestNow()
	g.end = periodEnd(now.Unix())
	if a := approval.Find(g.Cluster, now, g.action()); a != nil {
		g.end = periodEnd(a.At)
		if g.lastListed().After(g.end) {
			g.answer.PeriodEnd = g.end.UTC()
		}
	}
	for _, p := range g.people {
		p.end = g.end
		for i := range p.rows {
			p.rows[i].First = earlier(p.rows[i].First, g.end)
			p.rows[i].Last = earlier(p.rows[i].Last, g.end)
		}
	}
	return nil
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// requireApproval asks for the approval, or checks it. The decisions must be made.
func (g *gatherer) requireApproval(ctx context.Context) error {
	now := g.Cluster.LatestNow()
	action := g.action()
	headline, details, _ := strings.Cut(action.Description, "\n")
	action.Description = headline + "\n" + g.describeReach(periodEnd(now.Unix())) + "\n" + details
	if err := approval.Require(ctx, g.Cluster, now, action); err != nil {
		return err
	}
	if g.Cluster.Directory().Settings.SinglePerson {
		return nil
	}
	if a := approval.Find(g.Cluster, now, action); a == nil || periodEnd(a.At).Before(g.end) {
		return cloakroom.Because(cloakroom.ErrConflict, "this node has only just learned of the approval: repeat the command")
	}
	return nil
}

// describeReach tells the approver whose changes this part of the list undoes, in which period, and with what result.
// end is the end of a period that is asked for now.
func (g *gatherer) describeReach(end time.Time) string {
	first := slices.MinFunc(g.order.People, func(a, b sysapi.Damage) int { return a.First.Compare(b.First) }).First
	var reverted, cancelled int
	for _, p := range g.people {
		if p.changes() {
			reverted++
		}
		if p.cancel {
			cancelled++
		}
	}
	text := fmt.Sprintf("It undoes changes by %s from %s to %s.\n", g.describePrincipals(),
		earlier(first, end).UTC().Format(time.RFC3339), earlier(g.lastListed(), end).UTC().Format(time.RFC3339))
	text += fmt.Sprintf("Dry run at this request: %d listed, %d reverted, %d erasures cancelled. The revert itself can differ.\n",
		len(g.people), reverted, cancelled)
	if parts := countParts(&g.order); parts > 1 {
		return text + fmt.Sprintf("These two lines cover only the part %.12s, one of %d. The other parts can undo changes by any principal until %s.",
			sysapi.DamageHash(g.order.People), parts, end.UTC().Format(time.RFC3339))
	}
	return text + "These two lines cover the whole list."
}

// describePrincipals names the principals of the rows. It leaves out a name that no principal has, which could be any text.
func (g *gatherer) describePrincipals() string {
	names := map[string]bool{}
	for _, d := range g.order.People {
		switch {
		case d.Principal == "":
			return "any principal"
		case g.rules.View.PrincipalNamed(d.Principal) != nil:
			names[d.Principal] = true
		default:
			names["an unknown principal"] = true
		}
	}
	if len(names) > maxShownPrincipals {
		return fmt.Sprintf("%d principals", len(names))
	}
	return strings.Join(slices.Sorted(maps.Keys(names)), ", ")
}
