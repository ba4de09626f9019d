package dirclient

import (
	"errors"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// Erasures that queue up while one batch is in flight form the next batch.
func TestABatchTakesTheQueuedErasures(t *testing.T) {
	s := newErasureBatcher()
	notes := func(count int) {
		for i := range count {
			if err := s.push(&pendingErasure{erasure: directory.Erasure{Index: uint64(i + 1)}, done: make(chan struct{})}); err != nil {
				t.Fatal(err)
			}
		}
	}
	notes(directory.MaxRecorded + 44)
	for _, want := range []int{directory.MaxRecorded, 44} {
		if p := s.nextBatch(t.Context()); p == nil || len(p.erasures) != want {
			t.Fatalf("got %+v, want %d notes", p, want)
		}
	}
	if p := s.nextBatch(t.Context()); p != nil {
		t.Fatalf("got %d notes, want none", len(p.erasures))
	}
	notes(maxPendingErasures)
	if err := s.push(&pendingErasure{}); !errors.Is(err, cloakroom.ErrOverloaded) {
		t.Errorf("one more: %v", err)
	}
	s.close()
	if err := s.push(&pendingErasure{}); !errors.Is(err, cloakroom.ErrUnavailable) {
		t.Errorf("after the end: %v", err)
	}
}

// A batch is not cancelled while any of its callers still waits.
func TestABatchIsCancelledOnlyWhenItsLastCallerGivesUp(t *testing.T) {
	s := newErasureBatcher()
	notes := []*pendingErasure{{erasure: directory.Erasure{Index: 1}, done: make(chan struct{})}, {erasure: directory.Erasure{Index: 2}, done: make(chan struct{})},
		{erasure: directory.Erasure{Index: 3}, done: make(chan struct{})}}
	for _, n := range notes {
		if err := s.push(n); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.abandon(notes[2]); !errors.Is(err, cloakroom.ErrUnavailable) {
		t.Errorf("before it was on its way: %v", err)
	}
	p := s.nextBatch(t.Context())
	if len(p.erasures) != 2 {
		t.Fatalf("%d notes, want 2", len(p.erasures))
	}
	for i, over := range []bool{false, true} {
		if err := s.abandon(notes[i]); !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			t.Errorf("on its way: %v", err)
		}
		if (p.ctx.Err() != nil) != over {
			t.Errorf("after %d left: %v", i+1, p.ctx.Err())
		}
	}
}
