package node_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/securemem"
)

// getSchema gets the schema from a node.
func (h *testNode) getSchema() (epoch int, fields string) {
	h.t.Helper()
	var s struct {
		Epoch  int
		Fields json.RawMessage
	}
	h.call("GET", "/v1/schema", "").want(h.t, 200, "").decode(h.t, &s)
	return s.Epoch, string(s.Fields)
}

// A schema change that would strand stored values is refused and changes nothing. The error names the
// field and a way to make the change.
func TestASchemaChangeIncompatibleWithStoredValuesIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		keep := func(field string) string {
			return `{"name":"display_name","type":"text","purposes":["display"],"max_retention":"8760h"},` + field
		}
		tests := []struct{ name, fields, field, hint string }{
			{"another type", keep(`{"name":"phone","type":"text","purposes":["contact"],"max_retention":"24h"}`), "phone", "declare a new field"},
			{"another type by number", keep(`{"number":4,"name":"tel","type":"text","purposes":["contact"],"max_retention":"24h"}`), "phone", "retire this one"},
			{"shorter values", keep(`{"name":"email","type":"email","purposes":["contact"],"max_retention":"24h","max_bytes":100}`), "email", "keep its max_bytes"},
			{"other purposes", keep(`{"name":"email","type":"email","purposes":["marketing"],"max_retention":"24h"}`), "email", "beside the old ones"},
			{"name taken over", keep(`{"number":3,"name":"mail","type":"email","purposes":["contact"],"max_retention":"24h"},
			{"name":"email","type":"text","purposes":["contact"],"max_retention":"24h"}`), "email", ""},
		}
		epoch, before := h.getSchema()
		for _, tt := range tests {
			got := h.call("PUT", "/v1/schema", fmt.Sprintf(`{"epoch":%d,"fields":[%s]}`, epoch, tt.fields)).want(t, 422, "schema")
			var p struct {
				Faults []struct {
					Item          int
					Field, Reason string
				}
			}
			got.decode(t, &p)
			if len(p.Faults) != 1 || p.Faults[0].Field != tt.field || !strings.Contains(p.Faults[0].Reason, tt.hint) || p.Faults[0].Item == 0 {
				t.Errorf("%s: faults %+v", tt.name, p.Faults)
			}
		}
		if now, fields := h.getSchema(); now != epoch || fields != before {
			t.Errorf("the schema changed to epoch %d: %s", now, fields)
		}

		// The error's advice works: a wider limit, more purposes, then fewer. A retired name is free for a
		// new field, but not with the old number.
		for i, fields := range []string{
			keep(`{"name":"email","type":"email","purposes":["contact","marketing"],"max_retention":"24h","max_bytes":400}`),
			keep(`{"name":"email","type":"email","purposes":["marketing"],"max_retention":"24h"}`), // keeps its 400 bytes
			keep(`{"name":"phone","type":"text","purposes":["contact"],"max_retention":"24h"}`),    // a new field
		} {
			h.call("PUT", "/v1/schema", fmt.Sprintf(`{"epoch":%d,"fields":[%s]}`, epoch+i, fields)).want(t, 200, "")
		}
		_, fields := h.getSchema()
		if !strings.Contains(fields, `"max_bytes":400,"retired":true`) || !strings.Contains(fields, `"number":8,"name":"phone","type":"text"`) {
			t.Errorf("fields: %s", fields)
		}
		revived := keep(`{"number":4,"name":"phone","type":"phone","purposes":["marketing"],"max_retention":"24h"}`)
		got := h.call("PUT", "/v1/schema", fmt.Sprintf(`{"epoch":%d,"fields":[%s]}`, epoch+3, revived)).want(t, 422, "schema")
		if !strings.Contains(got.body, "retired for good") || !strings.Contains(got.body, "without a number") {
			t.Errorf("a retired field came back after its name was reused: %s", got.body)
		}
	})
}

// A conflict says what to do about it.
func TestASchemaOfAnotherEpochIsAConflict(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		got := h.call("PUT", "/v1/schema", `{"epoch":7,"fields":[]}`).want(t, 409, "conflict")
		if !strings.Contains(got.body, "get it") {
			t.Errorf("problem: %s", got.body)
		}
	})
}

// callWithRetry repeats a call while it is unavailable or its outcome is unknown, because on a busy
// machine the leader may change at any time. Use it only for idempotent calls.
func (h *testNode) callWithRetry(method, path, body string, headers ...string) (a response) {
	h.t.Helper()
	for range 100 {
		if a = h.call(method, path, body, headers...); a.status != 503 && a.status != 504 {
			break
		}
		<-time.After(50 * time.Millisecond)
	}
	return a
}

