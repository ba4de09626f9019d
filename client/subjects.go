package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"cloakroom"
)

// Subject is a person's data for a write.
type Subject struct {
	// ID is the pseudonym. With the zero value, the server generates one.
	ID cloakroom.Pseudonym
	// Domain is the pseudonymisation domain; "" is the default one.
	Domain string
	// TTL is how long the values are kept. Zero means as long as the schema allows.
	TTL time.Duration
	// FieldTTL overrides TTL for single fields, by name.
	FieldTTL map[string]time.Duration
	// Provisional is the time within which you must call [Client.Claim] for the person, or else they expire.
	// [DefaultProvisional] suits most applications. Zero stores an ordinary person.
	Provisional time.Duration
	// Fields are the values, by field name.
	Fields Fields
	// IdempotencyKey makes a repeated [Client.Deposit] or [Client.Put] have no further effect.
	// Deposit generates a random key if it is "". A batch ignores it.
	//
	// Sealing is randomised, so each call sends different bytes for the same value. A repeated Put or Change with a sealed value
	// therefore gets [cloakroom.ErrIdempotency], and the first write stays.
	IdempotencyKey string
	// SealContext is a text that sealed values are bound to, in place of the pseudonym. Readers need the same text to decrypt
	// them. A write by source, such as [Client.FindOrCreate], needs one if it has a sealed value.
	SealContext string
}

// Change describes an update of an existing subject by [Client.Change].
type Change struct {
	// Fields are the new values; [Null] erases one for good. Others stay.
	Fields Fields
	// TTL and FieldTTL are as in [Subject]; no field outlives its subject.
	TTL      time.Duration
	FieldTTL map[string]time.Duration
	// Version, if not "", must be the subject's current version.
	Version string
	// IdempotencyKey makes a repeated call have no further effect. If Version is set too, the
	// client retries after [cloakroom.ErrOutcomeUnknown]. That is safe, because the version no
	// longer matches if somebody else has written meanwhile.
	IdempotencyKey string
	// After is the Index of a write that must be applied before this one.
	After string
	// SealContext is as in [Subject].
	SealContext string
}

// Deposited is the result of a write.
type Deposited struct {
	ID      cloakroom.Pseudonym
	Version string // opaque, for Patch
	Index   string // opaque, for another client's Query.After
	Created bool   // false: an existing subject was replaced or changed
	Err     error  // one item of a batch failed: a *Problem
}

// Query says what to read and why.
type Query struct {
	Fields  []string
	Form    string                // "plain", "masked", or "" for the fullest that is granted; only for Resolve
	Purpose string                // "": [Config.Purpose]
	After   string                // the Index of another client's write that the answer must include
	Level   cloakroom.Consistency // how fresh the answer must be; zero is [cloakroom.Lease], except in [Client.Get]

	// AllowStale lets [Client.Get] read at [cloakroom.Lease], which needs no answer from the leader. It can then miss another
	// client's write of the last three seconds. It has no effect beside a stricter Level.
	AllowStale bool

	// SealContext returns the [Subject.SealContext] of a person. nil and "" mean the pseudonym.
	SealContext func(cloakroom.Pseudonym) string
}

// readHeaders returns the headers of a read. An unknown consistency gets the stricter read, and one warning.
func (c *Client) readHeaders(q *Query) [][2]string {
	level := ""
	if q.Level != cloakroom.Lease {
		level = "linearizable"
	} else if q.AllowStale {
		level = "lease"
	}
	known := q.Level == cloakroom.Lease || q.Level == cloakroom.Linearizable
	if !known && !c.warnedOfLevel.Swap(true) {
		c.cfg.Logger.Warn("cloakroom: the Level of a read is neither Lease nor Linearizable, so the read is linearizable", "consistency", uint8(q.Level))
	}
	return [][2]string{
		{"Cloakroom-Purpose", q.Purpose},
		{consistencyHeader, level},
		{indexHeader, q.After},
	}
}

// Found is one subject as stored.
type Found struct {
	ID       cloakroom.Pseudonym
	Version  string
	Fields   Fields
	Withheld []string // field names, as in [Resolved]; only those that the query has named
}

// wireSubject is a subject in a request body.
type wireSubject struct {
	ID     string `json:"id,omitempty"`
	Domain string `json:"domain,omitempty"`
	Fields Fields `json:"fields"`
	TTL    any    `json:"ttl,omitempty"` // text, or one for each field

	Provisional any `json:"provisional,omitempty"`
}

func (s *Subject) wire() wireSubject {
	w := wireSubject{Domain: s.Domain, Fields: s.Fields, Provisional: wireProvisional(s.Provisional)}
	if s.ID != (cloakroom.Pseudonym{}) {
		w.ID = s.ID.String()
	}
	w.TTL = wireTTL(s.TTL, s.FieldTTL, s.Fields)
	if w.Fields == nil {
		w.Fields = Fields{}
	}
	return w
}

