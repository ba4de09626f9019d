package search

import (
	"testing"

	"cloakroom"
)

func TestALargerReadWipesThePseudonymsOfTheSmallerOne(t *testing.T) {
	r := newRig(t, 1)
	w, err := r.newWorkspace(t.Context(), r.cfg.Memory.Pool().Get, r.fields, 0)
	r.must(err)
	defer w.Close()
	var subjects []cloakroom.RecordToken
	for number := 1; number <= 100; number++ {
		subjects = append(subjects, r.token(number, cloakroom.SubjectField))
	}
	r.must(w.read(r.replicas[0], subjects[:1]))
	outgrown := w.ids
	r.must(w.read(r.replicas[0], subjects))
	if outgrown[0] != (cloakroom.Pseudonym{}) {
		t.Error("the list that the workspace has outgrown holds a pseudonym")
	}
}