// putSchema declares fields. After a conflict or an unknown outcome, it retries with the current epoch.
func (h *testNode) putSchema(epoch int, fields string) (response, int) {
	h.t.Helper()
	for try := 0; ; try++ {
		a := h.call("PUT", "/v1/schema", fmt.Sprintf(`{"epoch":%d,"fields":[%s]}`, epoch, fields))
		if a.status != 503 && a.status != 504 && a.status != 409 || try == 20 {
			return a, epoch + 1
		}
		epoch, _ = h.getSchema()
	}
}

const keptField = `{"name":"display_name","type":"text","purposes":["display"],"max_retention":"8760h"}`

// A field that one node declares is accepted by a second at once, and erased with its subject by a
// third. No node serves a field that another has retired.
func TestASchemaChangeHoldsOnEveryNodeAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		var ids []string
		epoch := 1
		for i := range 12 {
			name := fmt.Sprintf("note_%d", i)
			put, write, erase := nodes[i%3], nodes[(i+1)%3], nodes[(i+2)%3]
			var a response
			a, epoch = put.putSchema(epoch, keptField+fmt.Sprintf(`,{"name":%q,"type":"text","purposes":["display"],"max_retention":"24h"}`, name))
			a.want(t, 200, "")
			var d, gone deposited
			write.callWithRetry("POST", "/v1/subjects", fmt.Sprintf(`{"fields":{"display_name":"Ada",%q:"noted"}}`, name), "Idempotency-Key", name).
				want(t, 201, "").decode(t, &d)
			erase.callWithRetry("POST", "/v1/subjects", fmt.Sprintf(`{"fields":{%q:"noted"}}`, name), "Idempotency-Key", name+"-gone").
				want(t, 201, "").decode(t, &gone)
			erase.callWithRetry("DELETE", "/v1/subjects/"+gone.ID, "").want(t, 200, "")
			for _, id := range ids {
				got := erase.callWithRetry("GET", "/v1/subjects/"+id, "").want(t, 200, "")
				if strings.Contains(got.body, "noted") {
					t.Fatalf("epoch %d: a retired field was answered", epoch)
				}
			}
			ids = append(ids, d.ID)
		}
		for i, id := range ids {
			nodes[i%3].callWithRetry("DELETE", "/v1/subjects/"+id, "").want(t, 200, "")
		}
		for i, h := range nodes {
			await(t, fmt.Sprintf("node %d holds marks only", i+1), func() bool { return h.node.Records() == 2*len(ids) })
		}
	})
}

// staleCaller is a caller that was authenticated before the schema changed. That happens to a request
// in flight, and at a node that has not yet seen the change.
type staleCaller struct {
	h      *testNode
	caller *access.Caller
	pool   *securemem.Pool
}

