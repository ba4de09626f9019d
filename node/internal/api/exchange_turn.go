package api

import (
	"bytes"
	"sync/atomic"

	"cloakroom/securemem"
)

const (
	// workBytes is reserved beside a body, for the workspace of a search or of unique values.
	workBytes = 48 << 10
	// largeBatchBytes is the size above which a batch keeps a core busy: about 500 people.
	largeBatchBytes = 64 << 10
	// unsizedReads is how many large reads of a principal may begin at once, for every two cores.
	unsizedReads = 8
	// chunkedBytes is what a large body of unknown length is expected to have.
	chunkedBytes = 512 << 10
)

// AnswerSize is the memory that the answer to a read needs, in bytes.
type AnswerSize struct {
	JSON    int // the answer, if few characters need an escape
	Scratch int // the largest argument of the reply's Scratch
	Records int // the encrypted records on the heap
}

// Admission lets a read wait for its turn, once it knows the size of its answer.
type Admission interface {
	// Admit sizes the reply, and reports whether the request may go on without a wait.
	Admit(size AnswerSize) bool
	// Await gives up the request's guarded memory and its turn, and waits for a turn of that size. It then
	// authenticates again, and sets Request.Caller. Of what was decoded from the body, only the ids, the requested
	// fields, the form and the purpose stay valid.
	Await(size AnswerSize) error
}

// Admit implements [Admission].
func (x *exchange) Admit(size AnswerSize) bool {
	x.resolveReply.expect(size)
	x.subjectReply.expect(size)
	pageBytes := min(securemem.MaxSmallBuffer, x.server.pool.MaxBuffer()/4)
	small := scratchSize+headroom+size.JSON+size.Scratch <= pageBytes
	if small && (x.turn != nil || !x.slowClients(&x.principal().sending)) {
		return true
	}
	t := x.ownTurn()
	if !x.server.turns.tryReserve(t, x.account.Held()+x.answerReservation(size), x.places()) {
		return false
	}
	x.setTurn(t)
	return true
}

// Await implements [Admission].
func (x *exchange) Await(size AnswerSize) error {
	for i, name := range x.decoder.names {
		x.decoder.names[i] = bytes.Clone(name)
	}
	x.query.Form = bytes.Clone(x.query.Form)
	x.req.Purpose = bytes.Clone(x.req.Purpose)
	x.releaseBody()
	reservation := x.answerReservation(size) + x.account.Held()
	single := x.subjectReply.first != nil
	x.subjectReply.Release()
	x.finishTurn()
	if err := x.awaitTurn(reservation, false); err != nil {
		return err
	}
	x.core.take(true)
	if single {
		if err := x.subjectReply.begin(x.ctx, x.server.pool, 0, true); err != nil {
			return err
		}
	}
	return x.authenticate()
}

// answerReservation counts the records too, although they are on the heap, so that the size of the pool also bounds them.
// The next fetch may copy twice as many bytes.
func (x *exchange) answerReservation(size AnswerSize) int {
	answer := min(scratchSize+headroom+size.JSON, x.server.pool.MaxBuffer())
	return securemem.BufferSize(answer) + securemem.BufferSize(size.Scratch) + 2*size.Records
}

// bodyReservation has room for a second buffer, which strings with escapes need.
func bodyReservation(length int) int { return 2*securemem.BufferSize(length) + workBytes }

// admitBody waits for a turn, if the header shows that the request is large. limit bounds the body.
func (x *exchange) admitBody(limit int) error {
	length := int(x.r.ContentLength)
	batch := x.call.body == MaxBatchBody
	if length < 0 {
		length = smallBytes // some libraries send every page in chunks
		if batch || x.call == arrangeResource.post {
			length = min(limit, chunkedBytes)
		}
	}
	slow := !x.arrived && x.slowClients(&x.principal().uploading)
	if length <= smallBytes && x.call != searchResource.post && !slow {
		return nil
	}
	reservation := bodyReservation(length)
	if x.call.people == reads && length > smallBytes {
		// The size of the answer is still unknown. If all such reads began at once, they would wait with their ids.
		reservation = max(reservation, x.server.turns.share/(unsizedReads*x.server.turns.batches))
	}
	return x.awaitTurn(reservation, batch && length > largeBatchBytes)
}

// bodyTakesTurns is false at the browser listener, where bodies have a share of their own; see [exchange.reserve].
func (x *exchange) bodyTakesTurns() bool { return x.req.Caller != nil && x.server.browser == nil }

// slowClients reports whether a principal's small requests keep a quarter of the reserve waiting for their clients.
// Further ones then count as large.
func (x *exchange) slowClients(held *atomic.Int64) bool {
	return held.Load() >= int64(x.server.pool.MaxBuffer()/4)
}

// awaitTurn waits for a turn. The request must hold no guarded memory. It keeps a quarter of its time for the work.
// Otherwise every request in a long queue would begin just before its deadline, and fail halfway.
func (x *exchange) awaitTurn(reservation int, batch bool) error {
	t := &turn{owner: x.principal(), arrived: x.start, bytes: reservation, batch: batch}
	end := x.ctx.at.Add(-x.ctx.at.Sub(x.start) / 4)
	if err := x.server.turns.await(x.ctx, t, x.places(), end); err != nil {
		return err
	}
	x.setTurn(t)
	return nil
}

// takeCore waits for a core, if the request is a read that needs one. length is that of its body.
func (x *exchange) takeCore(length int) {
	if x.call.people == reads {
		x.core.takeFor(length)
	}
}

// shrinkTurn gives back what the request has reserved beyond its buffers and that many more bytes.
func (x *exchange) shrinkTurn(more int) {
	if x.turn != nil {
		x.server.turns.forceReserve(x.turn, x.account.Held()+more)
	}
}

func (x *exchange) finishTurn() {
	if x.turn != nil {
		x.server.turns.finish(x.turn)
		x.setTurn(nil)
	}
}

// ownTurn returns the request's turn, or a new one that does not run yet.
func (x *exchange) ownTurn() *turn {
	if x.turn != nil {
		return x.turn
	}
	return &turn{owner: x.principal(), arrived: x.start}
}

func (x *exchange) setTurn(t *turn) {
	x.turn = t
	x.account.Large = t != nil
}

func (x *exchange) principal() *principal { return x.server.turns.principal(x.req.Caller.Principal) }

// places returns how many more requests the server would take.
func (x *exchange) places() int {
	return int(max(0, x.server.maxRequests.Load()-x.server.inFlight.Load()))
}
