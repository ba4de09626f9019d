package gateway

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"cloakroom"
	"cloakroom/client"
)

func TestAResolveAnswerKeepsJSONValuesVerbatimAndIncludesThe64thField(t *testing.T) {
	var fields []string
	for i := range cloakroom.MaxFields {
		fields = append(fields, fmt.Sprintf("f%02d", i))
	}
	people, ada, bob, last := newReadings(fields, 2), cloakroom.Pseudonym{1}, cloakroom.Pseudonym{2}, len(fields)-1
	people.add("ada", ada)
	people.add("bob", bob)
	const stored = `{"b":1.10,"a":"\ud800","a":null}`
	type subjects = map[cloakroom.Pseudonym]client.Fields
	people.record(&client.Resolved{Subjects: subjects{ada: {"f00": client.JSON([]byte(stored))}, bob: {}}}, people.setOf(fields[:last]))
	people.record(&client.Resolved{Subjects: subjects{ada: {"f63": client.Text("Ada")}}, OverBudget: []cloakroom.Pseudonym{bob}}, people.setOf(fields[last:]))
	answer, w := &resolveAnswer{Subjects: people}, httptest.NewRecorder()
	answer.listUnanswered()
	writeAnswer(w, answer)
	const want = `{"subjects":{"ada":{"f00":` + stored + `,"f63":"Ada"},"bob":{}},"missing":[],"over_budget":["bob"]}` + "\n"
	if got := w.Body.String(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