func (h *testNode) newStaleCaller(pool *securemem.Pool) *staleCaller {
	h.t.Helper()
	s := &staleCaller{h: h, pool: pool}
	err := s.retry(func() (err error) {
		s.caller, err = h.node.APICallers().Authenticate([]byte(allToken), "")
		return err
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return s
}

// retry repeats a call while the node is unavailable. On a busy machine, the leader may change or the
// node's view of the directory may expire.
func (s *staleCaller) retry(ask func() error) (err error) {
	s.h.t.Helper()
	await(s.h.t, "a node can tell", func() bool {
		err = ask()
		return !errors.Is(err, cloakroom.ErrOutcomeUnknown) && !errors.Is(err, cloakroom.ErrUnavailable) && !errors.Is(err, cloakroom.ErrDirectoryStale)
	})
	return err
}

// get returns the subject with all its fields.
func (s *staleCaller) get(id string) (string, error) {
	s.h.t.Helper()
	reply, err := api.NewSubjectReply(s.h.t.Context(), s.pool)
	if err != nil {
		s.h.t.Fatal(err)
	}
	defer reply.Release()
	err = s.retry(func() error {
		return s.h.node.APIRoutes().Reader.Get(s.h.t.Context(), &api.Request{Caller: s.caller, Level: cloakroom.Linearizable}, idOf(s.h.t, id), &api.Query{}, reply)
	})
	if err != nil {
		return "", err
	}
	content, err := reply.Content()
	return string(content), err
}

// resolve returns one field of the subject.
func (s *staleCaller) resolve(id, field string) (string, error) {
	s.h.t.Helper()
	q := &api.Query{IDs: []cloakroom.Pseudonym{idOf(s.h.t, id)}, Fields: [][]byte{[]byte(field)}, Asked: 1}
	reply, err := api.NewResolveReply(s.h.t.Context(), s.pool, q)
	if err != nil {
		s.h.t.Fatal(err)
	}
	defer reply.Release()
	err = s.retry(func() error {
		return s.h.node.APIRoutes().Reader.Resolve(s.h.t.Context(), &api.Request{Caller: s.caller, Level: cloakroom.Linearizable}, q, reply)
	})
	if err != nil {
		return "", err
	}
	content, err := reply.Content()
	return string(content), err
}

// deposit deposits a subject.
func (s *staleCaller) deposit(req *api.Request, fields []api.FieldValue) error {
	s.h.t.Helper()
	return s.retry(func() error {
		_, err := s.h.node.APIRoutes().Writer.Deposit(s.h.t.Context(), &api.WriteRequest{Request: req}, &api.Deposit{Fields: fields})
		return err
	})
}

// Once a schema change is acknowledged, no node serves by the old schema, whatever its replica or its
// view holds. No node refuses a field of the new schema.
func TestNoNodeServesByAnOldSchema(t *testing.T) {
	bubble(t, func(t *testing.T) {
		memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		defer memory.Close()
		nodes := mustStartCluster(t, 3)
		for i, h := range nodes {
			note := fmt.Sprintf("note_%d", i)
			declared := func(more string) string {
				return keptField + fmt.Sprintf(`,{"name":%q,"type":"text","purposes":["display",%q],"max_retention":"24h"}`, note+more, note+more)
			}
			putter := nodes[(i+1)%3]
			epoch, _ := putter.getSchema()
			a, _ := putter.putSchema(epoch, declared(""))
			a.want(t, 200, "")
			var d deposited
			h.callWithRetry("POST", "/v1/subjects", fmt.Sprintf(`{"fields":{"display_name":"Ada",%q:"noted"}}`, note), "Idempotency-Key", note).
				want(t, 201, "").decode(t, &d)

			for _, old := range []string{"get", "resolve", "deposit", "purpose"} {
				s := h.newStaleCaller(memory.Pool())
				more := "_" + old
				epoch, _ = putter.getSchema()
				a, _ = putter.putSchema(epoch, declared(more))
				a.want(t, 200, "")
				switch old {
				case "get":
					if got, err := s.get(d.ID); err != nil || strings.Contains(got, "noted") || !strings.Contains(got, "Ada") {
						t.Errorf("node %d: get: %s, %v", i+1, got, err)
					}
				case "resolve":
					if got, err := s.resolve(d.ID, note+"_get"); !errors.Is(err, cloakroom.ErrSchema) {
						t.Errorf("node %d: resolve of a retired field: %s, %v", i+1, got, err)
					}
					if got, err := s.resolve(d.ID, note+more); err != nil || !strings.Contains(got, `"`+d.ID+`":{}`) {
						t.Errorf("node %d: resolve of a new field: %s, %v", i+1, got, err)
					}
				case "deposit":
					fields := []api.FieldValue{{Name: []byte(note + more), Kind: api.String, Value: []byte("anew")}}
					if err := s.deposit(&api.Request{Caller: s.caller}, fields); err != nil {
						t.Errorf("node %d: deposit of a new field: %v", i+1, err)
					}
				case "purpose":
					fields := []api.FieldValue{{Name: []byte(note + more), Kind: api.String, Value: []byte("anew")}}
					req := &api.Request{Caller: s.caller, Purpose: []byte(note + more)}
					if err := s.deposit(req, fields); err != nil {
						t.Errorf("node %d: a new purpose: %v", i+1, err)
					}
				}
			}
		}
	})
}

// schemaModel is the clients' knowledge of a schema that changes during the test.
type schemaModel struct {
	mu              sync.Mutex
	live            string                 // declared, and acknowledged
	retiring        map[string]bool        // its retirement has begun
	retired         map[string]bool        // its retirement was acknowledged
	subjects        map[string]wantSubject // what was acknowledged
	unknownDeposits int                    // deposits with an unknown outcome that could not be retried
}

// wantSubject holds the values that a subject must have.
type wantSubject struct{ name, note, value string }

func (c *schemaModel) withLock(what func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	what()
}

// now returns the field to write, and the retired fields, which must no longer be served.
func (c *schemaModel) now() (live string, retired map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.live, maps.Clone(c.retired)
}

// change replaces one field by the next, again and again, on all nodes in turn.
func (c *schemaModel) change(t *testing.T, nodes []*testNode, changes int) {
	epoch := 2
	for i := range changes {
		next, last := fmt.Sprintf("note_%d", i+1), fmt.Sprintf("note_%d", i)
		c.withLock(func() { c.retiring[last] = true })
		var a response
		a, epoch = nodes[i%len(nodes)].putSchema(epoch, keptField+fmt.Sprintf(`,{"name":%q,"type":"text","purposes":["display"],"max_retention":"24h"}`, next))
		if a.status != 200 {
			t.Errorf("change %d: %d %s", i, a.status, a.body)
			return
		}
		c.withLock(func() { c.retired[last], c.live = true, next })
	}
}

// write deposits and renames subjects until done is closed. A refusal must name a field whose
// retirement has begun.
func (c *schemaModel) write(t *testing.T, h *testNode, who string, done <-chan struct{}) {
	for i := 0; ; i++ {
		select {
		case <-done:
			return
		default:
		}
		field, _ := c.now()
		s := wantSubject{fmt.Sprintf("%s %d", who, i), field, fmt.Sprintf("noted by %s %d", who, i)}
		body := fmt.Sprintf(`{"fields":{"display_name":%q,%q:%q}}`, s.name, s.note, s.value)
		key := fmt.Sprintf("%s-%d", who, i)
		a := h.call("POST", "/v1/subjects", body, "Idempotency-Key", key)
		unknown := a.status == 504
		if unknown || a.status == 503 {
			a = h.callWithRetry("POST", "/v1/subjects", body, "Idempotency-Key", key)
		}
		excused := false
		c.withLock(func() {
			if excused = a.status == 422 && c.retiring[field]; excused && unknown {
				c.unknownDeposits++
			}
		})
		if excused {
			continue
		}
		var d deposited
		if a.status != 201 || json.Unmarshal([]byte(a.body), &d) != nil {
			t.Errorf("%s: deposit with %s: %d %s", who, field, a.status, a.body)
			return
		}
		s.name += " King"
		if a := h.callWithRetry("PATCH", "/v1/subjects/"+d.ID, fmt.Sprintf(`{"fields":{"display_name":%q}}`, s.name)); a.status != 200 {
			t.Errorf("%s: patch: %d %s", who, a.status, a.body)
			return
		}
		c.withLock(func() { c.subjects[d.ID] = s })
	}
}

// read gets subjects until done is closed. No subject may be lost, or show a field whose retirement
// was acknowledged before the request.
func (c *schemaModel) read(t *testing.T, h *testNode, done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		default:
		}
		_, retired := c.now()
		c.mu.Lock()
		id, want := "", wantSubject{}
		for id, want = range c.subjects {
			break
		}
		c.mu.Unlock()
		if id == "" { // no subject exists yet
			<-time.After(5 * time.Millisecond)
			continue
		}
		a := h.callWithRetry("GET", "/v1/subjects/"+id, "", "Cloakroom-Consistency", "linearizable")
		var got struct{ Fields map[string]string }
		if a.status != 200 || json.Unmarshal([]byte(a.body), &got) != nil || got.Fields["display_name"] != want.name {
			t.Errorf("get: %d %s, want %q", a.status, a.body, want.name)
			return
		}
		for name, value := range got.Fields {
			if retired[name] || name == want.note && value != want.value {
				t.Errorf("answered %s = %q; retired: %v", name, value, retired[name])
				return
			}
		}
	}
}