// wireTTL returns the value of the JSON member ttl, or nil to omit it. The API takes either one
// duration for all fields or a duration per field.
func wireTTL(ttl time.Duration, each map[string]time.Duration, fields Fields) any {
	switch {
	case len(each) == 0 && ttl == 0:
		return nil
	case len(each) == 0:
		return wireDuration(ttl)
	}
	texts := make(map[string]string, len(fields))
	for name, d := range each {
		texts[name] = wireDuration(d)
	}
	for name := range fields {
		if _, named := each[name]; !named && ttl != 0 {
			texts[name] = wireDuration(ttl)
		}
	}
	return texts
}

// wireDuration formats a time to live in whole seconds, as the API requires. It rounds down, so
// that no value is kept longer than asked, but not to zero, which the API refuses.
func wireDuration(d time.Duration) string {
	if d > 0 {
		d = max(d.Truncate(time.Second), time.Second)
	}
	return d.Truncate(time.Second).String()
}

// encode encodes a request body. It replaces the error of encoding/json, which may quote part
// of a value.
func encode(v any) ([]byte, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode request: a value is neither valid UTF-8 text nor valid JSON: %w", cloakroom.ErrMalformed)
	}
	return body, nil
}

// encodeWith is encode for a body that holds fields. Its error names the faulty one.
func encodeWith(fields Fields, v any) ([]byte, error) {
	body, err := encode(v)
	if err != nil {
		if fieldErr := fields.explain(); fieldErr != nil {
			return nil, fieldErr
		}
		return nil, err
	}
	return body, nil
}

// decode decodes an answer. It replaces the error of encoding/json, which may quote part of a value.
func decode(verb string, body []byte, v any) error {
	if json.Unmarshal(body, v) != nil {
		return fmt.Errorf("%s: %w", verb, errReply)
	}
	return nil
}

// Deposit stores a new subject under a pseudonym that the server generates. s.ID must be zero.
//
// For a subject with sealed values the client derives the pseudonym from the IdempotencyKey, which
// must then be a random UUID or "". A repeated call changes nothing, whatever its values, and returns
// only the ID.
func (c *Client) Deposit(ctx context.Context, s Subject) (Deposited, error) {
	const verb = "deposit subject"
	if s.ID != (cloakroom.Pseudonym{}) {
		return Deposited{}, fmt.Errorf("%s: the subject has an id, use Put: %w", verb, cloakroom.ErrMalformed)
	}
	if c.needsID(&s) {
		return c.depositSealed(ctx, verb, s)
	}
	body, err := encodeWith(s.Fields, s.wire())
	if err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", verb, err)
	}
	key := s.IdempotencyKey
	if key == "" {
		ctx = c.drawnNow(ctx)
		if key, err = c.newKey(); err != nil {
			return Deposited{}, fmt.Errorf("%s: %w", verb, err)
		}
	}
	return c.write(ctx, &call{
		verb: verb, method: http.MethodPost, path: "/v1/subjects", body: body, repeat: true,
		header: [][2]string{{"Idempotency-Key", key}},
	})
}

// Put creates or replaces the subject s.ID. It removes the omitted fields that the grant and [Config.Purpose] cover. So
// write with [Client.Patch] what you have read with [Query.Fields] or [Query.Purpose]. After [cloakroom.ErrOutcomeUnknown]
// the write may or may not have happened.
func (c *Client) Put(ctx context.Context, s Subject) (Deposited, error) {
	return c.put(ctx, "put subject", s, false)
}

// put seals s and writes it. A write that only creates is safe to repeat.
func (c *Client) put(ctx context.Context, verb string, s Subject, onlyCreate bool) (_ Deposited, err error) {
	if s.Fields, err = c.seal(s.Fields, s.ID, s.SealContext); err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", verb, err)
	}
	w := s.wire()
	w.ID = "" // the id is in the path
	body, err := encodeWith(s.Fields, w)
	if err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", verb, err)
	}
	noneMatch := ""
	if onlyCreate {
		noneMatch = "*"
	}
	return c.write(ctx, &call{
		verb: verb, method: http.MethodPut, path: subjectPath(s.ID), body: body, changes: &s.ID, repeat: onlyCreate,
		header: [][2]string{{"Idempotency-Key", s.IdempotencyKey}, {"If-None-Match", noneMatch}},
	})
}

// Patch changes the named fields of a subject and leaves the others; [Null]
// erases one. version, if not "", must be the subject's present one, or the
// error matches [cloakroom.ErrVersion].
func (c *Client) Patch(ctx context.Context, id cloakroom.Pseudonym, version string, fields Fields) (Deposited, error) {
	return c.Change(ctx, id, Change{Fields: fields, Version: version})
}

