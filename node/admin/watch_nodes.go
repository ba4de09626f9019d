package admin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/wait"
)

const (
	// missedAfter is the number of seconds that a node must be silent before the others log it.
	// A restart takes less.
	missedAfter = 15
	// directoryWarnAfter is how long a node with keys waits for the directory before it logs a warning.
	// With other nodes running, the wait takes a few seconds.
	directoryWarnAfter = missedAfter * time.Second
)

// unheard counts the seconds for which each node has been silent.
type unheard map[string]int

// update is called once a second with the nodes that are silent now. It returns the nodes that have just
// reached missedAfter, and the missed nodes that are back.
func (a unheard) update(away []string) (missed, back []string) {
	for name, seconds := range a {
		if !slices.Contains(away, name) {
			delete(a, name)
			if seconds >= missedAfter {
				back = append(back, name)
			}
		}
	}
	for _, name := range away {
		if a[name]++; a[name] == missedAfter {
			missed = append(missed, name)
		}
	}
	return missed, back
}

// WatchOthers logs when another node falls silent, and when it is back, until ctx ends.
func (d *Desk) WatchOthers(ctx context.Context) {
	away := unheard{}
	wait.Every(ctx, time.Second, func() {
		if d.cluster.OldFolders() != nil {
			return // the silent node may have the newest data, so do not suggest removing it
		}
		missed, back := away.update(slices.DeleteFunc(d.away(), d.cluster.ExpectedBack))
		for _, name := range missed {
			d.missed.Store(name, true)
			d.cfg.Logger.Warn("a node is not heard of: start it. If it is lost for good, take it out with 'cloakroom nodes remove --dead "+name+"'", "node", name)
		}
		for _, name := range back {
			d.missed.Delete(name)
			d.cfg.Logger.Info("a node is heard of again, or was taken out", "node", name)
		}
	})
}

// TellIfAlone starts a timer that logs a warning if the directory does not come up soon. The caller must
// call stop.
func (d *Desk) TellIfAlone() (stop func() bool) {
	return time.AfterFunc(directoryWarnAfter, func() {
		d.cfg.Logger.Warn("this node has its keys and waits for others: most of the nodes that have the directory must run", "others", strings.Join(d.cfg.Door.Others(), ", "))
	}).Stop
}

// WatchAbility logs when this node stops answering requests, and when it answers again, until ctx ends.
func (d *Desk) WatchAbility(ctx context.Context) {
	down := false
	wait.Every(ctx, time.Second, func() {
		err := d.cfg.Able()
		switch {
		case ctx.Err() != nil || errors.Is(err, cloakroom.ErrStarting) || (err != nil) == down:
			return
		case err != nil:
			d.cfg.Logger.Error("this node refuses all requests", "reason", err, "not_heard_of", strings.Join(d.away(), ", "))
		default:
			d.cfg.Logger.Info("this node answers requests again")
		}
		down = err != nil
	})
}
