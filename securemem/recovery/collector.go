package recovery

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/internal/collector"
	"cloakroom/securemem"
	"cloakroom/securemem/hybrid"
)

// ShareTimeout is the timeout of an attempt, counted from its first share. When it passes, the shares
// are wiped and the custodians must start again.
const ShareTimeout = 15 * time.Minute

// Progress says how many shares a [Collector] has and needs.
type Progress struct {
	Have      int       `json:"have"`
	Threshold int       `json:"threshold"`
	Until     time.Time `json:"until,omitzero"` // when the collected shares expire
}

// Config configures a [Collector].
type Config struct {
	Memory  *securemem.Memory
	Cluster [16]byte
	Public  Public
	// Now is the clock; nil is time.Now.
	Now func() time.Time
}

// Collector collects shares until there are enough of them.
type Collector struct {
	cfg Config

	mu      sync.Mutex
	values  *securemem.Secret // scratch space for one share, then the values of the accepted shares in order
	indexes []byte            // the indexes of the accepted shares, in the same order
	until   time.Time
	timer   *time.Timer
	attempt int // counts attempts, so that a late timer does not reset the next one
	closed  bool
}

// NewCollector returns a Collector without shares. The caller must close it.
func NewCollector(cfg Config) (*Collector, error) {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	var faults []error
	if cfg.Memory == nil {
		faults = append(faults, errors.New("no memory given"))
	}
	if cfg.Cluster == [16]byte{} {
		faults = append(faults, errors.New("no cluster id given"))
	}
	if err := errors.Join(append(faults, cfg.Public.Check())...); err != nil {
		return nil, fmt.Errorf("gather shares: %w", err)
	}
	return &Collector{cfg: cfg}, nil
}

// Progress returns the progress of the current attempt.
func (g *Collector) Progress() Progress {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.progress()
}

func (g *Collector) progress() Progress {
	return Progress{Have: len(g.indexes), Threshold: g.cfg.Public.Threshold, Until: g.until}
}

// Offer adds a share, whose text is in guarded memory. When the threshold is reached, it wipes all
// shares and returns the seed of the recovery identity, which the caller then owns.
//
// It returns [cloakroom.ErrShare] with a reason, and changes nothing, if the share is malformed,
// belongs to another cluster, was never issued, or has already been offered.
func (g *Collector) Offer(text []byte) (Progress, *securemem.Secret, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return Progress{}, nil, errors.New("gather shares: closed")
	}
	if g.values == nil {
		values, err := g.cfg.Memory.NewSecret(shareBytes + g.cfg.Public.Threshold*valueBytes)
		if err != nil {
			return g.progress(), nil, fmt.Errorf("gather shares: %w", err)
		}
		g.values = values
	}
	var err error
	g.values.Use(func(buf []byte) { err = g.add(buf, text) })
	if err != nil {
		if len(g.indexes) == 0 {
			g.reset()
		}
		return g.progress(), nil, cloakroom.Because(cloakroom.ErrShare, err.Error())
	}
	if len(g.indexes) == 1 {
		g.startTimer()
	}
	if len(g.indexes) < g.cfg.Public.Threshold {
		return g.progress(), nil, nil
	}
	have := g.progress()
	seed, err := g.restore()
	g.reset()
	return have, seed, err
}

// add decodes a share into the first shareBytes of buf, checks it, and appends its value to the
// values that follow in buf.
func (g *Collector) add(buf, text []byte) error {
	defer clear(buf[:shareBytes])
	s, hash, err := readShare(buf[:shareBytes], text)
	if err != nil {
		return err
	}
	if err := g.cfg.Public.checkIssued(&s, hash); err != nil {
		return err
	}
	if slices.Contains(g.indexes, s.index) {
		return fmt.Errorf("share %d is here already: bring another one", s.index)
	}
	copy(buf[shareBytes+len(g.indexes)*valueBytes:], s.value)
	g.indexes = append(g.indexes, s.index)
	return nil
}

// restore combines the shares.
func (g *Collector) restore() (*securemem.Secret, error) {
	defer collector.Run() // collect garbage only here, so that refused shares cannot force collections
	seed, err := g.cfg.Memory.NewSecret(hybrid.SeedBytes)
	if err != nil {
		return nil, fmt.Errorf("combine shares: %w", err)
	}
	g.values.Use(func(buf []byte) { err = combine(seed, g.cfg.Cluster, g.indexes, buf[shareBytes:]) })
	if err == nil && hybrid.NewRecipient(seed).String() != g.cfg.Public.Recipient {
		err = errors.New("combine shares: they do not make the secret of this cluster")
	}
	if err != nil {
		seed.Destroy()
		return nil, err
	}
	return seed, nil
}

// startTimer starts the timeout of the current attempt.
func (g *Collector) startTimer() {
	g.until = g.cfg.Now().Add(ShareTimeout)
	attempt := g.attempt
	g.timer = time.AfterFunc(ShareTimeout, func() { // reset stops it
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.attempt == attempt {
			g.reset()
		}
	})
}

// reset wipes the collected shares and ends the attempt.
func (g *Collector) reset() {
	if g.timer != nil {
		g.timer.Stop()
	}
	if g.values != nil {
		g.values.Destroy()
	}
	g.values = nil
	g.indexes = nil
	g.until = time.Time{}
	g.timer = nil
	g.attempt++
}

// Close wipes the collected shares. Offer fails afterwards.
func (g *Collector) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reset()
	g.closed = true
}
