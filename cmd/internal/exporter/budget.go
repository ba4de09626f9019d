package exporter

import (
	"context"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/wait"
)

// pacer sizes requests to fit the caller's budget, which it can only learn from refusals.
type pacer struct {
	cfg    *Config
	size   int // how many people the next request asks for
	fitted int // the largest request that has succeeded
}

// resolve resolves a prefix of ids, and returns its length n. When the budget refuses a request, it
// halves the size, because a request larger than the budget would never succeed. It waits only when
// a request for a single person is refused.
func (p *pacer) resolve(ctx context.Context, ids []cloakroom.Pseudonym) (got *client.Resolved, n int, err error) {
	for {
		if got, n, err = p.cfg.Resolve(ctx, ids[:min(p.size, len(ids))], p.cfg.Query); err == nil {
			p.fitted = max(p.fitted, n)
		}
		var refusal *client.Problem
		switch {
		case !errors.Is(err, cloakroom.ErrBudgetExceeded) || !errors.As(err, &refusal):
			return got, n, err
		case n > 1:
			p.size = n / 2
			continue
		}
		pause := max(refusal.RetryAfter, time.Second)
		if pause > p.cfg.MaxWait {
			return nil, 0, err
		}
		p.cfg.Waiting(pause)
		if err := wait.For(ctx, pause); err != nil {
			return nil, 0, err
		}
		p.size = min(max(2*p.fitted, 100), cloakroom.MaxResolveIDs)
	}
}
