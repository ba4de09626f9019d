package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// Sources finds and stores people by their login identities.
type Sources interface {
	// Upsert creates, or finds and replaces, the subject of a source. It returns the pseudonym in the
	// deposit's domain.
	Upsert(ctx context.Context, req *WriteRequest, source *Source, d *Deposit) (Deposited, error)
	// FindOrCreate is like Upsert, but replaces no value. With fill, it adds the fields that a person lacks, even if
	// they already have a pseudonym in the domain.
	FindOrCreate(ctx context.Context, req *WriteRequest, source *Source, d *Deposit, fill bool) (Deposited, error)
	// LookUp returns the pseudonym of a source in a domain, and changes nothing.
	LookUp(ctx context.Context, req *Request, source *Source, domain []byte) (Deposited, error)
	// Tie makes a source lead to an existing subject.
	Tie(ctx context.Context, req *WriteRequest, id cloakroom.Pseudonym, source *Source, options TieOptions) (Deposited, error)
}

// Source is a login identity: an identity provider and its name for the person. Both are personal data and are
// in guarded memory.
type Source struct {
	Issuer  []byte // 1 to MaxIssuerBytes
	Subject []byte // 1 to MaxSourceBytes
}

// TieOptions says what a tie may take away.
type TieOptions struct {
	// Replace makes the tie replace the person's source of that issuer.
	Replace bool
	// TakeFrom, with Replace, names another person who has the new source now. The tie may take it from them.
	TakeFrom cloakroom.Pseudonym
}

// handleUpsert serves PUT /v1/subjects/by-source.
func handleUpsert(x *exchange) error {
	var source Source
	if err := x.decodeUpsert(&source); err != nil {
		return err
	}
	done, err := x.server.routes.Sources.Upsert(x.ctx, &x.write, &source, &x.subject)
	if err != nil {
		return err
	}
	return x.sendDeposited(done.status(), &done)
}

// handleFindOrCreate serves POST /v1/subjects/by-source.
func handleFindOrCreate(x *exchange) error {
	fill := x.r.URL.RawQuery == "fill=true"
	if !fill && x.r.URL.RawQuery != "" {
		return problem.Malformed("the only parameter is fill=true")
	}
	if x.write.HasIfMatch {
		return problem.Malformed("header If-Match is not allowed here: the call replaces nothing")
	}
	var source Source
	if err := x.decodeUpsert(&source); err != nil {
		return err
	}
	done, err := x.server.routes.Sources.FindOrCreate(x.ctx, &x.write, &source, &x.subject, fill)
	if err != nil {
		return err
	}
	return x.sendDeposited(done.status(), &done)
}

// decodeUpsert reads the body into source and x.subject.
func (x *exchange) decodeUpsert(source *Source) (err error) {
	securemem.Do(func() { err = x.decoder.upsert(x.req.Body, source, &x.subject) })
	return err
}

// handleLookUp serves POST /v1/subjects/by-source/lookup. It is a POST because a source is personal data, and must
// not appear in a URL.
func handleLookUp(x *exchange) (err error) {
	var source Source
	var domain []byte
	securemem.Do(func() { err = x.decoder.source(x.req.Body, &source, &domain) })
	if err != nil {
		return err
	}
	found, err := x.server.routes.Sources.LookUp(x.ctx, &x.req, &source, domain)
	if err != nil {
		return err
	}
	return x.sendDeposited(http.StatusOK, &found)
}

// handleTie serves PUT /v1/subjects/{id}/source.
func handleTie(x *exchange) (err error) {
	var options TieOptions
	for parameter := range strings.SplitSeq(x.r.URL.RawQuery, "&") {
		if from, is := strings.CutPrefix(parameter, "take_from="); is {
			if options.TakeFrom, err = cloakroom.ParsePseudonym(bytesOf(from)); err != nil {
				return err
			}
		} else if parameter == "replace=true" {
			options.Replace = true
		} else if parameter != "" {
			return problem.Malformed("the only parameters are replace=true and take_from")
		}
	}
	if x.r.URL.RawQuery != "" && (!options.Replace || x.write.HasIfMatch) {
		return problem.Malformed("take_from needs replace=true, which takes no If-Match")
	}
	id, err := cloakroom.ParsePseudonym(bytesOf(x.id))
	if err != nil {
		return err
	}
	var source Source
	securemem.Do(func() { err = x.decoder.source(x.req.Body, &source, nil) })
	if err != nil {
		return err
	}
	done, err := x.server.routes.Sources.Tie(x.ctx, &x.write, id, &source, options)
	if err != nil {
		return err
	}
	return x.sendDeposited(http.StatusOK, &done)
}

// source decodes {"issuer","subject"}, and an optional "domain" unless domain is nil.
func (d *decoder) source(body []byte, source *Source, domain *[]byte) error {
	d.Reset(body)
	err := d.Object("an object", func(name []byte) (err error) {
		switch {
		case string(name) == "issuer":
			source.Issuer, err = d.someText("issuer", cloakroom.MaxIssuerBytes)
		case string(name) == "subject":
			source.Subject, err = d.someText("subject", cloakroom.MaxSourceBytes)
		case string(name) == "domain" && domain != nil:
			*domain, err = d.word("a domain")
		default:
			err = d.Fail("unknown member")
		}
		return err
	})
	if err != nil {
		return err
	}
	return d.endSource(source)
}

// upsert decodes {"issuer","subject","domain"?,"fields":{…},"ttl"?}.
func (d *decoder) upsert(body []byte, source *Source, out *Deposit) error {
	d.Reset(body)
	d.fields, d.ttls = d.fields[:0], d.ttls[:0]
	*out = Deposit{}
	if err := d.subject(out, source, false); err != nil {
		return err
	}
	return d.endSource(source)
}

// endSource ends a body that must have named a whole source.
func (d *decoder) endSource(source *Source) error {
	switch {
	case source.Issuer == nil:
		return problem.Malformed("issuer is required")
	case source.Subject == nil:
		return problem.Malformed("subject is required")
	}
	return d.End()
}

// someText decodes a string of 1 to limit bytes.
func (d *decoder) someText(what string, limit int) ([]byte, error) {
	text, err := d.Text("a string as " + what)
	switch {
	case err != nil:
		return nil, err
	case len(text) == 0:
		return nil, d.Fail(what + " is empty")
	case len(text) > limit:
		return nil, d.Fail(what + " is over " + strconv.Itoa(limit) + " bytes")
	}
	return text, nil
}
