package audittrail

import (
	"context"
	"maps"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
)

const (
	alarmEvery     = 100 * time.Millisecond
	alarmRepeat    = time.Minute // the same alarm is raised at most this often
	maxAlarms      = 10_000      // alarms per alarmRepeat; further ones are only counted
	suspendTimeout = 2 * time.Second
)

// alarm says that a caller has read a canary.
type alarm struct {
	canary, principal, address string
	suspends                   bool
	found                      bool // the caller found the canary by a value, and did not get it
}

// alarms raises the alarms for the reads that the watch has noted. Only one goroutine uses it.
type alarms struct {
	trail    *Trail
	recorded map[alarm]time.Time // when each alarm was written to the audit log; zero if not yet
}

// RaiseAlarms reports and suspends the readers of canaries, until ctx ends. It polls, because waking
// it from a request would make that request take longer.
func (t *Trail) RaiseAlarms(ctx context.Context) {
	a := &alarms{trail: t, recorded: map[alarm]time.Time{}}
	wait.Every(ctx, alarmEvery, a.round)
	a.round() // for the last requests
}

// Alarms counts the alarms that this node has raised.
func (t *Trail) Alarms() uint64 { return t.alarms.Load() }

// round raises an alarm for each new read of a canary, suspends the readers, and writes the audit entries.
func (a *alarms) round() {
	t := a.trail
	raised, suspend := t.watch.drain()
	maps.DeleteFunc(a.recorded, func(_ alarm, at time.Time) bool {
		return !at.IsZero() && t.cfg.Now().Sub(at).Abs() >= alarmRepeat
	})
	for _, one := range raised {
		at, recent := a.recorded[one]
		suspendsAgain := one.suspends && !at.IsZero() // every suspension gets its own entry
		if recent && !suspendsAgain {
			continue
		}
		t.alarms.Add(1)
		if len(a.recorded) < maxAlarms {
			a.recorded[one] = time.Time{}
			t.cfg.Logger.Error("a canary was read or found",
				"canary", one.canary, "principal", one.principal, "suspends", one.suspends, "by_value", one.found)
		}
	}
	if len(suspend) > 0 {
		a.suspend(suspend)
	}
	a.record()
}

// suspend suspends principals on all nodes. If the directory does not answer, they stay
// blocked on this node and the next round tries again.
func (a *alarms) suspend(principals []string) {
	ctx, cancel := context.WithTimeout(context.Background(), suspendTimeout)
	defer cancel()
	for _, name := range principals {
		cmd := &directory.Command{SuspendPrincipal: &directory.SuspendPrincipal{Name: name, Suspended: true}}
		result, err := a.trail.cluster.ProposeDirectory(ctx, cmd)
		if err != nil {
			return
		}
		if err := result.Err(); err != nil {
			a.trail.cfg.Logger.Error("the reader of a canary cannot be suspended", "principal", name, "error", err)
		}
		a.trail.watch.unblock(name)
	}
}

// record writes the audit entries of new alarms, and stops at the first failure.
func (a *alarms) record() {
	cfg := &a.trail.cfg
	for one, at := range a.recorded {
		if !at.IsZero() {
			continue
		}
		e := &audit.Entry{
			Principal: one.principal,
			Address:   one.address,
			Action:    "canary",
			Target:    one.canary,
			Outcome:   "report",
		}
		if one.suspends {
			e.Outcome = "suspend"
		} else if one.found {
			e.Outcome = "found"
		}
		if !cfg.Log.Note(e) {
			return
		}
		a.recorded[one] = cfg.Now()
	}
}
