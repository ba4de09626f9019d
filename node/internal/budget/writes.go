package budget

import (
	"context"
	"slices"
	"sync"
	"time"

	"cloakroom/cluster/directory"
)

// alarmMaxAge is how long an alarm outlasts its cause, so that one raised at night is still shown in the morning.
const alarmMaxAge = 24 * time.Hour

// usual returns the most people that a principal without a budget changes or erases at one node without an alarm.
func usual(kind directory.BudgetKind) directory.Budget {
	if kind == directory.EraseBudget {
		return directory.Budget{People: 100, Seconds: 3600}
	}
	return directory.Budget{People: 1000, Seconds: 3600}
}

// Alarm says that a principal has changed or erased an unusual number of people.
type Alarm struct {
	Kind  directory.BudgetKind
	Limit directory.Budget
	Spent bool          // Limit is a budget of the principal; otherwise it is the usual number, and nothing was refused
	Began time.Duration // uptime of the first of these writes, or earlier
}

// ChargeWrite is [Limiter.Charge] for people who are about to be changed or erased. Without budgets it refuses nothing,
// and only watches for an unusual number.
func (lim *Limiter) ChargeWrite(
	ctx context.Context, principal string, kind directory.BudgetKind, budgets []directory.Budget,
	people directory.Persons,
) error {
	a := lim.account(principal, kind)
	if len(budgets) == 0 {
		a.watchWrites(people)
		return nil
	}
	err := a.charge(ctx, budgets, people)
	if over, refused := err.(*Exceeded); refused {
		over.Kind = kind
		over.Principal = principal
		a.writes.raise(lim.spentAlarm(kind, over.Budget), lim.uptime())
	}
	return a.note(err)
}

// watchWrites counts the writes of a principal without a budget, and raises an alarm if they are unusually many.
func (a *account) watchWrites(people directory.Persons) {
	now := a.limiter.uptime()
	limit := usual(a.kind)
	began, over := a.writes.add(people, limit, now)
	if !over {
		return
	}
	isNew := a.writes.raise(Alarm{Kind: a.kind, Limit: limit, Began: began}, now)
	if isNew {
		a.limiter.Logger.Warn("a principal changes or erases unusually many people",
			"principal", a.principal, "kind", string(a.kind))
	}
}

// spentAlarm returns the alarm about a budget that is used up now. People count for up to 5 % longer than its window.
func (lim *Limiter) spentAlarm(kind directory.BudgetKind, b directory.Budget) Alarm {
	return Alarm{Kind: kind, Limit: b, Spent: true, Began: lim.uptime() - b.Window() - b.Window()/20}
}

// appliesTo reports whether the alarm still holds for a principal that now has these budgets.
func (a Alarm) appliesTo(budgets []directory.Budget) bool {
	if a.Spent {
		return slices.Contains(budgets, a.Limit)
	}
	return len(budgets) == 0
}

// Alarms returns this node's alarms about a principal, at most one for each kind. Setting another budget ends an alarm.
// The directory's leader also reports a budget that is used up and has refused nothing yet.
func (lim *Limiter) Alarms(p *directory.Principal) (list []Alarm) {
	for _, kind := range []directory.BudgetKind{directory.EraseBudget, directory.ChangeBudget} {
		name := kind.Account(p.Name)
		budgets := p.Grant.BudgetsOf(kind)
		if a, known := lim.accounts.Load(name); known {
			alarm, raised := a.(*account).writes.current(lim.uptime())
			if raised && alarm.appliesTo(budgets) {
				list = append(list, alarm)
				continue
			}
		}
		for _, b := range budgets {
			if people, _ := lim.directory.Spending().Used(name, b); people >= b.People && lim.directory.Leads() {
				list = append(list, lim.spentAlarm(kind, b))
				break
			}
		}
	}
	return list
}

// Reached returns the windows, in seconds, of those budgets for erasures and changes that a principal has used up, or
// at which this node has refused it within the window.
func (lim *Limiter) Reached(p *directory.Principal) (windows []uint32) {
	for _, kind := range []directory.BudgetKind{directory.EraseBudget, directory.ChangeBudget} {
		name := kind.Account(p.Name)
		a, known := lim.accounts.Load(name)
		for _, b := range p.Grant.BudgetsOf(kind) {
			people, _ := lim.directory.Spending().Used(name, b)
			refused := known && a.(*account).writes.refusedAt(b, lim.uptime())
			if people >= b.People || refused {
				windows = append(windows, uint32(b.Window().Seconds()))
			}
		}
	}
	return windows
}

// writeWatch holds the latest people whom a principal has written at this node, and its alarm.
type writeWatch struct {
	mu     sync.Mutex
	order  directory.Persons        // distinct, the oldest first
	ends   map[uint64]time.Duration // for each person in order, the uptime until which they count
	alarm  Alarm
	raised time.Duration // uptime of the alarm's latest cause
}

// add counts people. If they exceed the limit, it also returns when the first person in its window was written.
func (w *writeWatch) add(
	people directory.Persons, limit directory.Budget, now time.Duration,
) (began time.Duration, over bool) {
	w.dropExpired(now)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ends == nil {
		w.ends = map[uint64]time.Duration{}
	}
	for _, person := range people {
		if _, known := w.ends[person]; !known {
			w.order = append(w.order, person)
			w.ends[person] = now + limit.Window()
		}
	}
	if len(w.order) <= limit.People {
		return 0, false
	}
	began = w.ends[w.order[0]] - limit.Window()
	for len(w.order) > limit.People {
		w.dropOldest()
	}
	return began, true
}

func (w *writeWatch) dropExpired(now time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.order) > 0 && w.ends[w.order[0]] <= now {
		w.dropOldest()
	}
}

func (w *writeWatch) dropOldest() {
	delete(w.ends, w.order[0])
	w.order[0] = 0
	w.order = w.order[1:]
}

// raise sets the alarm, and reports whether it is new. An alarm that goes on keeps its beginning.
func (w *writeWatch) raise(alarm Alarm, now time.Duration) (isNew bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	isNew = alarm.Limit != w.alarm.Limit || alarm.Spent != w.alarm.Spent || now-w.raised >= alarmMaxAge
	if isNew {
		w.alarm = alarm
	}
	w.raised = now
	return isNew
}

func (w *writeWatch) current(now time.Duration) (Alarm, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.alarm, w.alarm != Alarm{} && now-w.raised < alarmMaxAge
}

// refusedAt reports whether the budget b has refused a write at this node within b's window.
func (w *writeWatch) refusedAt(b directory.Budget, now time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.alarm.Spent && w.alarm.Limit == b && now-w.raised < b.Window()
}
