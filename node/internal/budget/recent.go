package budget

import (
	"sync/atomic"
	"time"

	"cloakroom/node/internal/hashmap"
)

// maxSteps bounds how long a person stays in a [recent].
const maxSteps = 64

// recent is a set of people who each expire after some steps of time. It stores the low byte
// of the step in which a person expires. A full set forgets people early. Calls of advance
// and put need the owner's lock.
type recent struct {
	stepLength time.Duration
	step       atomic.Int64
	people     hashmap.Map
}

func newRecent(stepLength time.Duration, maxBytes int) *recent {
	return &recent{stepLength: stepLength, people: hashmap.Map{MaxBytes: maxBytes}}
}

func (r *recent) stepAt(t time.Duration) int64 { return int64(t / r.stepLength) }

// current returns the set's step, and false if the set must be advanced first.
func (r *recent) current(now time.Duration) (step int64, ok bool) {
	step = r.step.Load()
	return step, r.stepAt(now) <= step
}

// stepsLeft returns how many time steps lie between step and an expiry, of which only the low byte is stored. The
// difference wraps around, so one above maxSteps means that the expiry has passed.
func stepsLeft(expires byte, step int64) int {
	if left := expires - byte(step); left <= maxSteps {
		return int(left)
	}
	return 0
}

// left returns in how many steps a person expires, or 0 if the set does not have them.
func (r *recent) left(person uint64, step int64) int {
	if expires, found := r.people.Get(person); found {
		return stepsLeft(expires, step)
	}
	return 0
}

// put lets a person expire that many steps after the set's step.
func (r *recent) put(person uint64, steps int) {
	r.people.Swap(person, byte(r.step.Load()+int64(steps)))
}

// advance moves the set to now, and returns its step. Each step deletes the expired people from a few of the map's
// tables. So each is gone before the stored byte of their expiry step wraps around and looks like a future step.
func (r *recent) advance(now time.Duration) int64 {
	const tablesPerStep = hashmap.Tables / maxSteps
	from := r.step.Load()
	to := r.stepAt(now)
	switch {
	case to <= from:
		return from
	case to-from >= maxSteps:
		for i := range hashmap.Tables {
			r.people.DeleteFunc(i, func(byte) bool { return true })
		}
		r.step.Store(to)
	default:
		r.step.Store(to)
		for i := from * tablesPerStep; i < to*tablesPerStep; i++ {
			r.people.DeleteFunc(int(i%hashmap.Tables), func(expires byte) bool { return stepsLeft(expires, to) == 0 })
		}
	}
	return to
}
