package network

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// Question is a call between members whose request and reply are JSON. A node ignores the fields that
// it does not know, so both can grow. Neither may hold a value or a key, because nothing wipes them.
type Question[Req, Resp any] struct {
	net    *Network
	name   string
	answer func(context.Context, Req) (Resp, error)
}

// questionRequest is the request of [wire.Generic]. The reply is the JSON of the answer alone.
type questionRequest[Req any] struct {
	Name    string `json:"name"`
	Request Req    `json:"request"`
}

// NewQuestion registers how this node answers the question of that name. Call it before the node serves.
func NewQuestion[Req, Resp any](net *Network, name string, answer func(context.Context, Req) (Resp, error)) *Question[Req, Resp] {
	net.questions[name] = func(ctx context.Context, body json.RawMessage) (any, error) {
		var req Req
		if json.Unmarshal(body, &req) != nil {
			return nil, fmt.Errorf("decode question %s: %w", name, cloakroom.ErrMalformed)
		}
		return answer(ctx, req)
	}
	return &Question[Req, Resp]{net: net, name: name, answer: answer}
}

// Ask asks a member, which may be this node. A member whose program lacks the question answers
// [cloakroom.ErrMalformed].
func (q *Question[Req, Resp]) Ask(ctx context.Context, node string, req Req) (resp Resp, err error) {
	if node == q.net.local.Name {
		return q.answer(ctx, req)
	}
	if q.net.local.Alone() {
		return resp, cloakroom.ErrUnavailable
	}
	body, err := json.Marshal(questionRequest[Req]{q.name, req})
	if err == nil {
		body, err = q.net.Ask(ctx, node, wire.Generic, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &resp)
	}
	if err != nil {
		return resp, fmt.Errorf("ask %s for %s: %w", node, q.name, err)
	}
	return resp, nil
}

// ServeQuestion answers another node's [Question].
func (n *Network) ServeQuestion(ctx context.Context, body []byte) ([]byte, error) {
	var question questionRequest[json.RawMessage]
	if json.Unmarshal(body, &question) != nil || n.questions[question.Name] == nil {
		return nil, fmt.Errorf("unknown question: %w", cloakroom.ErrMalformed)
	}
	resp, err := n.questions[question.Name](ctx, question.Request)
	if err != nil {
		return nil, err
	}
	return json.Marshal(resp)
}

// AskAll calls ask for all active nodes at once, and returns the answers by node name.
// ask returns false for a node that does not answer, and must have a timeout.
func AskAll[T any](view *directory.View, ask func(node string) (T, bool)) map[string]T {
	answers := make(map[string]T, len(view.Nodes))
	var mu sync.Mutex
	var asked sync.WaitGroup
	for i := range view.Nodes {
		if node := &view.Nodes[i]; node.Active() {
			asked.Go(func() { // ends with the timeout of ask
				if answer, ok := ask(node.Name); ok {
					mu.Lock()
					defer mu.Unlock()
					answers[node.Name] = answer
				}
			})
		}
	}
	asked.Wait()
	return answers
}
