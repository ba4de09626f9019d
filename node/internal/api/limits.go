package api

import (
	"errors"
	"time"

	"cloakroom/internal/jsonscan"
	"cloakroom/node/internal/bearer"
)

// Fixed limits on the wire.
const (
	// MaxIndexBytes bounds the Cloakroom-Index header: 64 shards, all numbers at their
	// longest.
	MaxIndexBytes = 1536
	// MaxCursorBytes bounds the cursor of an event stream. It is enough for 64 shards.
	MaxCursorBytes = 1536
	// MaxTokenBytes bounds a bearer token.
	MaxTokenBytes = bearer.MaxTokenBytes
	// MaxResolveBytes bounds the body of a resolve. It is enough for 1000 ids and 64 field names in indented JSON.
	MaxResolveBytes = 128 << 10
	// MaxResolveEntries bounds the list of a partial resolve, duplicates and invalid entries included. That bounds the answer, in
	// which an invalid entry of two bytes takes about forty.
	MaxResolveEntries = 4000
	// MaxSubjectBody bounds the body of one deposit: 64 KiB of values, every
	// byte escaped, and the names around them.
	MaxSubjectBody = 512 << 10
	// MaxBatchBody bounds the body of a batch deposit. The largest guarded
	// buffer the pool can give bounds it further.
	MaxBatchBody = 16 << 20
	// MaxSchemaBody bounds a schema.
	MaxSchemaBody = 256 << 10
	// MaxDepth bounds how deep arrays and objects of a JSON value nest.
	MaxDepth = jsonscan.MaxDepth
	// MaxMembers bounds the members of one object. Duplicates are found by comparing names pairwise, because
	// a table of names would put plaintext on the heap.
	MaxMembers = jsonscan.MaxMembers

	// maxDrain is how much of an unwanted body is read to keep the connection. net/http has the same limit.
	maxDrain = 256 << 10
	// unauthenticatedTimeout is how long the server waits for the unwanted body of an unauthenticated caller.
	// It is short because the request occupies a slot meanwhile.
	unauthenticatedTimeout = 100 * time.Millisecond
	// bodyRate is the lowest average rate of a body, in bytes per second, once Limits.Body is used up.
	bodyRate = 128 << 10
)

// Limits bound what clients can make a node hold at the same time. A zero field takes
// the default.
type Limits struct {
	Connections int // open at the same time, 4096; a further one evicts an unauthenticated or idle one, or gets 503
	Requests    int // served at the same time, 1024; more are answered 503

	Header  time.Duration // time from the first byte to the end of a header, TLS handshake included; default 5 s
	Body    time.Duration // time for a whole body; default 10 s, plus a second per 128 KiB received
	Stall   time.Duration // time without a byte of a body; default 5 s
	Request time.Duration // time for the service, waiting for memory included; default 10 s
	Read    time.Duration // time for the service to answer a read; default 5 s
	Write   time.Duration // time to write an answer; default 10 s
	Idle    time.Duration // time between two requests; default 2 min
	First   time.Duration // time that Close waits for a connection's first request, after any TLS handshake; default 1 s

	Streams     int           // event streams open at once; default 1024; more are answered 503
	StreamsEach int           // event streams of one principal; default 64; more are answered 429
	Stream      time.Duration // time after which a stream ends and must be resumed; default 1 h
}

func (l *Limits) fill() {
	setInt := func(n *int, def int) {
		if *n == 0 {
			*n = def
		}
	}
	setTime := func(d *time.Duration, def time.Duration) {
		if *d == 0 {
			*d = def
		}
	}
	setInt(&l.Connections, 4096)
	setInt(&l.Requests, 1024)
	setTime(&l.Header, 5*time.Second)
	setTime(&l.Body, 10*time.Second)
	setTime(&l.Stall, 5*time.Second)
	setTime(&l.Request, DefaultRequestTime)
	// A shard elects a new leader in about 1.2 s (median), and in under 2 s. The limits for requests and
	// reads leave time for that.
	setTime(&l.Read, 5*time.Second)
	setTime(&l.Write, 10*time.Second)
	setTime(&l.Idle, 2*time.Minute)
	setTime(&l.First, time.Second)
	setInt(&l.Streams, 1024)
	setInt(&l.StreamsEach, 64)
	setTime(&l.Stream, time.Hour)
}

func (l *Limits) check() error {
	var faults []error
	if l.Connections < 1 || l.Requests < 1 || l.Streams < 1 || l.StreamsEach < 1 {
		faults = append(faults, errors.New("limits: connections, requests and streams must be positive"))
	}
	for _, d := range []time.Duration{l.Header, l.Body, l.Stall, l.Request, l.Read, l.Write, l.Idle, l.First, l.Stream} {
		if d < time.Millisecond {
			faults = append(faults, errors.New("limits: every time must be at least 1 ms"))
			break
		}
	}
	return errors.Join(faults...)
}

// DefaultRequestTime is the default of [Limits.Request].
const DefaultRequestTime = 10 * time.Second