// The schema changes repeatedly at all nodes while clients write and read. No acknowledged write is
// lost, no retired field is served, and no declared field is refused. In the end, everything is
// erased.
func TestSchemaChangesUnderLoadLoseNoWriteAndServeNoRetiredField(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestASchemaChangeHoldsOnEveryNodeAtOnce")
	}
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		nodes[0].call("PUT", "/v1/schema", `{"epoch":1,"fields":[`+keptField+`,
		{"name":"note_0","type":"text","purposes":["display"],"max_retention":"24h"}]}`).want(t, 200, "")
		c := &schemaModel{live: "note_0", retiring: map[string]bool{}, retired: map[string]bool{}, subjects: map[string]wantSubject{}}
		done := make(chan struct{})
		var clients sync.WaitGroup
		for i, h := range nodes {
			clients.Go(func() { c.write(t, h, fmt.Sprintf("a%d", i), done) })
			clients.Go(func() { c.write(t, h, fmt.Sprintf("b%d", i), done) })
			clients.Go(func() { c.read(t, h, done) })
		}
		c.change(t, nodes, 30)
		close(done)
		clients.Wait()
		t.Logf("%d subjects", len(c.subjects))
		if len(c.subjects) < 20 {
			t.Errorf("only %d subjects were written", len(c.subjects))
		}
		for i, id := range slices.Sorted(maps.Keys(c.subjects)) {
			want := c.subjects[id]
			a := nodes[i%3].callWithRetry("GET", "/v1/subjects/"+id, "", "Cloakroom-Consistency", "linearizable").want(t, 200, "")
			var got struct{ Fields map[string]string }
			a.decode(t, &got)
			if got.Fields["display_name"] != want.name || want.note == c.live && got.Fields[want.note] != want.value {
				t.Errorf("lost: got %v, want %+v", got.Fields, want)
			}
			nodes[(i+1)%3].callWithRetry("DELETE", "/v1/subjects/"+id, "").want(t, 200, "")
		}
		for i, h := range nodes {
			await(t, fmt.Sprintf("node %d holds marks only", i+1), func() bool {
				left := h.node.Subjects()
				return left <= c.unknownDeposits && h.node.Records() == len(c.subjects)+3*left // each unacknowledged deposit has a subject record and two fields
			})
		}
	})
}
