package client

import (
	"context"
	"fmt"
	"net/http"
	"unicode/utf8"

	"cloakroom"
)

// Source is a login identity: an identity provider, and its name for the person (iss and sub
// of an ID token). Both are personal data.
type Source struct {
	Issuer  string // at most [cloakroom.MaxIssuerBytes] bytes
	Subject string // at most [cloakroom.MaxSourceBytes] bytes
}

// check refuses invalid UTF-8. encoding/json would replace it, and so make two logins one person.
func (s Source) check() error {
	if !utf8.ValidString(s.Issuer) || !utf8.ValidString(s.Subject) {
		return fmt.Errorf("the issuer or subject of the source is not valid UTF-8: %w", cloakroom.ErrMalformed)
	}
	return nil
}

// Upsert creates the subject of a source, or finds it and replaces its fields,
// and returns its pseudonym in s.Domain. Created says whether that pseudonym is
// new. s.ID must be zero.
//
// After [cloakroom.ErrOutcomeUnknown] the write may or may not have happened. Call Upsert
// again to settle it: a repeat never creates a second subject.
func (c *Client) Upsert(ctx context.Context, source Source, s Subject) (Deposited, error) {
	return c.writeBySource(ctx, "upsert subject", http.MethodPut, source, s)
}

// FindOrCreate is the call for a login. It is like [Client.Upsert], but it replaces no
// value: a known person keeps the name that they chose. While the person awaits erasure, both calls fail with a [Problem]
// that has EraseAt.
func (c *Client) FindOrCreate(ctx context.Context, source Source, s Subject) (Deposited, error) {
	return c.writeBySource(ctx, "find or create subject", http.MethodPost, source, s)
}

// LookUp returns the pseudonym and version of a source in a domain ("" is the default
// one), or [cloakroom.ErrNotFound]. It changes nothing, and sees every acknowledged write.
func (c *Client) LookUp(ctx context.Context, source Source, domain string) (Deposited, error) {
	return c.sendSource(ctx, &call{verb: "look up subject", method: http.MethodPost, path: "/v1/subjects/by-source/lookup",
		header: [][2]string{{consistencyHeader, "linearizable"}}}, source, domain)
}

// TieSource links a source to an existing subject. It returns [cloakroom.ErrConflict]
// if the source belongs to another subject, or if this one has another source of that
// issuer. Calling it again is safe.
func (c *Client) TieSource(ctx context.Context, id cloakroom.Pseudonym, source Source) (Deposited, error) {
	return c.sendSource(ctx, &call{verb: "tie source", method: http.MethodPut, path: subjectPath(id) + "/source", changes: &id}, source, "")
}

// ReplaceSource is like [Client.TieSource], but also unlinks the subject's old source of that issuer. takeFrom is
// the person who currently has the new source, or zero if nobody has it. The call needs the action "rights".
// It returns [cloakroom.ErrApproval] until a second person has approved. Calling it again is safe.
func (c *Client) ReplaceSource(ctx context.Context, id, takeFrom cloakroom.Pseudonym, source Source, purpose string) (Deposited, error) {
	query := "replace=true"
	if takeFrom != (cloakroom.Pseudonym{}) {
		query += "&take_from=" + takeFrom.String()
	}
	q := Query{Purpose: purpose}
	return c.sendSource(ctx, &call{verb: "replace source", method: http.MethodPut, path: subjectPath(id) + "/source",
		query: query, header: c.readHeaders(&q), changes: &id}, source, "")
}

// FillBySourceJSON is like [Client.FindOrCreate], but a known person also gets the fields that they lack.
// The caller encodes the body, and seals its values.
func (c *Client) FillBySourceJSON(ctx context.Context, body []byte) (Deposited, error) {
	return c.write(ctx, &call{verb: "find or create subject", method: http.MethodPost, path: "/v1/subjects/by-source", query: "fill=true", body: body, repeat: true})
}

func (c *Client) sendSource(ctx context.Context, call *call, source Source, domain string) (_ Deposited, err error) {
	if err := source.check(); err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", call.verb, err)
	}
	call.repeat = true
	call.body, err = encode(struct {
		Issuer  string `json:"issuer"`
		Subject string `json:"subject"`
		Domain  string `json:"domain,omitempty"`
	}{source.Issuer, source.Subject, domain})
	if err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", call.verb, err)
	}
	return c.write(ctx, call)
}

func (c *Client) writeBySource(ctx context.Context, verb, method string, source Source, s Subject) (_ Deposited, err error) {
	if s.ID != (cloakroom.Pseudonym{}) {
		return Deposited{}, fmt.Errorf("%s: the subject has an id, use Put: %w", verb, cloakroom.ErrMalformed)
	}
	if err := source.check(); err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", verb, err)
	}
	if s.Fields, err = c.seal(s.Fields, s.ID, s.SealContext); err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", verb, err)
	}
	body, err := encodeWith(s.Fields, struct {
		Issuer  string `json:"issuer"`
		Subject string `json:"subject"`
		wireSubject
	}{source.Issuer, source.Subject, s.wire()})
	if err != nil {
		return Deposited{}, fmt.Errorf("%s: %w", verb, err)
	}
	return c.write(ctx, &call{
		verb: verb, method: method, path: "/v1/subjects/by-source", body: body, repeat: method == http.MethodPost,
		header: [][2]string{{"Idempotency-Key", s.IdempotencyKey}},
	})
}

// String hides the source, which is personal data.
func (Source) String() string { return "source" }

// GoString hides the source from the verb %#v.
func (Source) GoString() string { return "client.Source" }
