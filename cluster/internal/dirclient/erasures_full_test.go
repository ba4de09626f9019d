package dirclient

import (
	"slices"
	"testing"

	"cloakroom"
)

func TestAFieldThatFindsNoRoomDoesNotFailAPersonInItsBatch(t *testing.T) {
	field, person := &pendingErasure{done: make(chan struct{})}, &pendingErasure{done: make(chan struct{})}
	field.erasure.Fields = []cloakroom.FieldNumber{2}
	finishBatch([]*pendingErasure{field, person}, func(list []*pendingErasure) error {
		if slices.Contains(list, field) {
			return cloakroom.ErrMemoryFull
		}
		return nil
	})
	<-person.done
	if field.err == nil || person.err != nil {
		t.Errorf("the field got %v, and the person %v", field.err, person.err)
	}
}
