package api

import (
	"context"
	"net/http"
	"time"

	"cloakroom"
	"cloakroom/internal/dates"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/access"
)

// defaultGrantTTL is the lifetime of a browser grant whose request names none.
const defaultGrantTTL = 2 * time.Minute

// MintGrantFunc mints a browser grant.
type MintGrantFunc func(ctx context.Context, req *Request, g *GrantRequest) (Granted, error)

// GrantRequest asks for a browser grant. Without IDs, a write is for a new person.
type GrantRequest struct {
	Query
	Origin, Domain []byte
	TTL            time.Duration
	Provisional    time.Duration // as in a [Deposit]
	Write          bool
}

// Granted is a browser grant.
type Granted struct {
	Grant   []byte
	Expires time.Time
	ID      cloakroom.Pseudonym // the subject of a grant to write
}

var grantsResource = resource{post: &call{name: "grant-browser", people: neither, serve: handleMintGrant, body: MaxResolveBytes}}

// handleMintGrant serves POST /v1/browser-grants.
func handleMintGrant(x *exchange) error {
	g, purpose := GrantRequest{TTL: defaultGrantTTL}, x.req.Purpose
	if err := x.decoder.grantRequest(x.req.Body, &g, &purpose); err != nil {
		return err
	}
	if err := x.setPurpose(purpose); err != nil {
		return err
	}
	granted, err := x.server.routes.MintGrant(x.ctx, &x.req, &g)
	if err != nil {
		return err
	}
	defer clear(granted.Grant)
	buf := append(append(x.begin(), `{"grant":"`...), granted.Grant...)
	buf = granted.Expires.UTC().AppendFormat(append(buf, `","expires":"`...), time.RFC3339)
	if g.Write {
		buf = granted.ID.AppendText(append(buf, `","id":"`...))
	}
	return x.sendPlain(http.StatusOK, typeJSON, append(buf, `"}`...))
}

// grantRequest decodes {"ids"?,"fields","origin","form"?,"ttl"?,"write"?,"domain"?,"purpose"?,"partial_budget"?,"provisional"?}.
func (d *decoder) grantRequest(body []byte, g *GrantRequest, purpose *[]byte) error {
	d.Reset(body)
	clear(d.ids)
	d.ids, d.names = d.ids[:0], d.names[:0]
	d.partial.reset()
	hasIDs, hasProvisional := false, false
	err := d.Object("an object", func(name []byte) (err error) {
		switch string(name) {
		case "ids":
			hasIDs, err = true, d.idList(MaxResolveEntries)
		case "fields":
			err = d.nameList()
		case "origin":
			g.Origin, err = d.Text("an origin")
		case "form":
			g.Form, err = d.word("a form")
		case "domain":
			g.Domain, err = d.word("a domain")
		case "purpose":
			*purpose, err = d.word("a purpose")
		case "write":
			g.Write, err = d.boolean()
		case "partial_budget":
			g.PartialBudget, err = d.boolean()
		case "provisional":
			hasProvisional = true
			g.Provisional, err = d.provisional()
		case "ttl":
			g.TTL, err = d.grantTTL()
		default:
			err = d.Fail("unknown member")
		}
		return err
	})
	if err == nil {
		err = d.End()
	}
	if err != nil {
		return err
	}
	g.Asked = len(d.ids)
	g.IDs, g.Fields = d.distinct(), d.names
	return g.check(hasIDs, hasProvisional)
}

func (d *decoder) grantTTL() (time.Duration, error) {
	text, err := d.Text("a duration such as 2m")
	if err != nil {
		return 0, err
	}
	ttl, err := dates.ParseDuration(string(text))
	if err != nil || ttl < time.Second || ttl > access.MaxGrantTTL {
		return 0, problem.Malformed("ttl is a duration from 1s to 10m")
	}
	return ttl, nil
}

func (g *GrantRequest) check(hasIDs, hasProvisional bool) error {
	switch {
	case len(g.Fields) == 0:
		return problem.Malformed("fields is required and names at least one field")
	case !httpspec.ValidOrigin(string(g.Origin)):
		return problem.Malformed(httpspec.BadOrigin)
	case !g.Write && len(g.IDs) == 0:
		return problem.Malformed("ids is required and names at least one id")
	case g.Write && hasIDs && len(g.IDs) != 1: // an empty list may come from a failed look-up, and must not create a person
		return problem.Malformed("a grant to write has one id, or no member ids for a new person")
	case len(g.IDs) > cloakroom.MaxResolveIDs:
		return tooMany(cloakroom.MaxResolveIDs, "distinct ids")
	case g.Write && g.Form != nil:
		return problem.Malformed("a grant to write has no form")
	case g.Provisional != 0 && (!g.Write || hasIDs):
		return problem.Malformed("only a grant for a new person can be provisional")
	case g.Domain != nil && (!g.Write || hasIDs):
		return problem.Malformed("only a grant for a new person has a domain")
	case g.Write && !hasIDs && !hasProvisional:
		return problem.Malformed(`a grant for a new person needs provisional: send "provisional":true and claim the person after your commit, or false to keep them at once`)
	}
	return nil
}
