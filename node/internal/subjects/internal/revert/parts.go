package revert

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"time"

	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

var hexDigest = regexp.MustCompile(`^[0-9a-f]{64}$`)

// checkParts finds this call's part and its backups among those of the whole list.
func (g *gatherer) checkParts() error {
	own := sysapi.DamageHash(g.order.People)
	if !slices.Contains(g.order.Parts, own) {
		g.order.Parts = []string{own}
	}
	if len(g.order.Backups) == 0 {
		g.sent = make([]sysapi.RevertBackup, 1)
		return nil
	}
	for _, b := range g.order.Backups {
		if !hexDigest.MatchString(b.Part) || !hexDigest.MatchString(b.Hash) {
			return problem.Malformed("each of the backups needs the hashes of its part and of its manifest")
		}
		if b.Part == own {
			g.sent = append(g.sent, b)
		}
	}
	if len(g.sent) == 0 || !slices.IsSortedFunc(g.sent, byCompletion) {
		return problem.Malformed("the backups must name this part of the list, with the oldest backup first")
	}
	return nil
}

func byCompletion(a, b sysapi.RevertBackup) int { return a.Completed.Compare(b.Completed) }

// countParts returns the number of parts of the whole list.
func countParts(order *sysapi.RevertOrder) int {
	if len(order.Backups) == 0 {
		return len(order.Parts)
	}
	parts := map[string]bool{}
	for _, b := range order.Backups {
		parts[b.Part] = true
	}
	return len(parts)
}

// listHash returns the hash of the whole list, with the backups that the order names.
func listHash(order *sysapi.RevertOrder) string {
	sum := sha256.New() // not secret: the order has no values
	if len(order.Backups) == 0 {
		fmt.Fprintf(sum, "%q", order.Parts)
	}
	for _, b := range order.Backups {
		fmt.Fprintln(sum, b.Part, b.Hash, b.Completed.UnixMilli())
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// dropLaterBackups leaves out the backups that have arrived since the caller asked for approval of the same order. A
// period that reached into the future selects them, and each repeat would be a new request. It returns their size.
func (g *gatherer) dropLaterBackups() (size int64) {
	order, found := g.requestedOrder()
	if !found {
		return 0
	}
	kept := 1
	if len(order.Backups) > 0 {
		later := func(b sysapi.RevertBackup) bool { return !slices.Contains(order.Backups, b) }
		kept = len(slices.DeleteFunc(slices.Clone(g.sent), later))
	}
	if kept == 0 {
		return 0
	}
	for _, b := range g.sent[kept:] {
		size += b.Size
	}
	g.order = order
	g.sent = g.sent[:kept]
	return size
}

// requestedOrder returns the order without its later backups, if the caller has asked for approval of that.
func (g *gatherer) requestedOrder() (order sysapi.RevertOrder, found bool) {
	view := g.Cluster.Directory()
	now := g.Cluster.LatestNow().Unix()
	for _, a := range slices.Backward(view.Approvals) {
		own := a.Kind == approvalKind && a.By == g.entry.Principal
		end := periodEnd(a.At)
		if !own || !view.ApprovalValid(a, now) || g.lastListed().Before(end) {
			continue
		}
		order = g.order
		for range 2 { // the newest backup before the request may have reached its folder only afterwards
			order.Backups = before(order.Backups, end)
			if len(order.Backups) == 0 {
				break
			}
			if contentOf(describeOrder(&order, sysapi.RevertBackup{})) == a.Content {
				return order, true
			}
			single := order // the command line names no backups if one serves every row
			single.Backups = nil
			if contentOf(describeOrder(&single, g.sent[0])) == a.Content {
				return single, true
			}
			end = slices.MaxFunc(order.Backups, byCompletion).Completed
		}
	}
	return order, false
}

// lastListed returns the time of the last change in this part of the list.
func (g *gatherer) lastListed() time.Time {
	return slices.MaxFunc(g.order.People, func(a, b sysapi.Damage) int { return a.Last.Compare(b.Last) }).Last
}

// before returns the backups that were completed before end.
func before(backups []sysapi.RevertBackup, end time.Time) []sysapi.RevertBackup {
	return slices.DeleteFunc(slices.Clone(backups), func(b sysapi.RevertBackup) bool { return !b.Completed.Before(end) })
}
