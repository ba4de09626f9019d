package metrics

import "strings"

// Requests returns how many successful requests have read people, and how many have changed people.
// It sums up the counters of [Page.Observe], so a request pays nothing for it.
func (p *Page) Requests() (reads, writes uint64) {
	families, _ := p.requests.Gather() // a CounterVec cannot fail
	for _, family := range families {
		for _, series := range family.GetMetric() {
			labels := series.GetLabel() // sorted by name
			route, status := labels[0].GetValue(), labels[1].GetValue()
			if !strings.HasPrefix(status, "2") {
				continue
			}
			switch count := uint64(series.GetCounter().GetValue()); route {
			case "resolve", "browser-resolve", "get", "lookup", "search", "arrange", "report":
				reads += count
			case "deposit", "deposit-batch", "put", "patch", "browser-write", "upsert", "find-or-create", "tie", "tie-batch", "claim",
				"erase", "erase-fields", "set-flags", "block-source", "unblock-source":
				writes += count
			}
		}
	}
	return reads, writes
}
