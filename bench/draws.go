package bench

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"cloakroom/bench/load"
)

// maxRequests bounds the requests of a plan that is repeated.
const maxRequests = 65_536

// zipfExponent is the skew of the Zipf draws: about a fifth of all draws from
// a million go to the first hundred people.
const zipfExponent = 1.01

// draws are the people that the requests of a plan ask for; every contender
// gets the same. All batch sizes draw the same sequence, so that together they show
// no more people than a node remembers.
func (r *run) draws(people, batch int, zipf bool) [][]uint32 {
	rnd := rand.New(rand.NewPCG(r.Seed, 0))
	next := func() uint32 { return uint32(rnd.IntN(people)) }
	if zipf {
		z := rand.NewZipf(rnd, zipfExponent, 1, uint64(people-1))
		next = func() uint32 { return uint32(z.Uint64()) }
	}
	requests := min(max(r.PlanIDs/batch, 1), maxRequests)
	all := make([][]uint32, requests)
	flat := make([]uint32, 0, requests*batch)
	for i := range all {
		flat = drawDistinct(flat, batch, next)
		all[i] = flat[len(flat)-batch:]
	}
	return all
}

// everybody returns pages that show each of the people from to to-1 once, in random order.
func (r *run) everybody(from, to int) [][]uint32 {
	flat := make([]uint32, to-from)
	for i := range flat {
		flat[i] = uint32(from + i)
	}
	rand.New(rand.NewPCG(r.Seed, 1)).Shuffle(len(flat), func(i, j int) { flat[i], flat[j] = flat[j], flat[i] })
	return slices.Collect(slices.Chunk(flat, page))
}

// drawDistinct appends n people that differ: a page asks for each person once.
// After many draws in vain it takes the next person instead of the drawn one.
func drawDistinct(dst []uint32, n int, next func() uint32) []uint32 {
	seen := make(map[uint32]bool, n)
	for tries := 0; len(seen) < n; tries++ {
		one := next()
		if tries > 20*n {
			for seen[one] {
				one++
			}
		}
		if !seen[one] {
			seen[one] = true
			dst = append(dst, one)
		}
	}
	return dst
}

// resolvePlan writes the requests for the draws as the contender wants them.
func resolvePlan(c *contender, draws [][]uint32) *load.Plan {
	plan := &load.Plan{Items: len(draws[0]), Frame: c.reader.frame}
	for _, who := range draws {
		plan.Requests = append(plan.Requests, c.reader.resolve(nil, who))
	}
	plan.Check = func(i int, reply []byte) error {
		if err := c.reader.checkResolve(draws[i], reply); err != nil {
			return fmt.Errorf("request %d: %w", i, err)
		}
		return nil
	}
	return plan
}
