package audittrail

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

const (
	// ActionRevert is the action of the entries about people who get their values back from a backup.
	ActionRevert = "revert"
	// ActionTakeBack is the action of the entries about people who got their sources back. Only releases up to 0.12.0 write it.
	ActionTakeBack = "take-back"

	maxWriteTime  = time.Minute // longest expected time between a write's intent line and its outcome line
	maxUnfinished = 4096        // writes whose outcome a search still looks for
)

var changeActions = []string{
	"deposit", "update", "erase", "schedule-erase", "cancel-erase", "tie",
	"replace-source", "unique-takeover", "source-takeover", ActionRevert, ActionTakeBack,
}

// isChangeLine reports whether a line has the intent of a write, or its known outcome.
func isChangeLine(l *audit.Line) bool {
	return slices.Contains(changeActions, l.Action) && l.Outcome != problem.Outcome(cloakroom.ErrOutcomeUnknown)
}

// isClaimLine is [isChangeLine] for a claim. It changes no value, but a person whose claim is lost expires.
func isClaimLine(l *audit.Line) bool {
	return l.Action == "claim" && l.Outcome != problem.Outcome(cloakroom.ErrOutcomeUnknown)
}

// listsAllWrites reports whether req asks for everybody who was written, as after a loss. Only a revert is Timed.
func (req *request) listsAllWrites() bool {
	return req.Query.Changes && req.Query.Principal == "" && req.Query.Actor == "" && !req.Timed
}

// Changed is like [Trail.Seen] for the people whom a principal or an actor has changed. It does not round to whole
// hours.
func (t *Trail) Changed(ctx context.Context, q sysapi.SeenQuery, after *cloakroom.Pseudonym) sysapi.Seen {
	q.Changes = true
	return t.list(ctx, q, after, nil)
}

// changeFinder pairs the intent of each write with its outcome, and passes on the writes that were not refused.
type changeFinder struct {
	found      *merger
	damage     map[cloakroom.Pseudonym][]Damage
	unfinished map[[2]string]*intent // keyed by request and action
	lost       *audit.Span           // if set, the people who were created in it count as changed
	allWrites  bool                  // creations and claims count too
}

type intent struct {
	audit.Line
	written []cloakroom.Pseudonym // a batch can have several lines of success
}

func newChangeFinder(found *merger) *changeFinder {
	f := &changeFinder{found: found, damage: map[cloakroom.Pseudonym][]Damage{}, unfinished: map[[2]string]*intent{}}
	for _, d := range found.q.Besides {
		f.damage[d.ID] = append(f.damage[d.ID], d)
	}
	return f
}

// lostSpan returns the time whose writes may be missing from shards that were lost in memory, in whole seconds. It returns
// nil if no such loss waits for an operator.
func lostSpan(view *directory.View) *audit.Span {
	var losses []sysapi.Loss
	for i := range view.Shards {
		if l := view.Shards[i].Loss; l != nil && l.InMemory() {
			losses = append(losses, sysapi.Loss{From: time.UnixMilli(l.From), Until: time.UnixMilli(l.Until)})
		}
	}
	if len(losses) == 0 {
		return nil
	}
	sum := sysapi.SummarizeLosses(losses)
	return &audit.Span{From: sum.From, To: sum.Until}
}

// attach sends the lines of s to f, and widens the span of s so that it has both the intent and the outcome of each
// write.
func (f *changeFinder) attach(s *audit.Search) {
	s.Found = f.addLine
	s.From = s.From.Add(-maxWriteTime)
	if !s.To.IsZero() {
		s.To = s.To.Add(maxWriteTime)
	}
}

// addLine remembers an intent until its outcome comes. It then adds a successful write, and forgets a refused one.
func (f *changeFinder) addLine(l *audit.Line) {
	if !isChangeLine(l) && !(f.allWrites && isClaimLine(l)) {
		return
	}
	key := [2]string{l.Request, l.Action}
	switch begun := f.unfinished[key]; {
	case l.Outcome == "intent":
		f.flushOne(key)
		if len(f.unfinished) == maxUnfinished {
			f.flush()
		}
		l.People = slices.Clone(l.People)
		f.unfinished[key] = &intent{Line: *l}
	case l.Outcome != "ok":
		delete(f.unfinished, key)
	case begun == nil:
		f.add(l, l.Time, l.Action)
	default:
		f.add(l, begun.Time, l.Action)
		begun.written = append(begun.written, l.People...)
		if len(begun.written) >= len(begun.People) {
			delete(f.unfinished, key)
		}
	}
}