// Change is [Client.Patch] with all its options.
func (c *Client) Change(ctx context.Context, id cloakroom.Pseudonym, change Change) (_ Deposited, err error) {
	const verb = "patch subject"
	if change.Fields, err = c.seal(change.Fields, id, change.SealContext); err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", verb, err)
	}
	body, err := encodeWith(change.Fields, struct {
		Fields Fields `json:"fields"`
		TTL    any    `json:"ttl,omitempty"`
	}{change.Fields, wireTTL(change.TTL, change.FieldTTL, change.Fields)})
	if err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", verb, err)
	}
	match := ""
	if change.Version != "" {
		match = `"` + change.Version + `"`
	}
	return c.write(ctx, &call{
		verb: verb, method: http.MethodPatch, path: subjectPath(id), body: body, changes: &id,
		repeat: change.IdempotencyKey != "" && change.Version != "",
		header: [][2]string{{"If-Match", match}, {"Idempotency-Key", change.IdempotencyKey}, {indexHeader, change.After}},
	})
}

// write sends a call whose answer is an id and a version, and records the write for later reads.
func (c *Client) write(ctx context.Context, call *call) (Deposited, error) {
	answer, err := c.do(ctx, call)
	if err != nil {
		if call.changes != nil && !isFinal(err) { // the write may have happened
			c.invalidate(*call.changes)
			c.writes.add(*call.changes, "")
		}
		return Deposited{}, err
	}
	var wire struct {
		ID      string `json:"id"`
		Version string `json:"version"`
	}
	if err := decode(call.verb, answer.body, &wire); err != nil {
		return Deposited{}, err
	}
	id, err := cloakroom.ParsePseudonym([]byte(wire.ID))
	if err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", call.verb, errReply)
	}
	done := Deposited{ID: id, Version: wire.Version, Index: answer.header.Get(indexHeader), Created: answer.status == http.StatusCreated}
	c.recordWrite(done)
	return done, nil
}

// recordWrite makes this client's later reads see a write.
func (c *Client) recordWrite(d Deposited) {
	c.invalidate(d.ID)
	if d.Index != "" {
		c.writes.add(d.ID, d.Index)
	}
}

// Get reads one subject, in the fullest form that the grant allows. Use [Client.Resolve] for
// another form.
// It is linearizable, unless q has AllowStale.
func (c *Client) Get(ctx context.Context, id cloakroom.Pseudonym, q Query) (Found, error) {
	const verb = "get subject"
	if q.Form != "" {
		return Found{}, fmt.Errorf("%s: a form can be named in a resolve only: %w", verb, cloakroom.ErrMalformed)
	}
	query, err := fieldsQuery(q.Fields)
	if err != nil {
		return Found{}, fmt.Errorf("%s: %w", verb, err)
	}
	if q.Level == cloakroom.Lease && !q.AllowStale {
		q.Level = cloakroom.Linearizable // not every node of a rolling upgrade has that default
	}
	answer, err := c.do(ctx, &call{
		verb: verb, method: http.MethodGet, path: subjectPath(id), query: query,
		header: c.readHeaders(&q), repeat: true, about: []cloakroom.Pseudonym{id},
	})
	if err != nil {
		return Found{}, err
	}
	var wire struct {
		Version string `json:"version"`
		Fields  Fields `json:"fields"`
	}
	if err := decode(verb, answer.body, &wire); err != nil {
		return Found{}, err
	}
	c.openFields(id, wire.Fields, q.SealContext)
	return Found{ID: id, Version: wire.Version, Fields: wire.Fields, Withheld: addWithheld(nil, answer.withheld())}, nil
}

// fieldsQuery returns the query string that selects these fields. Nothing is escaped, not even
// the commas, because the server decodes no escapes there. Valid field names need none.
func fieldsQuery(names []string) (string, error) {
	if len(names) == 0 {
		return "", nil
	}
	for _, name := range names {
		if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune("&%+=;,#", r) }) {
			return "", fmt.Errorf("invalid field name: %w", cloakroom.ErrMalformed)
		}
	}
	return "fields=" + strings.Join(names, ","), nil
}

// Erase removes a subject for good and returns the receipt, a JSON document. From then on no
// node serves any of the subject's data. Erasing an erased subject returns the same receipt again.
func (c *Client) Erase(ctx context.Context, id cloakroom.Pseudonym) (receipt json.RawMessage, err error) {
	return c.EraseWith(ctx, id, Erasure{})
}

func subjectPath(id cloakroom.Pseudonym) string { return "/v1/subjects/" + id.String() }

// FilesReceipt returns the signed statement that no file of the cluster contains an erased subject any
// more. Until that is true, it returns nil and the number of nodes that have yet to report.
func (c *Client) FilesReceipt(ctx context.Context, id cloakroom.Pseudonym) (receipt json.RawMessage, missing int, err error) {
	answer, err := c.do(ctx, &call{verb: "get receipt", method: http.MethodGet, path: subjectPath(id) + "/receipt", repeat: true})
	if err != nil {
		return nil, 0, err
	}
	if answer.status == http.StatusOK {
		return answer.body, 0, nil
	}
	var pending struct {
		Missing int `json:"nodes_missing"`
	}
	err = decode("get receipt", answer.body, &pending)
	return nil, pending.Missing, err
}
