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
	// missedAfter is for how many seconds a node has to be silent before the logs of
	// the others name it: a restart takes less.
	missedAfter = 15
	// enterPatience is how long a node that has its keys waits for the directory
	// before its log says so. Beside others it takes some seconds.
	enterPatience = missedAfter * time.Second
)

// unheard counts for how many seconds each node was not heard of.
type unheard map[string]int

// look takes those who are away now, of all that take part, and returns who is missed
// from now on, and who is back.
func (a unheard) look(away []string) (missed, back []string) {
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

// WatchOthers tells the log which nodes are not heard of any more, and when they are
// again, until ctx ends.
func (d *Desk) WatchOthers(ctx context.Context) {
	away := unheard{}
	wait.Every(ctx, time.Second, func() {
		if d.cluster.OldFolders() != nil {
			return // the silent node may have the newest data, and must not be taken out
		}
		missed, back := away.look(slices.DeleteFunc(d.away(), d.cluster.ExpectedBack))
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

// TellIfAlone has the log say what this node waits for if the directory does not come
// up soon. The caller stops it.
func (d *Desk) TellIfAlone() (stop func() bool) {
	return time.AfterFunc(enterPatience, func() {
		d.cfg.Logger.Warn("this node has its keys and waits for others: most of the nodes that have the directory must run", "others", strings.Join(d.cfg.Door.Others(), ", "))
	}).Stop
}

// WatchAbility tells the log when this node ceases to answer, and when it does
// again, until ctx ends.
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
