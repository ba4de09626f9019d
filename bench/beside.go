package bench

import (
	"context"
	"errors"
	"fmt"

	"cloakroom/bench/load"
)

// Beside compares resolves during some other work with those before and after it.
type Beside struct {
	Quiet float64 `json:"quiet_ids_per_second"`
	Busy  float64 `json:"busy_ids_per_second"`
}

func (b *Beside) String() string {
	return fmt.Sprintf("%s ids/s: %s × the quiet rate", figure(b.Busy), ratio(b.Busy, b.Quiet))
}

// resolveBeside sends as many pages as t takes before, during and after work. It checks every reply, and
// one that fails ends the scenario.
func (r *run) resolveBeside(ctx context.Context, t *target, work func() error) (*Beside, error) {
	if err := r.resolveAll(ctx, everybody(r.People), t); err != nil {
		return nil, err
	}
	checked, plan := *t, resolvePlan(t, r.random(everybody(r.People), page))
	checked.dial.CheckEvery = 1
	var b Beside
	var quiet, busy load.Result
	err := checked.connect(ctx, func(gen *load.Generator) error {
		round := func(sum *load.Result) error {
			res, err := gen.Closed(ctx, plan, 0, r.Round/6) // short, because the last one outlasts the work
			sum.Items, sum.Elapsed = sum.Items+res.Items, sum.Elapsed+res.Elapsed
			return err
		}
		rounds := func() (err error) {
			for i := 0; i < r.Rounds && err == nil; i++ {
				err = round(&quiet)
			}
			return err
		}
		if err := rounds(); err != nil {
			return err
		}
		if err := whileRunning(work, func() error { return round(&busy) }); err != nil {
			return err
		}
		return rounds()
	})
	b.Quiet, b.Busy = quiet.ItemsPerSecond(), busy.ItemsPerSecond()
	r.logf("resolves meanwhile: %v", &b)
	return &b, err
}

// whileRunning repeats step until work has returned. It stops repeating after an error.
func whileRunning(work, step func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }() // ends before whileRunning returns
	for {
		if err := step(); err != nil {
			return errors.Join(err, <-done)
		}
		select {
		case err := <-done:
			return err
		default:
		}
	}
}
