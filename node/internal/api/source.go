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

// handleUpsert serves PUT /v1/subjects/by-source.
func handleUpsert(x *exchange) error { return x.writeBySource(x.server.service.Upsert) }

// handleFindOrCreate serves POST /v1/subjects/by-source.
func handleFindOrCreate(x *exchange) error {
	x.req.Fill = x.r.URL.RawQuery == "fill=true"
	if !x.req.Fill && x.r.URL.RawQuery != "" {
		return problem.Malformed("the only parameter is fill=true")
	}
	if x.req.HasIfMatch {
		return problem.Malformed("header If-Match is not allowed here: the call replaces nothing")
	}
	return x.writeBySource(x.server.service.FindOrCreate)
}

func (x *exchange) writeBySource(write func(context.Context, *Request, *Source, *Deposit) (Deposited, error)) error {
	var source Source
	var err error
	securemem.Do(func() { err = x.decoder.upsert(x.req.Body, &source, &x.subject) })
	if err != nil {
		return err
	}
	done, err := write(x.ctx, &x.req, &source, &x.subject)
	if err != nil {
		return err
	}
	status := http.StatusOK
	if done.Created {
		status = http.StatusCreated
	}
	return x.sendDeposited(status, &done)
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
	found, err := x.server.service.LookUp(x.ctx, &x.req, &source, domain)
	if err != nil {
		return err
	}
	return x.sendDeposited(http.StatusOK, &found)
}

// handleTie serves PUT /v1/subjects/{id}/source.
func handleTie(x *exchange) (err error) {
	for parameter := range strings.SplitSeq(x.r.URL.RawQuery, "&") {
		if from, is := strings.CutPrefix(parameter, "take_from="); is {
			if x.req.TakeFrom, err = cloakroom.ParsePseudonym(bytesOf(from)); err != nil {
				return err
			}
		} else if parameter == "replace=true" {
			x.req.ReplaceSource = true
		} else if parameter != "" {
			return problem.Malformed("the only parameters are replace=true and take_from")
		}
	}
	if x.r.URL.RawQuery != "" && (!x.req.ReplaceSource || x.req.HasIfMatch) {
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
	done, err := x.server.service.Tie(x.ctx, &x.req, id, &source)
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
