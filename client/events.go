package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"cloakroom"
)

// Event is one message of a stream of changes.
type Event struct {
	// Reset means that changes may have been missed, so any data that the caller keeps may be stale.
	Reset bool
	// Erased are subjects whose values are gone, Changed those whose values were
	// replaced. New subjects are in neither. An event may be repeated.
	Erased, Changed []cloakroom.Pseudonym
	// Known is a time on this machine's clock. The stream has reported every erasure that any node
	// acknowledged before Known, and every other change acknowledged at least one read lease (3 s)
	// before Known. It is zero if nothing is known yet.
	Known time.Time
	// Cursor resumes the stream after this event. See [Watch.Cursor].
	Cursor string

	lease time.Duration // the server's read lease; set in the first message of a connection
	hello bool          // the message only opens the connection
}

// Watch says where a stream of changes begins and when a connection counts as dead.
type Watch struct {
	// Cursor is the Cursor of the last [Event] seen. With "", the stream begins now, with a Reset.
	Cursor string
	// Silence is how long a connection may be silent before the client reconnects. The default
	// is 5 s, and the minimum 2 s. A server sends something every second.
	Silence time.Duration
}

const (
	defaultSilence = 5 * time.Second
	minSilence     = 2 * time.Second

	// The client reconnects after a pause, which grows from firstPause to maxPause while
	// connections keep failing.
	firstPause = 100 * time.Millisecond
	maxPause   = 5 * time.Second
)

// Events calls handle for every event, in order, until ctx ends, handle returns an error, or
// the server refuses for good. It returns that cause. After a broken connection it reconnects
// and resumes after the last event.
//
// The caller's grant needs the action "events". The stream covers only the domains of the grant.
func (c *Client) Events(ctx context.Context, w Watch, handle func(Event) error) error {
	const verb = "watch events"
	if w.Silence == 0 {
		w.Silence = defaultSilence
	}
	if w.Silence < minSilence {
		return fmt.Errorf("%s: a silence of less than %v would end healthy streams: %w", verb, minSilence, cloakroom.ErrMalformed)
	}
	err := c.watch(ctx, w, func(e *Event) error {
		if e.hello {
			return nil
		}
		return handle(*e)
	})
	return fmt.Errorf("%s: %w", verb, err)
}

// handlerError wraps an error of the caller's handler.
type handlerError struct{ error }

func (h handlerError) Unwrap() error { return h.error }

// watch follows the stream over as many connections as it takes. It never
// returns nil.
func (c *Client) watch(ctx context.Context, w Watch, handle func(*Event) error) error {
	pause, own := firstPause, false // own: this call received the cursor from a server
	for {
		heard := false
		_, to := c.route(ctx, time.Now())
		err := c.follow(ctx, to, &w, func(e *Event) error {
			heard, own = true, own || e.Cursor != ""
			if err := handle(e); err != nil {
				return handlerError{err}
			}
			return nil
		})
		var h handlerError
		var p *Problem
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.As(err, &h):
			return h.error
		case !errors.As(err, &p) || p.Status == http.StatusTooManyRequests || p.Status >= 500:
		case p.Status == http.StatusBadRequest && own:
			w.Cursor, own = "", false // the cursor is from a cluster that has been replaced
		default:
			return err
		}
		c.moveOn(to)
		c.lookUp(ctx, shortLookupWait)
		if heard {
			pause = firstPause
		}
		if c.cfg.Sleep(ctx, pause+c.jitter(pause)) != nil {
			return context.Cause(ctx)
		}
		pause = min(2*pause, maxPause)
	}
}

// errSilent ends a connection on which nothing came for too long.
var errSilent = errors.New("the server fell silent")

// follow reads one connection to its end.
func (c *Client) follow(ctx context.Context, to *endpoint, w *Watch, handle func(*Event) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	begun := time.Now() // before the request, so earlier than the server's start of the stream; see ageOf
	limit := c.cfg.Timeout
	if len(*c.known.Load()) > 1 && !c.ownTimeout {
		limit = min(limit, w.Silence)
	}
	silence := time.AfterFunc(limit, func() { cancel(errSilent) })
	defer silence.Stop()
	resp, err := c.open(ctx, to, &call{method: http.MethodGet, path: "/v1/events", header: [][2]string{
		{"Last-Event-ID", w.Cursor}, {"Accept", "text/event-stream"},
	}}, nil)
	if err != nil {
		return c.transportError(ctx, to.base, limit, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		body, err := readReply(resp)
		if err != nil {
			return c.transportError(ctx, to.base, limit, err)
		}
		return parseProblem(resp.StatusCode, resp.Header, body, time.Now())
	}
	stream := newEventReader(resp.Body, func() { silence.Reset(w.Silence) })
	for {
		m, err := stream.next()
		if err != nil {
			return c.transportError(ctx, to.base, w.Silence, err)
		}
		e, err := m.event(begun, time.Now())
		if err != nil {
			return err
		}
		if e.Cursor == "" {
			e.Cursor = w.Cursor
		}
		w.Cursor = e.Cursor
		if err := handle(e); err != nil {
			return err
		}
	}
}
