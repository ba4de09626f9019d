package workload

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/self"
)

const (
	refreshEvery    = time.Minute
	unknownKeyPause = 10 * time.Second // between two fetches for an unknown kid
	maxKids         = 32               // in each list of a fetchState
	proposeTimeout  = 5 * time.Second
	warnAfter       = 5 * time.Minute
)

// Refresher keeps the directory's copy of the platforms' keys up to date. It is safe for concurrent use.
type Refresher struct {
	node *self.Node
	wake chan struct{}

	mu     sync.Mutex
	states map[string]*fetchState // by platform
}

// fetchState is what this node knows about its fetches for one platform. Times are uptimes.
type fetchState struct {
	url, ca string

	wanted   []string // unknown kids that wait for a fetch
	sought   []string // the latest kids for which a fetch has been made
	fetching bool     // for wanted, or the pause after that fetch is not over

	// A kid in sought causes further fetches. They have a pause of their own, so that an old JWT delays no new key.
	retryWanted bool
	retrying    bool // or the pause after that fetch is not over

	failure     string // of the last fetch
	failedSince time.Duration
}

// NewRefresher returns a Refresher, which fetches nothing by itself until [Refresher.Run].
func NewRefresher(node *self.Node) *Refresher {
	return &Refresher{node: node, wake: make(chan struct{}, 1), states: map[string]*fetchState{}}
}

// Run fetches keys until ctx ends.
func (r *Refresher) Run(ctx context.Context) {
	var fetches sync.WaitGroup
	defer fetches.Wait()
	tick := time.NewTicker(refreshEvery)
	defer tick.Stop()
	for due := true; ; {
		r.mu.Lock()
		for _, p := range r.node.Cluster.Directory().Platforms {
			s := r.stateOf(&p)
			switch {
			case len(s.wanted) > 0 && !s.fetching:
				s.fetching = true
				s.retryWanted = false
				fetches.Go(func() { r.refreshForUnknownKey(ctx, p.Name, s) }) // ends with ctx
			case s.retryWanted && !s.retrying && !s.fetching:
				s.retrying = true
				s.retryWanted = false
				fetches.Go(func() { r.refreshForMissedKey(ctx, p.Name, s) }) // ends with ctx
			case due:
				fetches.Go(func() { _ = r.Refresh(ctx, p.Name) }) // ends with ctx; the state keeps the error
			}
		}
		r.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			due = true
		case <-r.wake:
			due = false
		}
	}
}

// stateOf returns the state for p's present address. r.mu is held.
func (r *Refresher) stateOf(p *directory.Platform) *fetchState {
	s := r.states[p.Name]
	if s == nil || s.url != p.KeysURL || s.ca != p.CA {
		s = &fetchState{url: p.KeysURL, ca: p.CA}
		r.states[p.Name] = s
	}
	return s
}

// RefreshSoon implements [Verifier.RefreshSoon].
func (r *Refresher) RefreshSoon(platform, kid string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.node.Cluster.Directory().Platform(platform)
	if p == nil {
		return false
	}
	s := r.stateOf(p)
	if slices.Contains(s.sought, kid) {
		if !s.retryWanted {
			s.retryWanted = true
			r.wakeUp()
		}
		return false
	}
	if len(s.wanted) < maxKids && !slices.Contains(s.wanted, kid) {
		s.wanted = append(s.wanted, kid)
		r.wakeUp()
	}
	return true
}

func (r *Refresher) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// refreshForUnknownKey fetches the keys for the kids that are wanted now, and then pauses.
func (r *Refresher) refreshForUnknownKey(ctx context.Context, platform string, s *fetchState) {
	r.mu.Lock()
	count := len(s.wanted) // a later kid may be newer than the answer
	r.mu.Unlock()
	err := r.Refresh(ctx, platform)

	r.mu.Lock()
	if err == nil {
		s.sought = append(s.sought, s.wanted[:count]...)
		s.sought = s.sought[max(len(s.sought)-maxKids, 0):]
	}
	s.wanted = s.wanted[count:]
	r.mu.Unlock()
	r.pause(ctx, &s.fetching)
}

// refreshForMissedKey fetches the keys for a kid that an earlier fetch has not found, and then pauses.
func (r *Refresher) refreshForMissedKey(ctx context.Context, platform string, s *fetchState) {
	_ = r.Refresh(ctx, platform) // the state keeps the error
	r.pause(ctx, &s.retrying)
}

// pause waits until the next fetch is allowed, and then clears busy, which r.mu guards.
func (r *Refresher) pause(ctx context.Context, busy *bool) {
	_ = wait.For(ctx, unknownKeyPause) // Run ends with ctx too
	r.mu.Lock()
	*busy = false
	r.mu.Unlock()
	r.wakeUp()
}

// Refresh fetches the keys of a platform that has an address, and stores them if they have changed.
func (r *Refresher) Refresh(ctx context.Context, platform string) error {
	p := r.node.Cluster.Directory().Platform(platform)
	if p == nil || p.KeysURL == "" {
		return nil
	}
	keys, err := fetchKeys(ctx, p, r.node.Carrier)
	if err == nil && !slices.Equal(keys, p.Keys) {
		err = r.store(ctx, p, keys)
	}
	if ctx.Err() == nil {
		r.note(p, err)
	}
	return err
}

func (r *Refresher) store(ctx context.Context, p *directory.Platform, keys []directory.PlatformKey) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	cmd := &directory.SetPlatformKeys{Name: p.Name, Was: p.Hash(), Keys: keys}
	result, err := r.node.Cluster.ProposeDirectory(ctx, &directory.Command{SetPlatformKeys: cmd})
	if err == nil {
		err = result.Err()
	}
	if err != nil {
		return fmt.Errorf("store them: %w", err)
	}
	if result.Code == directory.Done {
		r.node.Logger.Info("the keys of a platform have changed", "platform", p.Name, "keys", len(keys))
		_ = r.node.RecordOwn("refresh-platform", p.Name, "ok") // a broken audit log has a warning of its own
	}
	return nil
}

// note remembers how a fetch has ended, and logs the first of a series of failures.
func (r *Refresher) note(p *directory.Platform, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.stateOf(p)
	if err == nil {
		s.failure = ""
		return
	}
	first := s.failure == ""
	s.failure = fmt.Sprintf("%.300s", err)
	if first {
		s.failedSince = r.node.Uptime()
		r.node.Logger.Warn("the keys of a platform cannot be refreshed; the last ones stay valid", "platform", p.Name, "error", s.failure)
	}
}

// Failures returns the last error of each platform whose fetches have failed for at least that long.
func (r *Refresher) Failures(atLeast time.Duration) map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	failures := map[string]string{}
	for _, p := range r.node.Cluster.Directory().Platforms {
		if s := r.stateOf(&p); s.failure != "" && r.node.Uptime()-s.failedSince >= atLeast {
			failures[p.Name] = s.failure
		}
	}
	return failures
}

// Warnings names the platforms whose fetches keep failing.
func (r *Refresher) Warnings() (list []cluster.Warning) {
	failures := r.Failures(warnAfter)
	for _, platform := range slices.Sorted(maps.Keys(failures)) {
		list = append(list, cluster.Warning{Kind: healthcode.PlatformKeys.String(),
			Text:   fmt.Sprintf("%s keeps failing to refresh the keys of the platform %s (%s)", r.node.Name, platform, failures[platform]),
			Action: "let the node reach the address that `cloakroom platforms list` shows, or correct it with `cloakroom platforms set`"})
	}
	return list
}
