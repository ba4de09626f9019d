package bench

import (
	"context"

	"cloakroom/bench/load"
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
	for _, t := range all {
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
		m := Memory{Server: t.name, Imported: float64(imported) / float64(r.People), Read: float64(read) / float64(r.People)}
		r.part.Memory = append(r.part.Memory, m)
		r.logf("%s: %.0f bytes a person after the import, %.0f after reading", t.name, m.Imported, m.Read)
	}
	return nil
}

func mib(n int64) float64 { return float64(n) / (1 << 20) }
