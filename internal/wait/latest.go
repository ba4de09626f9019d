package wait

import (
	"sync"
	"time"
)

// latestTimeout is how long callers wait for one look-up of a [Latest].
const latestTimeout = time.Second

// Latest holds the result of a look-up that may hang, such as one on a disk. A hung look-up cannot be interrupted, so
// only one runs at a time. The zero value is ready for use, and safe for concurrent use.
type Latest[T any] struct {
	mu       sync.Mutex
	value    T
	running  chan struct{} // closed when the look-up has ended; nil: none runs
	deadline time.Time     // of the look-up that runs
}

// Get calls lookUp unless an earlier call still runs, and returns the result. Once that call has run for a second, Get
// returns the result before it, or the zero value.
func (l *Latest[T]) Get(lookUp func() T) T {
	ended, deadline := l.start(lookUp)
	select {
	case <-ended:
	case <-time.After(time.Until(deadline)):
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.value
}

func (l *Latest[T]) start(lookUp func() T) (ended <-chan struct{}, deadline time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.running == nil {
		l.running = make(chan struct{})
		l.deadline = time.Now().Add(latestTimeout)
		go l.run(lookUp) // ends with lookUp
	}
	return l.running, l.deadline
}

func (l *Latest[T]) run(lookUp func() T) {
	value := lookUp()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.value = value
	close(l.running)
	l.running = nil
}
