package node_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/wait"
)

// application deposits, erases and reads people at random nodes of a site, and remembers what was acknowledged.
type application struct {
	*site
	ctx    context.Context
	cancel context.CancelFunc
	calls  sync.WaitGroup

	mu     sync.Mutex
	rand   *rand.Rand
	people []*ackedPerson
	closed bool // the operator has closed the API port
}

// ackedPerson is a person whose deposit was acknowledged.
type ackedPerson struct {
	id          cloakroom.Pseudonym
	sent, acked time.Time // when the deposit began and ended
	seen        time.Time // the start of the latest call that stored or showed the person
	leaving     bool      // the application has asked for the erasure
	erased      time.Time // when that was acknowledged
}

// siteName is everybody's name. It is too long to appear in a file by chance.
const siteName = "Ada Lovelace"

var nameQuery = client.Query{Fields: []string{"display_name"}, Level: cloakroom.Linearizable}

func startApplication(s *site) *application {
	a := &application{site: s, rand: s.random(3)}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	s.t.Cleanup(a.stop)
	a.every(300*time.Millisecond, a.deposit)
	a.every(time.Second, a.erase)
	a.every(2*time.Second, func(ctx context.Context, api *client.Client) { _, _ = a.read(ctx, api) }) // errors are usual
	return a
}

func (a *application) stop() {
	a.cancel()
	a.calls.Wait()
}

func (a *application) every(pause time.Duration, call func(context.Context, *client.Client)) {
	a.calls.Go(func() { // ends with a.ctx
		for wait.For(a.ctx, pause) == nil {
			a.send(call)
		}
	})
}

// rush sends many deposits and some erasures at once.
func (a *application) rush() {
	for range 5 {
		a.send(a.erase)
	}
	for range 40 {
		a.send(a.deposit)
	}
}

// send calls a random machine in the background, unless the API port is closed.
func (a *application) send(call func(context.Context, *client.Client)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}
	apis := *a.apis.Load()
	api := apis[a.rand.IntN(len(apis))]
	a.calls.Go(func() { // ends with its timeout
		ctx, cancel := context.WithTimeout(a.ctx, 2*time.Second)
		defer cancel()
		call(ctx, api)
	})
}

func (a *application) deposit(ctx context.Context, api *client.Client) {
	began := time.Now()
	d, err := api.Deposit(ctx, client.Subject{Fields: client.Fields{"display_name": client.Text(siteName)}})
	if err != nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.people = append(a.people, &ackedPerson{id: d.ID, sent: began, acked: time.Now(), seen: began})
}

// chooseLeaver returns a person whose erasure is to be repeated or, while few of those wait, a random one.
func (a *application) chooseLeaver() *ackedPerson {
	a.mu.Lock()
	defer a.mu.Unlock()
	choice := slices.DeleteFunc(slices.Clone(a.people), func(c *ackedPerson) bool { return !c.awaitsErasure() })
	if len(choice) < 5 {
		choice = a.people
	}
	if len(choice) == 0 {
		return nil
	}
	c := choice[a.rand.IntN(len(choice))]
	c.leaving = true
	return c
}

func (c *ackedPerson) awaitsErasure() bool { return c.leaving && c.erased.IsZero() }

func (a *application) erase(ctx context.Context, api *client.Client) {
	c := a.chooseLeaver()
	if c == nil {
		return
	}
	if _, err := api.Erase(ctx, c.id); err != nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if c.erased.IsZero() {
		c.erased = time.Now()
	}
}

// everybody returns the people so far.
func (a *application) everybody() []*ackedPerson {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.people)
}

// lookAt returns a copy of a person, which calls do not change.
func (a *application) lookAt(person *ackedPerson) ackedPerson {
	a.mu.Lock()
	defer a.mu.Unlock()
	return *person
}

// forget drops a person who is lost.
func (a *application) forget(person *ackedPerson) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.people = slices.DeleteFunc(a.people, func(c *ackedPerson) bool { return c == person })
}

// read resolves everybody, and fails the test if an erased person is among the answers.
func (a *application) read(ctx context.Context, api *client.Client) (*client.Resolved, error) {
	began, people := time.Now(), a.everybody()
	var ids []cloakroom.Pseudonym
	for _, c := range people {
		ids = append(ids, c.id)
	}
	answer, err := api.Resolve(ctx, ids, nameQuery)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range people {
		if len(answer.Subjects[c.id]) == 0 {
			continue
		}
		c.seen = began
		if !c.erased.IsZero() && c.erased.Before(began) {
			a.note("a person who was erased at %s is back", c.erased.Format(time.TimeOnly))
			a.t.Error("an erased person is back")
			c.erased = time.Time{} // reports each person once
		}
	}
	return answer, nil
}

// closeAPI keeps the application from all nodes, as the manual asks before the directory is recovered. The function that it
// returns opens the port again, and makes the application repeat the erasures from after since.
func (a *application) closeAPI(since time.Time) (open func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.closed = false
		for _, c := range a.people {
			if c.erased.After(since) {
				c.erased = time.Time{}
			}
		}
	}
}
