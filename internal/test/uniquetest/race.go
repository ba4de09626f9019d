// Package uniquetest lets callers of the HTTP API compete for the values of a unique field, and checks from their
// answers that no two people had a value at the same time.
package uniquetest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Send sends a request to the node that the random number node selects. It asks for linearizable reads. The status is 0
// if there was no answer.
type Send func(node int, method, path, body string) (status int, answer []byte)

// Race holds the people of some writers, and what is known of their values. Call its methods one at a time.
type Race struct {
	Send  Send
	Field string        // a unique field of type text or email
	Pause time.Duration // between two requests of a writer, on average
	Rand  *rand.Rand

	refusals atomic.Int64 // of values that were taken; they select the value that all writers want now
	steps    atomic.Int64 // orders the calls and answers of all writers

	mu       sync.Mutex
	people   []*person
	holdings []*holding
	faults   []string
}

// refusalsPerValue is after how many refusals the writers go on to the next value.
const refusalsPerValue = 2

// person has one writer, which sends one request at a time, and none after an unknown outcome.
type person struct {
	id      string
	holding *holding // the value of the last successful write, or nil
}

// Start runs writers. stop waits for their current requests.
func (r *Race) Start(writers int) (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	for range writers {
		w := &writer{Race: r, rng: rand.New(rand.NewPCG(r.Rand.Uint64(), 1))}
		running.Go(func() { // ends with stop
			for {
				select {
				case <-stopped:
					return
				case <-time.After(time.Duration(w.rng.ExpFloat64() * float64(r.Pause))):
					w.step()
				}
			}
		})
	}
	return func() {
		close(stopped)
		running.Wait()
	}
}

// writer is one caller.
type writer struct {
	*Race
	rng  *rand.Rand
	last *person // who has got a value last, or nil
}

// step signs a person up, or changes, removes or erases the value that the writer has got last.
func (w *writer) step() {
	number := w.refusals.Load() / refusalsPerValue
	if w.rng.IntN(4) == 0 {
		number = max(0, number-1-w.rng.Int64N(3)) // most of these are taken, and some are free again
	}
	value := fmt.Sprintf("v%d@example.org", number)
	switch dice := w.rng.IntN(20); {
	case w.last == nil || dice < 13:
		w.write(w.newPerson(), http.MethodPut, value)
	case dice < 17:
		w.write(w.last, http.MethodPatch, value)
	case dice < 19:
		w.write(w.last, http.MethodPatch, "")
	default:
		w.write(w.last, http.MethodDelete, "")
	}
}

func (w *writer) newPerson() *person {
	return &person{id: fmt.Sprintf("%08x-0000-4000-8000-%012x", w.rng.Uint32(), w.rng.Int64N(1<<48))}
}

// write gives a person a value, or takes it away if value is empty.
func (w *writer) write(p *person, method, value string) {
	body := fmt.Sprintf(`{"fields":{%q:%q}}`, w.Field, value)
	switch {
	case method == http.MethodDelete:
		body = ""
	case value == "":
		body = fmt.Sprintf(`{"fields":{%q:null}}`, w.Field)
	}
	call := w.steps.Add(1)
	status, answer := w.Send(w.rng.Int(), method, "/v1/subjects/"+p.id, body)

	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case status == http.StatusConflict:
		w.refusals.Add(1)
		return
	case status == http.StatusServiceUnavailable, status == http.StatusTooManyRequests:
		return
	case status/100 != 2 && status != 0 && status != http.StatusGatewayTimeout:
		w.faults = append(w.faults, fmt.Sprintf("%s %s: %d %s", method, p.id, status, answer))
	}
	if method == http.MethodPut {
		w.people = append(w.people, p)
	}
	if p.holding != nil {
		p.holding.until = call
		p.holding = nil
	}
	w.last = nil
	if status/100 == 2 && value != "" {
		w.hold(p, value)
		w.last = p
	}
}

// readValues reads the value of each person who may have been written, and returns false if the cluster has not answered.
func (r *Race) readValues() (values map[string]string, ok bool) {
	values = map[string]string{}
	for from := 0; from < len(r.people); from += 100 {
		var ids []string
		for _, p := range r.people[from:min(from+100, len(r.people))] {
			ids = append(ids, p.id)
		}
		body, _ := json.Marshal(map[string][]string{"ids": ids, "fields": {r.Field}})
		status, answer := r.Send(r.Rand.Int(), http.MethodPost, "/v1/resolve", string(body))
		var page struct {
			Subjects    map[string]map[string]string
			Unavailable []string
		}
		if status != http.StatusOK || json.Unmarshal(answer, &page) != nil || len(page.Unavailable) > 0 {
			return nil, false
		}
		for id, fields := range page.Subjects {
			values[id] = fields[r.Field]
		}
	}
	return values, true
}
