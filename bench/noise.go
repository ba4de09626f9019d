package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom/bench/internal/server"
	"cloakroom/internal/wait"
)

const (
	// maxNoise is the most that either figure of a published [Noise] may be.
	maxNoise = 5.0
	// noiseWindow is the time over which noise is averaged. The average of a long scenario would hide a disturbed round.
	noiseWindow = time.Minute
	// noiseTrial is how long the machine is watched before a run that will be published.
	noiseTrial = 3 * time.Second
)

// Noise is the processor time that a scenario could not use in its worst minute, in percent of all processors.
type Noise struct {
	Steal  float64 `json:"steal_percent"`
	Others float64 `json:"other_processes_percent"`
}

// check returns an error if the figures beside this noise cannot be trusted. A nil Noise is unknown.
func (n *Noise) check() error {
	switch {
	case n == nil:
		return errors.New("the load of the machine is unknown")
	case n.Steal > maxNoise:
		return fmt.Errorf("the host took %.1f %% of the processors (steal time), and the limit is %.0f %%", n.Steal, maxNoise)
	case n.Others > maxNoise:
		return fmt.Errorf("other processes took %.1f %% of the processors, and the limit is %.0f %%", n.Others, maxNoise)
	}
	return nil
}

// noiseMeter keeps the worst noise of consecutive windows. It is not safe for concurrent use.
type noiseMeter struct {
	read  func() (server.Load, error)
	last  server.Load
	worst *Noise // nil once a reading has failed
}

func (c *Config) newNoiseMeter() *noiseMeter {
	m := &noiseMeter{read: c.readLoad}
	if m.read == nil {
		m.read = server.ReadLoad
	}
	if load, err := m.read(); err == nil {
		m.last = load
		m.worst = new(Noise)
	}
	return m
}

// endWindow waits for that long, or until ctx ends, and counts the noise since the last call. A window that ends early
// is still divided by its full length, so that one short disturbance weighs the same in each.
func (m *noiseMeter) endWindow(ctx context.Context, length time.Duration) {
	_ = wait.For(ctx, length) // the caller checks ctx
	now, err := m.read()
	if err != nil || m.worst == nil {
		m.worst = nil
		return
	}
	whole := length.Seconds() * float64(now.Processors)
	m.worst.Steal = max(m.worst.Steal, percent((now.Stolen-m.last.Stolen).Seconds(), whole))
	m.worst.Others = max(m.worst.Others, percent((now.Others-m.last.Others).Seconds(), whole))
	m.last = now
}

// watchNoise measures the noise until stop is called. It calls disturbed once, after the first window with too much.
func (c *Config) watchNoise(disturbed func(error)) (stop func() *Noise) {
	m := c.newNoiseMeter()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { // ends with stop
		defer close(done)
		reported := false
		for last := false; !last; last = ctx.Err() != nil {
			m.endWindow(ctx, noiseWindow)
			if err := m.worst.check(); err != nil && !reported {
				reported = true
				disturbed(err)
			}
		}
	}()
	return func() *Noise {
		cancel()
		<-done
		return m.worst
	}
}

// checkQuiet watches the machine for a moment, and returns an error if it is too noisy.
func (c *Config) checkQuiet(ctx context.Context) error {
	m := c.newNoiseMeter()
	m.endWindow(ctx, noiseTrial)
	return m.worst.check()
}
