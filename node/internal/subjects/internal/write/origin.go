package write

import "time"

// origin says since when the person of an item can have existed. A report leaves out the gaps from before that time.
type origin uint8

const (
	originUnknown origin = iota
	originDrawn          // since the caller drew the key; see [audit.Entry.Drawn]
	originFresh          // since this write; see [audit.Entry.Fresh]
)

// originOf returns the origin of the pseudonym that the write returns for item i.
func (w *write) originOf(i int) origin {
	result := &w.results[i]
	nodeDrewID := !w.key.given && !w.items[i].HasID
	switch {
	case result.ID != w.drafts[i].callerID:
		return originUnknown
	case w.person != nil && w.person.hasNewID():
		return originFresh
	case w.person != nil, !result.Created:
		return originUnknown
	case nodeDrewID, w.isFirstUnderID(i):
		return originFresh
	case !w.drawn.IsZero():
		return originDrawn
	}
	return originUnknown
}

// isFirstUnderID reports whether nobody was ever stored under the pseudonym of item i before this write. The caller's
// own key or id can bring back only a person who has expired, or whom the cluster has lost.
func (w *write) isFirstUnderID(i int) bool {
	d := &w.drafts[i]
	// The sweep waits for every view that has a lease. So this view knows each expiry from before the shard's answer.
	leased := w.Cluster.LeasedView()
	return d.foundNoRecord && leased.View.KeepsEverybody(d.slot) && !w.Cluster.Stale(leased, 0)
}

// setOrigin puts the origin of its people into the audit entry.
func (w *write) setOrigin(o origin) {
	w.entry.Fresh = o == originFresh
	w.entry.Drawn = time.Time{}
	if o == originDrawn {
		w.entry.Drawn = w.drawn
	}
}
