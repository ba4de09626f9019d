package api

import (
	"context"
	"net/http"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// Rights serves requests about a person's rights. Documents are JSON.
type Rights interface {
	// Flags returns a person's restrictions, objections and hold.
	Flags(ctx context.Context, req *Request, id cloakroom.Pseudonym) ([]byte, error)
	// SetFlags changes them, and returns them as they are afterwards.
	SetFlags(ctx context.Context, req *Request, id cloakroom.Pseudonym, changes []FlagChange) ([]byte, error)
	// Report writes what the cluster holds about a person into reply.
	Report(ctx context.Context, req *Request, id cloakroom.Pseudonym, reply *SubjectReply) error
	// EraseFields erases fields of a person and returns the receipt.
	EraseFields(ctx context.Context, req *WriteRequest, id cloakroom.Pseudonym, names [][]byte) ([]byte, error)
}

// FlagChange places or lifts one flag.
type FlagChange struct {
	Member  string // "restrictions", "objections" or "hold"
	Purpose []byte // the caller's text; nil for a hold
	On      bool
}

// maxFlagChanges is enough for a hold, and a restriction and an objection for every purpose.
const maxFlagChanges = 129

var (
	flagsResource = resource{
		get:   &call{name: "flags", people: neither, serve: handleFlags},
		patch: &call{name: "set-flags", people: writes, serve: handleSetFlags, body: MaxSubjectBody, write: true},
	}
	reportResource  = reader(&call{name: "report", people: reads, serve: handleReport})
	fieldsResource  = resource{delete: &call{name: "erase-fields", people: writes, serve: handleEraseFields, write: true, query: true}}
	blockResource   = resource{post: &call{name: "block-source", people: writes, serve: handleBlock, body: MaxSubjectBody, write: true}}
	unblockResource = resource{post: &call{name: "unblock-source", people: writes, serve: handleUnblock, body: MaxSubjectBody, write: true}}

	duplicatesResource = reader(&call{name: "duplicates", people: neither, serve: handleDuplicates, query: true})

	errFlagVersion = problem.Malformed("header If-Match is not allowed here: flags have no version")
)

// handleFlags serves GET /v1/subjects/{id}/flags.
func handleFlags(x *exchange) error {
	return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) { return x.server.routes.Rights.Flags(x.ctx, &x.req, id) })
}

// handleSetFlags serves PATCH /v1/subjects/{id}/flags.
func handleSetFlags(x *exchange) error {
	if x.write.HasIfMatch {
		return errFlagVersion
	}
	changes, err := x.decoder.flagChanges(x.req.Body)
	if err != nil {
		return err
	}
	return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) {
		return x.server.routes.Rights.SetFlags(x.ctx, &x.req, id, changes)
	})
}

// handleEraseFields serves DELETE /v1/subjects/{id}/fields.
func handleEraseFields(x *exchange) error {
	if err := x.fieldsOfQuery(x.r.URL.RawQuery); err != nil {
		return err
	}
	if len(x.query.Fields) == 0 {
		return problem.Malformed("name the fields to erase, as in ?fields=email,phone")
	}
	return x.sendAbout(func(id cloakroom.Pseudonym) ([]byte, error) {
		return x.server.routes.Rights.EraseFields(x.ctx, &x.write, id, x.query.Fields)
	})
}

// sendAbout calls ask for the subject in the path, and sends the document that it returns. The document is not
// in guarded memory, so it must hold no value.
func (x *exchange) sendAbout(ask func(cloakroom.Pseudonym) ([]byte, error)) error {
	id, err := cloakroom.ParsePseudonym(bytesOf(x.id))
	if err != nil {
		return err
	}
	document, err := ask(id)
	if err != nil {
		return err
	}
	x.setIndex()
	return x.sendJSON(document)
}

// handleReport serves GET /v1/subjects/{id}/report.
func handleReport(x *exchange) error {
	id, err := cloakroom.ParsePseudonym(bytesOf(x.id))
	if err != nil {
		return err
	}
	reply := &x.subjectReply
	if err := reply.begin(x.ctx, x.server.pool, 2<<10, false); err != nil {
		return err
	}
	if err := x.server.routes.Rights.Report(x.ctx, &x.req, id, reply); err != nil {
		return err
	}
	if reply.err != nil {
		return reply.err
	}
	return x.send(http.StatusOK, typeJSON, reply.buf)
}

// EndWith is like End, but also adds the members of object, a non-empty JSON object, to the reply.
func (r *SubjectReply) EndWith(object []byte) {
	if r.reserve(1 + len(object)) {
		r.buf = append(append(r.buf, '}', ','), object[1:]...)
	}
}

// DuplicatesFunc lists, as JSON, the people who share the value of a unique field. With canonical, it compares values
// as if every unique field had "compare: canonical" in the schema.
type DuplicatesFunc func(ctx context.Context, req *Request, canonical bool) ([]byte, error)

// handleDuplicates serves GET /v1/duplicates.
func handleDuplicates(x *exchange) error {
	canonical := x.r.URL.RawQuery == "compare=canonical"
	if !canonical && x.r.URL.RawQuery != "" {
		return problem.Malformed("the only parameter is compare=canonical")
	}
	document, err := x.server.routes.Duplicates(x.ctx, &x.req, canonical)
	if err != nil {
		return err
	}
	return x.sendJSON(document)
}

// BlockSourceFunc forbids or allows a new person for a source.
type BlockSourceFunc func(ctx context.Context, req *Request, source *Source, blocked bool) error

// handleBlock serves POST /v1/subjects/by-source/block.
func handleBlock(x *exchange) error { return x.setBlock(true, `{"blocked":true}`) }

// handleUnblock serves POST /v1/subjects/by-source/unblock.
func handleUnblock(x *exchange) error { return x.setBlock(false, `{"blocked":false}`) }

func (x *exchange) setBlock(blocked bool, answer string) (err error) {
	if x.write.HasIfMatch {
		return errFlagVersion
	}
	var source Source
	securemem.Do(func() { err = x.decoder.source(x.req.Body, &source, nil) })
	if err != nil {
		return err
	}
	if err := x.server.routes.BlockSource(x.ctx, &x.req, &source, blocked); err != nil {
		return err
	}
	return x.sendJSON([]byte(answer))
}

// flagChanges decodes {"restrictions"?:{purpose:bool},"objections"?:{purpose:bool},"hold"?:bool}.
func (d *decoder) flagChanges(body []byte) (changes []FlagChange, err error) {
	change := func(member string, purpose []byte) error {
		if len(changes) == maxFlagChanges {
			return d.Fail("too many purposes")
		}
		on, err := d.boolean()
		changes = append(changes, FlagChange{member, purpose, on})
		return err
	}
	d.Reset(body)
	err = d.Object("an object", func(name []byte) error {
		switch string(name) {
		case "hold":
			return change("hold", nil)
		case "restrictions", "objections":
			member := string(name)
			return d.Object("an object of purposes", func(purpose []byte) error { return change(member, purpose) })
		}
		return d.Fail("unknown member")
	})
	switch {
	case err != nil:
		return nil, err
	case len(changes) == 0:
		return nil, problem.Malformed("name a restriction, an objection or the hold")
	}
	return changes, d.End()
}
