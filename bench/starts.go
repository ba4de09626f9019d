package bench

import (
	"context"
	"crypto/rand"
	"time"

	"cloakroom/bench/server"
	"cloakroom/internal/ports"
)

// starts measures the time from exec to ready of an empty store.
func (r *run) starts(ctx context.Context) error {
	var seconds []float64
	for range r.Repeats {
		addrs, err := ports.Free(1)
		if err != nil {
			return err
		}
		s, err := r.launch(ctx, server.Config{Name: "dev", Command: []string{r.Cloakroom, "dev", "--listen", addrs[0], "--token", "bench-" + rand.Text(), "--people", "0", "--nodes", "1"}})
		if err != nil {
			return err
		}
		seconds = append(seconds, s.ReadyAfter().Seconds())
		s.Stop()
	}
	r.part.Start = spreadOf(seconds)
	r.logf("%-28s ready after %v", "start", time.Duration(r.part.Start.Median*float64(time.Second)).Round(time.Millisecond))
	return nil
}
