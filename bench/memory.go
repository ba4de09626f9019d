package bench

import (
	"context"

	"cloakroom/bench/internal/load"
	"cloakroom/internal/wait"
)

// memory measures the resident memory of each server twice: at rest after the import, and
// right after the server has resolved everybody and then random pages for a while.
func (r *run) memory(ctx context.Context) error {
	all, err := r.startWithPeer(ctx, 0)
	if err != nil {
		return err
	}
	if err := r.fill(ctx, r.People, all[1:]...); err != nil {
		return err
	}
	if err := all[0].node.importPeople(ctx, importColumns[:1], r.People); err != nil {
		return err
	}
	if err := wait.For(ctx, r.Observe); err != nil {
		return err
	}
	var afterImport, afterReads [2][]float64
	for i, t := range all {
		imported, err := t.servers[0].RSS()
		if err != nil {
			return err
		}
		if err := r.resolveAll(ctx, everybody(r.People), t); err != nil {
			return err
		}
		err = r.drive(ctx, t, func(gen *load.Generator) error {
			_, err := gen.Closed(ctx, resolvePlan(t, r.random(everybody(r.People), page)), 0, r.Observe)
			return err
		})
		if err != nil {
			return err
		}
		read, err := t.servers[0].RSS()
		if err != nil {
			return err
		}
		afterImport[i], afterReads[i] = []float64{float64(imported) / float64(r.People)}, []float64{float64(read) / float64(r.People)}
	}
	r.addCost("bytes a person after the import", r.part.Setting.Peer, afterImport)
	r.addCost("bytes a person after reading everybody", r.part.Setting.Peer, afterReads)
	return nil
}

// erasers is the number of concurrent erasures. Each waits for the disk, so few would take long.
const erasers = 64

// erasures measures a node's memory before and after two of every three people are erased, and after a restart.
func (r *run) erasures(ctx context.Context) error {
	c, err := r.startCluster(ctx, options{})
	if err != nil {
		return err
	}
	n, left := c.nodes[0], group{r.FewerPeople / 3, 3}
	eraser, err := n.client(ctx, "eraser", "--action", "erase", "--all-fields")
	if err != nil {
		return err
	}
	for _, step := range []work{
		{name: "with " + thousands(3*left.size) + " people", do: func() error { return n.importPeople(ctx, importColumns, 3*left.size) }},
		{name: "after erasing two thirds of them", do: func() error {
			return together(erasers, func(caller int) (err error) {
				for i := caller; i < 3*left.size && err == nil; i += erasers {
					if i%3 != 0 {
						_, err = eraser.Erase(ctx, r.population.ID(uint64(i)))
					}
				}
				return err
			})
		}},
		{name: "after a restart", do: func() error { n.server.Kill(); return n.start(ctx, "", "--share-file", c.path("init/share-1")) }},
	} {
		if err := step.do(); err != nil {
			return err
		}
		if err := wait.For(ctx, r.Observe); err != nil {
			return err
		}
		if err := r.awaitIdle(ctx); err != nil {
			return err
		}
		s, err := n.status(ctx)
		if err != nil {
			return err
		}
		resident, err := n.server.RSS()
		if err != nil {
			return err
		}
		r.addFigure("MiB of records "+step.name, mib(s.Arena.Used))
		r.addFigure("MiB of the whole process then", mib(resident))
	}
	return r.resolveAll(ctx, left, n.target(ours))
}

func mib(n int64) float64 { return float64(n) / (1 << 20) }
