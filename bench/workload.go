package bench

import (
	"fmt"
	"math/bits"
	"math/rand/v2"

	"cloakroom/bench/internal/load"
)

// workload says which people each request asks for.
type workload struct {
	batch    int
	requests int // 0: there is no last one
	// who appends the people of request n. It gives the same people for the same n, so
	// that all servers get the same requests, and a reply can be checked.
	who func(dst []uint32, n int) []uint32
}

// group is the people 0, step, 2 × step and so on. The step spreads a small group
// over all of a server's memory.
type group struct{ size, step int }

func everybody(people int) group { return group{people, 1} }

// random draws every id of every request anew, uniformly from the group.
func (r *run) random(g group, batch int) workload {
	return workload{batch: batch, who: func(dst []uint32, n int) []uint32 {
		var source rand.PCG
		source.Seed(r.Seed, uint64(n))
		for range batch {
			i, _ := bits.Mul64(source.Uint64(), uint64(g.size))
			dst = append(dst, uint32(i)*uint32(g.step))
		}
		return dst
	}}
}

// shuffled returns the people of the group in random order.
func (r *run) shuffled(g group) []uint32 {
	all := make([]uint32, g.size)
	for i := range all {
		all[i] = uint32(i * g.step)
	}
	rand.New(rand.NewPCG(r.Seed, 1)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// eachOnce asks for each of the people once, in pages.
func eachOnce(people []uint32) workload {
	return workload{batch: page, requests: (len(people) + page - 1) / page, who: func(dst []uint32, n int) []uint32 {
		return append(dst, people[n*page:min((n+1)*page, len(people))]...)
	}}
}

// resolvePlan writes the workload's requests in the target's protocol.
func resolvePlan(t *target, w workload) *load.Plan {
	var who []uint32
	return &load.Plan{Items: w.batch, Count: w.requests, Frame: t.reader.frame,
		Build: func(dst []byte, n int) []byte {
			who = w.who(who[:0], n)
			return t.reader.resolve(dst, who)
		},
		Check: func(n int, reply []byte) error {
			if err := t.reader.checkResolve(w.who(nil, n), reply); err != nil {
				return fmt.Errorf("request %d: %w", n, err)
			}
			return nil
		}}
}
