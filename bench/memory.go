package bench

import (
	"context"

	"cloakroom/bench/server"
	"cloakroom/internal/people"
)

// slopeNameBytes is the length of the names in the memory scenario.
const slopeNameBytes = 25

// memory compares a small and a large server of each kind. A node's slope is that of its
// records and their index: its logs fill and empty in turns, which would make the slope of
// its resident memory a matter of chance.
func (r *run) memory(ctx context.Context) (err error) {
	if r.crowd, err = people.New(people.Config{Seed: r.Seed, NameBytes: slopeNameBytes}); err != nil {
		return err
	}
	large, err := r.pair(ctx, options{}, r.People)
	if err != nil {
		return err
	}
	small, err := r.pair(ctx, options{}, r.MemoryFrom)
	if err != nil {
		return err
	}
	var servers []*server.Server
	for i, c := range small {
		servers = append(servers, c.servers[0], large[i].servers[0])
	}
	rss, err := server.LowestRSS(ctx, r.Observe, servers...)
	if err != nil {
		return err
	}
	for i, c := range small {
		m := Memory{Server: c.name, NameBytes: slopeNameBytes, From: r.MemoryFrom, To: r.People, RSSFrom: rss[2*i], RSSTo: rss[2*i+1]}
		from, to := m.RSSFrom, m.RSSTo
		if c.node != nil {
			if from, err = c.node.memory(ctx); err != nil {
				return err
			}
			if to, err = large[i].node.memory(ctx); err != nil {
				return err
			}
		}
		m.BytesPerSubject = float64(to-from) / float64(m.To-m.From)
		r.part.Memory = append(r.part.Memory, m)
		r.logf("%s: %.1f bytes a person", c.name, m.BytesPerSubject)
	}
	return nil
}

func mib(n int64) float64 { return float64(n) / (1 << 20) }
