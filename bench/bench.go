// Package bench measures Cloakroom beside Valkey, PostgreSQL and Vault on one machine. All
// hold the same people and get the same requests from the same generator, in turns.
//
// Pass a [Config] from [Full] or [Quick] to [Run], which saves the result of each scenario.
// [Publish] writes the saved results into the documentation. README.md explains the method and
// the figures.
//
// The servers are child processes on loopback, stopped by their own process id.
package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"cloakroom/bench/internal/server"
	"cloakroom/internal/people"
)

// scenario measures one part of the report, with servers of its own.
type scenario struct {
	name    string
	measure func(*run, context.Context) error
}

// scenarios are in the order of a run.
var scenarios = []scenario{
	{"columns", (*run).columns}, {"clients", (*run).clients}, {"reads", (*run).reads}, {"latency", (*run).latency},
	{"memory", repeated((*run).memory)}, {"restore", (*run).restore}, {"log", repeated((*run).longLog)},
	{"erasures", repeated((*run).erasures)}, {"slow", (*run).slow}, {"search", (*run).search},
	{"three", repeated((*run).three)}, {"recovery", repeated((*run).recovery)},
	{"busy", (*run).busy}, {"disks", (*run).disks}, {"growth", (*run).growth}, {"people", (*run).morePeople},
	{"against", (*run).against},
}

// Scenarios returns the names that Config.Only may hold.
func Scenarios() (names []string) {
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	return names
}

// run is one run of one scenario.
type run struct {
	Config
	population *people.People
	part       Part

	logMu sync.Mutex // the scenario and the noise meter both write to Log

	mu       sync.Mutex
	stops    []func() // end the servers and remove their files
	launched []*server.Server
}

// Run measures the scenarios of cfg, and saves each one's [Part] when it ends. It continues
// after a failure, and returns this run's parts together with all errors.
func Run(ctx context.Context, cfg Config) (Report, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	return runAll(ctx, cfg, slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool { return !slices.Contains(cfg.Only, s.name) }))
}

func runAll(ctx context.Context, cfg Config, chosen []scenario) (report Report, failures error) {
	population, err := people.New(people.Config{Seed: cfg.Seed})
	if err != nil {
		return nil, err
	}
	setting := describe(ctx, cfg)
	if cfg.ToPublish {
		if err := checkBeforeRun(ctx, cfg, setting); err != nil {
			return nil, fmt.Errorf("the figures could not be published, so nothing was measured: %w", err)
		}
	} else if err := setting.check(); err != nil {
		fmt.Fprintf(cfg.Log, "== the figures cannot be published: %v\n", err)
	}
	for _, s := range chosen {
		r := &run{Config: cfg, population: population, part: Part{Scenario: s.name, Started: time.Now().UTC(), Setting: setting}}
		if s.name == "people" {
			r.Limit *= peopleFactor
		}
		r.logf("== %s", s.name)
		part, err := r.superviseWithNoise(ctx, s)
		if ctx.Err() != nil { // an interrupted scenario does not replace its saved part
			return report, errors.Join(failures, ctx.Err())
		}
		part.Seconds = time.Since(part.Started).Seconds()
		if err != nil {
			part.Failure = err.Error()
			failures = errors.Join(failures, fmt.Errorf("%s failed: %w", s.name, err))
			r.logf("== %s FAILED: %v", s.name, err)
		}
		r.logf("== %s took %.0f s", s.name, part.Seconds)
		report = append(report, part)
		failures = errors.Join(failures, part.save(cfg.Out))
	}
	return report, failures
}

// checkBeforeRun returns an error if it is already clear that [Publish] would refuse the figures.
func checkBeforeRun(ctx context.Context, cfg Config, setting Setting) error {
	if err := setting.check(); err != nil {
		return err
	}
	return cfg.checkQuiet(ctx)
}

// superviseWithNoise is supervise, and records the noise. Too much of it ends a scenario that is meant to be published.
func (r *run) superviseWithNoise(ctx context.Context, s scenario) (Part, error) {
	defer r.stopServers() // after the last reading, because the children of a killed server count as other processes
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := r.watchNoise(func(err error) {
		r.logf("== %s cannot be published: %v", s.name, err)
		if r.ToPublish {
			cancel()
		}
	})
	part, err := r.supervise(ctx, s)
	part.Noise = stop()
	if noisy := part.Noise.check(); noisy != nil && r.ToPublish {
		return part, noisy
	}
	return part, err
}

// grace is how long a scenario may take to return after its time limit.
const grace = 10 * time.Second

// supervise runs a scenario within its time limit.
func (r *run) supervise(ctx context.Context, s scenario) (Part, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Limit)
	defer cancel()
	empty, done := r.part, make(chan error, 1)
	go func() { // ends with ctx, or is abandoned
		defer func() {
			if p := recover(); p != nil {
				done <- fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			}
		}()
		done <- s.measure(r, ctx)
	}()
	select {
	case err := <-done:
		return r.part, err
	case <-ctx.Done():
	}
	late := fmt.Errorf("not done after %v", r.Limit)
	select {
	case err := <-done:
		return r.part, errors.Join(late, err)
	case <-time.After(grace):
		return empty, late // the scenario may still write to r.part
	}
}

// launch starts a server that ends with the scenario.
func (r *run) launch(ctx context.Context, cfg server.Config) (*server.Server, error) {
	s, err := server.Start(ctx, cfg)
	if err == nil {
		r.cleanup(s.Kill)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.launched = append(r.launched, s)
	}
	return s, err
}

// tempDir makes a folder that is removed with the scenario's servers.
func (r *run) tempDir() (string, error) {
	dir, err := os.MkdirTemp("", "cloakroom-bench-")
	if err == nil {
		r.cleanup(func() { os.RemoveAll(dir) })
	}
	return dir, err
}

func (r *run) cleanup(stop func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stops = append(r.stops, stop)
}

// stopServers stops the servers that the scenario has started so far, and removes their files.
func (r *run) stopServers() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, stop := range slices.Backward(r.stops) {
		stop()
	}
	r.stops = nil
}

func (r *run) logf(format string, args ...any) {
	r.logMu.Lock()
	defer r.logMu.Unlock()
	fmt.Fprintf(r.Log, format+"\n", args...)
}
