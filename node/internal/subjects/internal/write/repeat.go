package write

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/problem"
	"cloakroom/node/audit"
	"cloakroom/node/internal/api"
)

// A write that repeats an idempotency key learns whether its body is that of the first write. So it can test a guess
// at the values of that write.

// repeat says how an item compares with an earlier write of its person that had the same idempotency key.
type repeat uint8

const (
	noRepeat repeat = iota
	sameBody
	otherBody   // the item's result is the first answer, but with an error unless it is a login
	unknownBody // the shard has forgotten the first write's version
)

// repeatOf returns what a shard's result says about the idempotency key.
func repeatOf(code command.Code) repeat {
	switch code {
	case command.Replayed:
		return sameBody
	case command.TagConflict:
		return otherBody
	}
	return noRepeat
}

// wroteLast reports whether the last write of a subject had the idempotency key of this one.
func (w *write) wroteLast(tag command.KeyTag) bool { return w.key.given && tag == w.key.tag }

// settleRepeats completes a write with an idempotency key, whose last attempt returned err. It returns the error that
// the write then has.
func (w *write) settleRepeats(ctx context.Context, err error) error {
	if !w.key.given || !w.hasRepeats() {
		return err
	}
	refusedByShard := !w.Batch && w.drafts[0].repeat == otherBody
	if w.repeatsErasedValues() {
		w.giveFirstAnswers()
	} else {
		w.reportOtherBody(ctx)
	}
	if refusedByShard {
		return w.results[0].Err
	}
	return err
}

func (w *write) hasRepeats() bool {
	for i := range w.drafts {
		if w.drafts[i].repeat != noRepeat {
			return true
		}
	}
	return false
}

// repeatsErasedValues reports whether the first write may have had a value that was erased since. One such person
// decides for a whole batch, even if their shard has forgotten the key, because the version of each item is a hash of
// the whole body.
func (w *write) repeatsErasedValues() bool {
	for i := range w.drafts {
		d := &w.drafts[i]
		if errors.Is(w.results[i].Err, cloakroom.ErrErased) {
			return true
		}
		generation, erased := w.Cluster.FieldErased(d.shard, d.command.Subject)
		// An erasure is a write, but a restore repeats it without one. A batch's item may have been applied a second time.
		erasedEarlier := !w.Batch && d.wroteLast && generation == w.Cluster.Directory().Shards[d.shard].Generation
		if erased && !erasedEarlier {
			return true
		}
	}
	return false
}

// giveFirstAnswers makes the results of the repeated items independent of the body.
func (w *write) giveFirstAnswers() {
	for i := range w.drafts {
		switch d := &w.drafts[i]; d.repeat {
		case otherBody:
			w.results[i].Err = nil
			d.ignored = true
			d.from = cloakroom.RecordToken{}
		case unknownBody: // like the first version, this one is outdated
			w.results[i].Version = cloakroom.Version(w.key.tag)
		}
	}
}

// reportOtherBody records the items whose first write had another body. The whole body is one question. It is free if
// it has sealed values, because a client encrypts those anew for each call, and for a login that stores nothing.
func (w *write) reportOtherBody(ctx context.Context) {
	g := guesses{action: audit.ActionRepeatCheck, outcome: problem.Outcome(cloakroom.ErrIdempotency), fields: w.named}
	version := w.drafts[0].command.Version
	question := cloakroom.Pseudonym(append(version[:], w.key.tag[:]...))
	free := w.hasSealedValues()
	for i := range w.drafts {
		d := &w.drafts[i]
		if d.repeat != otherBody {
			continue
		}
		named, err := w.Records.Token(cloakroom.SubjectField, d.callerID)
		if err != nil {
			named = d.command.Subject
		}
		g.addOwner(d.command.Subject, named)
		if w.results[i].Err == nil { // a login, which only its status tells that the body is another
			w.results[i].Created = false
		} else if !free {
			g.addQuestion(i, question)
		}
	}
	w.recordGuesses(ctx, &g)
}

func (w *write) hasSealedValues() bool {
	for i := range w.drafts {
		for j, v := range w.drafts[i].values {
			if v.field.Type == fieldtype.Sealed && w.items[i].Fields[j].Kind != api.Null {
				return true
			}
		}
	}
	return false
}