// flush passes on the writes whose outcome the log does not show, with a question mark after their action.
func (f *changeFinder) flush() {
	for key := range f.unfinished {
		f.flushOne(key)
	}
}

func (f *changeFinder) flushOne(key [2]string) {
	if w := f.unfinished[key]; w != nil {
		slices.SortFunc(w.written, compareIDs)
		w.People = slices.DeleteFunc(w.People, func(id cloakroom.Pseudonym) bool {
			_, written := slices.BinarySearchFunc(w.written, id, compareIDs)
			return written
		})
		f.add(&w.Line, w.Time, w.Action+"?")
		delete(f.unfinished, key)
	}
}

// add adds a write to f.found. It is dated by its intent line, because no backup from before that time can contain it.
func (f *changeFinder) add(l *audit.Line, began time.Time, action string) {
	// A request for erasure counts also in the widened span, because the erasure's own time has only seconds.
	timedErasure := f.found.q.Timed && erasureKey(action) != ""
	if !f.found.q.Query.Overlaps(began, l.Time) && !timedErasure {
		return
	}
	onlyDamaged := len(f.damage) > 0
	if l.Effect == audit.EffectNone {
		return
	}
	mayBeLost := f.allWrites || (f.lost != nil && f.lost.Overlaps(began, l.Time))
	if l.Effect == audit.EffectCreated && !onlyDamaged && !mayBeLost { // a creation is no change
		return
	}
	at := began.UnixMicro()
	fields := union(union([]string{}, l.Fields), l.Cleared)
	actions := []string{action}
	addresses := f.found.addressOf(l)
	for _, id := range l.People {
		s := seenPerson{ID: id, First: at, Last: at, Fields: fields, Actions: actions, Addresses: addresses}
		times := Writes{Began: at, Ended: l.Time.UnixMicro()}
		if onlyDamaged {
			s.Fields = nil // Writes names them
			switch damage := f.damage[id]; {
			case damage == nil:
				continue
			case isDamage(damage, l.Principal, at):
				s.Actions = nil
				times = Writes{Damage: []int64{at}}
			case precedesDamage(damage, at): // such a write counts, whatever its action
			case l.Action == "unique-takeover": // this write was possible only because of the damage
				continue
			case l.Action == ActionRevert: // an interrupted revert must not keep the next one from finishing
				continue
			}
		}
		if f.found.q.Timed {
			s.Writes = writesOf(fields, action, times)
		}
		f.found.addSeenPerson(s)
	}
}

// isDamage reports whether a write that a principal began at that time is one of those to revert.
func isDamage(damage []Damage, principal string, at int64) bool {
	return slices.ContainsFunc(damage, func(d Damage) bool {
		byPrincipal := d.Principal == "" || d.Principal == principal
		return byPrincipal && d.First <= at && at <= d.Last
	})
}

// precedesDamage reports whether none of the damage had begun at that time.
func precedesDamage(damage []Damage, at int64) bool {
	return !slices.ContainsFunc(damage, func(d Damage) bool { return d.First <= at })
}

// anyChange finds out whether a [changeFinder] would find a write, without decrypting its people.
type anyChange struct {
	found      bool
	unfinished map[[2]string]bool // keyed by request and action
}

// addLine reports whether further lines matter.
func (c *anyChange) addLine(l *audit.Line) bool {
	if !isChangeLine(l) {
		return !c.found
	}
	key := [2]string{l.Request, l.Action}
	switch {
	case l.Outcome == "ok" && l.Effect == "", len(c.unfinished) == maxUnfinished:
		c.found = true
	case l.Outcome == "intent":
		c.unfinished[key] = true
	default:
		delete(c.unfinished, key)
	}
	return !c.found
}

func (c *anyChange) exists() bool { return c.found || len(c.unfinished) > 0 }
