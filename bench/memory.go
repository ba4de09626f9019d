package bench

import (
	"context"

	"cloakroom/bench/server"
	"cloakroom/internal/people"
)

// slopeNameBytes is the length of the names in the memory scenario.
const slopeNameBytes = 25

// memory compares the resident memory of a small and a large server of each kind. Both
// take the same number of writes, so that a node's log does not count as the people's.
func (r *run) memory(ctx context.Context) (err error) {
	if r.crowd, err = people.New(people.Config{Seed: r.Seed, NameBytes: slopeNameBytes}); err != nil {
		return err
	}
	large, err := r.pair(ctx, options{}, r.People)
	if err != nil {
		return err
	}
	small, err := r.pair(ctx, options{}, 0)
	if err != nil {
		return err
	}
	var servers []*server.Server
	for i, c := range small {
		for range r.People / r.MemoryFrom {
			if _, err := r.store(ctx, c, 0, r.MemoryFrom); err != nil {
				return err
			}
		}
		servers = append(servers, c.servers[0], large[i].servers[0])
	}
	rss, err := server.LowestRSS(ctx, r.Observe, servers...)
	if err != nil {
		return err
	}
	for i, c := range small {
		m := Memory{Server: c.name, NameBytes: slopeNameBytes, From: r.MemoryFrom, To: r.People, RSSFrom: rss[2*i], RSSTo: rss[2*i+1]}
		m.BytesPerSubject = float64(m.RSSTo-m.RSSFrom) / float64(m.To-m.From)
		r.part.Memory = append(r.part.Memory, m)
		r.logf("%s: %.1f bytes a person", c.name, m.BytesPerSubject)
	}
	return nil
}

func mib(n int64) float64 { return float64(n) / (1 << 20) }
