package bench

import "context"

// repeated returns a scenario that measures Repeats times, each time with new servers, and reports the median and the
// range. It is for scenarios that cannot measure the same servers twice. They must add the same figures and costs each time.
func repeated(measure func(*run, context.Context) error) func(*run, context.Context) error {
	return func(r *run, ctx context.Context) error {
		var rounds []Part
		for range r.Repeats {
			r.part.Figures = nil
			r.part.Costs = nil
			if err := measure(r, ctx); err != nil {
				return err
			}
			r.stopServers()
			rounds = append(rounds, r.part)
		}
		over := func(figure func(Part) Spread) Spread {
			var all []float64
			for _, round := range rounds {
				all = append(all, figure(round).Median)
			}
			return *spreadOf(all)
		}
		for i := range r.part.Figures {
			r.part.Figures[i].Value = over(func(p Part) Spread { return p.Figures[i].Value })
		}
		for i := range r.part.Costs {
			r.part.Costs[i].Ours = over(func(p Part) Spread { return p.Costs[i].Ours })
			r.part.Costs[i].Theirs = over(func(p Part) Spread { return p.Costs[i].Theirs })
		}
		return nil
	}
}
