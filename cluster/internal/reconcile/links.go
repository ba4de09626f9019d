package reconcile

import "maps"

const (
	// linkTestTicks is the time between two tests of the links while all is well. Each costs a TLS handshake for each node.
	linkTestTicks = 10
	// linkTestsToYield is how many tests in a row must find a node with more links before this node gives up its leaderships.
	// Nodes notice another's stop or start up to two ticks apart, and that brief difference must move no leader.
	linkTestsToYield = 3
)

// WatchLinksLoop transfers this node's leaderships to voters that are linked with more nodes, so that a
// node that others cannot reach leads nothing. It returns when the cluster closes.
func (rec *Reconciler) WatchLinksLoop() {
	ctx, tracker := rec.local.Ctx, rec.net.Tracker
	own, worse, next := 0, 0, int64(linkTestTicks)
	for wake := rec.local.NextTick(); ; {
		select {
		case <-wake:
		case <-ctx.Done():
			return
		}
		wake = rec.local.NextTick()
		before := own
		own = tracker.Links()
		if own >= before && rec.local.Ticks() < next || rec.local.Leaving.Load() {
			continue
		}
		better, failed := rec.net.Monitor.TestLinks(ctx)
		own, next = tracker.Links(), 0
		maps.DeleteFunc(better, func(_ string, links int) bool { return links <= own })
		worse++
		if len(better) == 0 {
			worse = 0
		}
		if worse == 0 && !failed {
			next = rec.local.Ticks() + linkTestTicks
		}
		if worse == linkTestsToYield && len(rec.groups.LedGroupIDs()) > 0 {
			rec.local.Logger.Warn("this node and some others cannot call each other, so it gives up what it leads: check the firewalls, and the load of the machines", "at", rec.net.Addr())
		}
		if worse >= linkTestsToYield {
			rec.transferLeads(rec.groups.AllShards(), func(node string) bool { return better[node] > 0 })
		}
	}
}
