package cluster

import (
	"fmt"
	"sync"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/fieldtype"
)

// All nodes die together, and lose their in-memory state. A subject that was erased before does not return when its old data is
// deposited again.
func TestTheErasedStayErasedWhenAShardBeginsAnew(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const people = 3000 // more than one proposal
		f := newFolders(t)
		h := newTestCluster(t, 3, 2, f.change)
		f.settle(h)
		n1 := h.node("n1")
		h.order("n1", &directory.Command{SetSchema: &directory.SetSchema{Fields: []directory.Field{
			{Name: "name", Type: fieldtype.Text, Purposes: []string{"display"}, MaxBytes: 100}}}})
		var recording sync.WaitGroup // together they take few commits
		for serial := range uint64(people) {
			e := directory.Erasure{Subject: subject(serial+1, "").Subject, Generation: 1, Index: 7 + serial}
			if serial%100 == 0 { // erase one field only; the subject remains
				e.Fields = []cloakroom.FieldNumber{2}
			}
			recording.Go(func() {
				if err := n1.RecordErasure(t.Context(), e); err != nil {
					t.Error(err)
				}
			})
		}
		recording.Wait()
		for _, name := range h.names() {
			h.kill(name)
		}
		h.startAll("n1", "n2", "n3")
		h.awaitTolerance(1)
		for _, name := range h.names() {
			machine := h.node(name).groups.Group(1).Member().Machine.(stateMachine).Machine
			h.await(name+" knows who was erased", func() (bool, string) {
				erased := machine.Stats().Erased
				return erased == people-people/100, fmt.Sprint(erased)
			})
		}
		for serial, want := range map[uint64]command.Code{2: command.Erased, people: command.Erased, 101: command.Created, people + 1: command.Created} {
			results, _, err := h.node("n2").Propose(t.Context(), 0, []command.Command{subject(serial, "from the old file")})
			if err != nil || results[0].Code != want {
				t.Errorf("%d: %+v, %v, want %v", serial, results, err, want)
			}
		}
	})
}

// plainTokens knows the one field that put gives a subject.
type plainTokens struct{}

func (plainTokens) Fields(subject cloakroom.RecordToken, _ []cloakroom.FieldNumber) ([]cloakroom.RecordToken, error) {
	subject[0] = 1
	return []cloakroom.RecordToken{subject}, nil
}

func (plainTokens) Behind(cloakroom.RecordToken, []byte) (cloakroom.RecordToken, error) {
	return cloakroom.RecordToken{}, cloakroom.ErrNotFound
}
