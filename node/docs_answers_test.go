package node_test

import (
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/test/described"
	"cloakroom/node"
)

// The tests of package api have a fake service, which masks and withholds nothing.
func TestAnswersToEachKindOfGrantMatchTheOpenAPIDescription(t *testing.T) {
	doc := described.Load(t, "../docs/openapi.yaml")
	for name, narrow := range map[string]func(*directory.Grant){
		"plain":  func(*directory.Grant) {},
		"masked": func(g *directory.Grant) { g.Form = directory.FormMasked },
		"one-field": func(g *directory.Grant) {
			g.AllFields = false
			g.Fields = []cloakroom.FieldNumber{cloakroom.FirstField}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := mustStart(t, withSearch, func(cfg *node.Config) {
					grant := cfg.Principals[0].Grant
					narrow(&grant)
					cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name), Grant: grant})
				})
				h.checkEveryOperation(doc, "token-"+name)
			})
		})
	}
}

// checkEveryOperation calls each operation for a new person, and checks the answer against the description.
func (h *testNode) checkEveryOperation(doc *described.Document, token string) {
	for path, item := range doc.Paths.Map() {
		if path == "/v1/events" { // its answer does not end
			continue
		}
		for method, operation := range item.Operations() {
			id := h.deposit(ada).ID
			request := gateRequests[operation.OperationID]
			target := strings.Replace(path, "{id}", id, 1) + request.query
			a := h.call(method, target, strings.Replace(request.body, "ID", id, 1), "Authorization", "Bearer "+token)
			doc.CheckAnswer(h.t, &described.Exchange{Method: method, Target: target, Status: a.status, AnswerHeader: a.header, Answer: a.body})
		}
	}
}
