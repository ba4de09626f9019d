package budget

import (
	"context"
	"sync"
)

// tasks runs the goroutines that send debits, so that a debit does not end with the request that caused it.
type tasks struct {
	ctx     context.Context
	cancel  context.CancelFunc
	mu      sync.Mutex // orders start and stop
	running sync.WaitGroup
}

func newTasks() *tasks {
	ctx, cancel := context.WithCancel(context.Background())
	return &tasks{ctx: ctx, cancel: cancel}
}

// start runs task in a goroutine. task must return when its context has ended.
func (t *tasks) start(task func(context.Context)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil {
		go task(t.ctx) // only fails its requests, and ends
		return
	}
	t.running.Go(func() { task(t.ctx) }) // ended by stop
}

// stop ends the tasks and waits for them.
func (t *tasks) stop() {
	t.mu.Lock()
	t.cancel()
	t.mu.Unlock()
	t.running.Wait()
}
