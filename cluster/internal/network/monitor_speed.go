package network

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/wire"
	"cloakroom/internal/healthcode"
)

// Each node decides for itself whether it is slow. See "Who leads" in cluster/DESIGN.md.

const (
	// quickSync is the time of an fsync up to which a disk is never slow, however quick the others are.
	quickSync = 50 * time.Millisecond
	// slowSync is the time of an fsync from which the operator is warned, even if all disks are alike.
	slowSync = 100 * time.Millisecond
	// slowFactor is how many times as long as the others' a slow node's fsyncs take.
	slowFactor = 4

	// minStall is how long a process must stand still for its followers to start an election.
	minStall = 450 * time.Millisecond
	// minDiskStall is how long an fsync must take to count as a stall.
	minDiskStall = time.Second
	// A node keeps stalling if it has had manyStalls within stallWindow.
	manyStalls  = 3
	stallWindow = 90 * time.Second

	// steadyTicks is how long a node still counts as slow after the cause has ended.
	steadyTicks = 30
	// speedTimeout limits the question for a node's speed. An election waits for the answer.
	speedTimeout = 250 * time.Millisecond
)

// speed is the reply to the [Question] named "speed".
type speed struct {
	Sync   time.Duration // how long an fsync takes
	Stalls int           // within stallWindow
}

// slowDisk and unsteady report whether a node is slow by itself, whatever the others do.
func (s speed) slowDisk() bool { return s.Sync >= slowSync }
func (s speed) unsteady() bool { return s.Stalls >= 2*manyStalls }

// slowerThan reports whether the disk of s is much slower than that of other.
func (s speed) slowerThan(other speed) bool {
	return s.Sync > max(quickSync, slowFactor*other.Sync)
}

// stallsMoreThan is slowerThan for stalls.
func (s speed) stallsMoreThan(other speed) bool {
	return s.Stalls >= manyStalls+2*other.Stalls
}

// speedState is what this node knows about its own speed.
type speedState struct {
	mu       sync.Mutex
	lastTick time.Duration   // its uptime
	stalled  bool            // the last tick has found a stall
	stalls   []time.Duration // the uptimes at which the stalls within stallWindow were found

	slowUntil int64        // a tick
	cause     wire.Warning // why the node is slow until then
}

// CountStalls records whether this node's process, network or disk has just stood still. Call it after each tick.
func (mo *Monitor) CountStalls() {
	cutOff := mo.tracker.justCutOff()
	diskStalled := mo.groups.SyncTimes()[0] >= minDiskStall
	tick := mo.local.Ticks()
	now := mo.local.Uptime()

	s := &mo.ownSpeed
	s.mu.Lock()
	defer s.mu.Unlock()
	tickIsLate := tick > 1 && now-s.lastTick >= local.TickInterval+minStall
	s.lastTick = now
	stalled := tickIsLate || cutOff || diskStalled
	if tickIsLate || (stalled && !s.stalled) {
		s.stalls = append(s.stalls, now)
	}
	s.stalled = stalled
	s.stalls = slices.DeleteFunc(s.stalls, func(found time.Duration) bool { return now-found > stallWindow })
}

func (mo *Monitor) recentStalls() int {
	mo.ownSpeed.mu.Lock()
	defer mo.ownSpeed.mu.Unlock()
	return len(mo.ownSpeed.stalls)
}

func (mo *Monitor) serveSpeed(context.Context, struct{}) (speed, error) {
	return speed{Sync: mo.groups.SyncTime(), Stalls: mo.recentStalls()}, nil
}

// speedOf asks a node for its speed.
func (mo *Monitor) speedOf(node string) (_ speed, answered bool) {
	ctx, cancel := context.WithTimeout(mo.local.Ctx, speedTimeout)
	defer cancel()
	reply, err := mo.speed.Ask(ctx, node, struct{}{})
	return reply, err == nil
}

// SyncTimeOf asks a node how long an fsync now takes there. It returns 0 if the node does not say.
func (mo *Monitor) SyncTimeOf(node string) time.Duration {
	reply, _ := mo.speedOf(node)
	return reply.Sync
}

// CompareSpeed updates [Monitor.Slow]. Only nodes with a vote count, because no commit waits for the others. A quick and
// steady node asks nobody. Call it once a tick.
func (mo *Monitor) CompareSpeed() {
	own := speed{Sync: mo.groups.SyncTimes().Shortest(), Stalls: mo.recentStalls()}
	if own.Sync <= quickSync && own.Stalls < manyStalls {
		return
	}
	view := mo.local.Directory()
	answers := AskAll(view, mo.speedOf)
	cluster := mo.Topology(view)
	var nodes, quicker, steadier int
	for _, node := range cluster.Nodes {
		if !cluster.Votes(node.Name) {
			continue
		}
		nodes++
		other, answered := answers[node.Name]
		if !answered || node.Name == mo.local.Name {
			continue
		}
		if own.slowerThan(other) {
			quicker++
		}
		if own.stallsMoreThan(other) {
			steadier++
		}
	}
	switch {
	case quicker > nodes/2:
		mo.markSlow(mo.slowDiskWarning(own.Sync))
	case steadier > nodes/2:
		mo.markSlow(mo.stallWarning(own.Stalls))
	}
}

func (mo *Monitor) markSlow(cause wire.Warning) {
	cause.Text += ", so it leads nothing that others can lead, until it has been steady for a while"
	if !mo.Slow() {
		mo.local.Logger.Warn("this node is much slower than the others", "reason", cause.Text)
	}
	s := &mo.ownSpeed
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slowUntil = mo.local.Ticks() + steadyTicks
	s.cause = cause
}

// Slow reports whether most nodes have lately been much quicker or steadier than this one.
func (mo *Monitor) Slow() bool {
	_, slow := mo.slowCause()
	return slow
}

func (mo *Monitor) slowCause() (_ wire.Warning, slow bool) {
	s := &mo.ownSpeed
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cause, mo.local.Ticks() < s.slowUntil
}

// speedWarnings returns a warning if this node is slow, beside the others or by itself.
func (mo *Monitor) speedWarnings() []wire.Warning {
	if cause, slow := mo.slowCause(); slow {
		return []wire.Warning{cause}
	}
	usual := speed{Sync: mo.groups.SyncTimes().Usual(), Stalls: mo.recentStalls()}
	if usual.slowDisk() {
		return []wire.Warning{mo.slowDiskWarning(usual.Sync)}
	}
	if usual.unsteady() {
		return []wire.Warning{mo.stallWarning(usual.Stalls)}
	}
	return nil
}

func (mo *Monitor) slowDiskWarning(fsync time.Duration) wire.Warning {
	return wire.Warning{
		Kind:   healthcode.DiskSlow.String(),
		Text:   fmt.Sprintf("the disk of %s is slow (%v for an fsync)", mo.local.Name, fsync.Round(10*time.Millisecond)),
		Action: "give that disk more IOPS or less other work, or join a new node and drain this one with the --addr of another",
	}
}

func (mo *Monitor) stallWarning(stalls int) wire.Warning {
	return wire.Warning{
		Kind:   healthcode.NodeStalling.String(),
		Text:   fmt.Sprintf("%s keeps stalling (%d times in %.0f seconds)", mo.local.Name, stalls, stallWindow.Seconds()),
		Action: "check that machine's load, swap, disk and network, or join a new node and drain this one",
	}
}
