package admin

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/wire"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/stage"
)

const (
	// startProbeTimeout is how long another node or the disk may take to answer a node that starts.
	startProbeTimeout = 4 * time.Second
	// stallLogAfter is the age of a start from which the log has its reason. Most starts take less.
	stallLogAfter = 3 * time.Second
)

// startReport is the reply to [wire.Stall], as JSON. It holds only what the public status shows too.
type startReport struct {
	HasKeys       bool            `json:"has_keys"`
	ShareCommands string          `json:"share_commands,omitempty"`
	WaitsFor      *sysapi.Warning `json:"waits_for,omitempty"`
}

// contact is the result of a call to another node.
type contact struct {
	startReport
	name  string // "NAME at ADDRESS", or only the address
	err   error
	named bool // its address has a DNS name
	older bool // its release lacks the call
}

// observations is what a node that starts has last found out.
type observations struct {
	peers   []contact
	disk    string // completes "its disk …"; "": it works
	removed bool   // the folder records that this node was removed
}

// startWatch is the state of [Monitor.WatchStart].
type startWatch struct {
	mu       sync.Mutex
	seen     observations
	logged   string
	loggedAt time.Time
}

func (s *startWatch) latest() observations {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen
}

// WatchStart checks the disk and the other nodes, and logs what this node waits for, until ctx ends with the start.
func (m *Monitor) WatchStart(ctx context.Context) {
	begun := time.Now()
	wait.Every(ctx, time.Second, func() {
		var seen observations
		frozen := time.AfterFunc(startProbeTimeout, func() { m.noteStall(observations{disk: "finishes no write"}, begun) })
		if free, err := m.cfg.Folder.FS().Free(m.cfg.Folder.Dir()); err == nil && free < sysapi.FullDisk {
			seen.disk = "is full"
		} else if m.cfg.Folder.Check() != nil {
			seen.disk = "has failed, or its folder was deleted"
		}
		seen.removed = m.cfg.Folder.Removed()
		if !frozen.Stop() {
			return
		}
		seen.peers = m.contacts(ctx)
		if ctx.Err() == nil {
			m.noteStall(seen, begun)
		}
	})
}

// noteStall stores seen. It logs the reason for waiting when that has changed, and otherwise once a minute.
func (m *Monitor) noteStall(seen observations, begun time.Time) {
	s := &m.start
	s.mu.Lock()
	s.seen = seen
	s.mu.Unlock()
	w, age, level := m.waitsFor(), time.Since(begun), slog.LevelWarn
	if w == nil || age < stallLogAfter || m.cfg.Keys.Present() && age < missedAfter*time.Second {
		return
	}
	brieflyKeptOut := age < time.Minute && w.Kind == sysapi.KeptOut
	if brieflyKeptOut || w.Action == awaitDNS || w.Kind == "loading" {
		level = slog.LevelInfo // name servers may return an old address for 30 s, and long logs load slowly
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.Text != s.logged || time.Since(s.loggedAt) >= time.Minute {
		s.logged, s.loggedAt = w.Text, time.Now()
		m.cfg.Logger.Log(m.cfg.Context, level, "this node waits", "reason", w.Text, "action", w.Action)
	}
}

// contacts calls the other nodes. A node that joins has no certificate for that, and uses the failures of its requests to join.
func (m *Monitor) contacts(ctx context.Context) (all []contact) {
	if m.cfg.Stage.Get() < stage.Sealed {
		for _, f := range m.cfg.Joiner.Faults() {
			all = append(all, contact{name: f.Addr, err: f.Err})
		}
		return all
	}
	addrs := m.cfg.Book.Others()
	all = make([]contact, len(addrs))
	var calls sync.WaitGroup
	for i, addr := range addrs {
		calls.Go(func() { all[i] = m.contactAt(ctx, addr, startProbeTimeout) }) // bounded by its timeout
	}
	calls.Wait()
	return all
}

// contactAt asks the node at addr what it waits for.
func (m *Monitor) contactAt(ctx context.Context, addr string, timeout time.Duration) contact {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c := contact{name: addr, named: cluster.HasDNSName(addr)}
	for _, info := range m.cfg.Members.Known() {
		if info.Address == addr && info.Joined() {
			c.name = info.Name + " at " + addr
		}
	}
	body, _, err := m.cfg.Cluster.AskAt(ctx, addr, wire.Stall, nil)
	c.older = errors.Is(err, cloakroom.ErrDenied) || err == nil && json.Unmarshal(body, &c.startReport) != nil
	if err != nil && !c.older {
		c.err = errors.Join(err, ctx.Err())
	}
	return c
}

// ServeStall tells another node what this one waits for.
func (m *Monitor) ServeStall(context.Context, cluster.Peer, []byte) ([]byte, error) {
	return json.Marshal(startReport{m.cfg.Keys.Present(), m.cfg.Unsealer.CommandFaults(), m.waitsFor()})
}
