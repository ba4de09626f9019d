package admin

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/topology"
	"cloakroom/internal/wait"
)

// missedAfter is the number of seconds that a node must be silent before the others log it. A restart takes less.
const missedAfter = 15

// unheard counts the seconds for which each node has been silent.
type unheard map[string]int

// update is called once a second with the nodes that are silent now. It returns the nodes that have just
// reached missedAfter, and the missed nodes that are back.
func (a unheard) update(unreachable []string) (missed, back []string) {
	for name, seconds := range a {
		if !slices.Contains(unreachable, name) {
			delete(a, name)
			if seconds >= missedAfter {
				back = append(back, name)
			}
		}
	}
	for _, name := range unreachable {
		a[name]++
		if a[name] == missedAfter {
			missed = append(missed, name)
		}
	}
	return missed, back
}

// WatchOthers logs when another node falls silent, and when it is back, until ctx ends.
func (m *Monitor) WatchOthers(ctx context.Context) {
	silent := unheard{}
	wait.Every(ctx, time.Second, func() {
		if m.cfg.Cluster.OldFolders() != nil {
			return // some nodes run on old folders, so the silent one may have the newest data: do not suggest removing it
		}
		missed, back := silent.update(slices.DeleteFunc(m.unreachable(), m.cfg.Cluster.ExpectedBack))
		for _, name := range missed {
			m.missed.Store(name, true)
			m.cfg.Logger.Warn(m.missedAdvice(name), "node", name)
		}
		for _, name := range back {
			m.missed.Delete(name)
			m.cfg.Logger.Info("a node is heard of again, or was taken out", "node", name)
		}
	})
}

// missedAdvice says what to do about a silent node. It does not suggest removing one that a group needs.
func (m *Monitor) missedAdvice(name string) string {
	if slices.Contains(topology.Assess(m.cfg.Cluster.Topology(), "").Start, name) {
		return "a node is not heard of: start it, because a shard needs it. If it is lost for good, 'cloakroom health' says what to do"
	}
	return "a node is not heard of: start it. If it is lost for good, take it out with 'cloakroom nodes remove --dead " + name + "'"
}

// WatchReadiness logs when this node stops answering requests, and when it answers again, until ctx ends.
func (m *Monitor) WatchReadiness(ctx context.Context) {
	watchReadiness(ctx, m.cfg.Logger, m.cfg.Ready, m.unreachable)
}

func watchReadiness(ctx context.Context, log *slog.Logger, ready func() error, unreachable func() []string) {
	down := false
	wait.Every(ctx, time.Second, func() {
		err := ready()
		switch {
		case ctx.Err() != nil || errors.Is(err, cloakroom.ErrStarting) || (err != nil) == down:
			return
		case err != nil:
			log.Error("this node refuses all requests", "reason", err, "not_heard_of", strings.Join(unreachable(), ", "))
		default:
			log.Warn("this node answers requests again") // `up` shows nothing below a warning
		}
		down = err != nil
	})
}

// silent returns the names of the nodes that do not answer now.
func (m *Monitor) silent(ctx context.Context, nodes []directory.NodeInfo) (names []string) {
	answers := make([]bool, len(nodes))
	var asked sync.WaitGroup
	for i := range nodes {
		if nodes[i].Name == m.cfg.Name || nodes[i].Address == "" {
			answers[i] = true
			continue
		}
		asked.Go(func() { // bounded by its own timeout
			answers[i] = m.cfg.Members.PingAddress(ctx, &nodes[i])
		})
	}
	asked.Wait()
	for i := range nodes {
		if !answers[i] {
			names = append(names, nodes[i].Name)
		}
	}
	return names
}

// vanished returns the nodes that were heard from recently but do not answer now.
func (m *Monitor) vanished(ctx context.Context) []string {
	nodes := slices.DeleteFunc(slices.Clone(m.cfg.Cluster.Directory().Nodes), func(info directory.NodeInfo) bool {
		return !m.cfg.Cluster.Alive(info.Name)
	})
	return m.silent(ctx, nodes)
}

// unreachable returns the active members that this node has not heard from recently.
func (m *Monitor) unreachable() (names []string) {
	for _, info := range m.cfg.Cluster.Directory().Nodes {
		if info.Active() && !m.cfg.Cluster.Alive(info.Name) {
			names = append(names, info.Name)
		}
	}
	return names
}
