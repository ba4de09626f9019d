package api

import (
	"context"
	"net/http"
	"time"

	"cloakroom"
	"cloakroom/internal/problem"
)

// The default and the maximum for how long a provisional subject is kept unless it is claimed.
const (
	defaultProvisional = 7 * 24 * time.Hour
	maxProvisional     = 90 * 24 * time.Hour
)

// ClaimFunc ends the provisional state of the subjects with these distinct ids.
type ClaimFunc func(ctx context.Context, req *Request, ids []cloakroom.Pseudonym) (Claimed, error)

// Claimed is the result of a claim. Each id is in one list.
type Claimed struct {
	IDs         []cloakroom.Pseudonym
	ValueTaken  []cloakroom.Pseudonym // claimed too, but another person has taken over a unique value
	Missing     []cloakroom.Pseudonym
	Unavailable []cloakroom.Pseudonym
}

func (c *Claimed) wipe() {
	clear(c.IDs)
	clear(c.ValueTaken)
	clear(c.Missing)
	clear(c.Unavailable)
}

var claimResource = resource{post: &call{name: "claim", people: writes, serve: handleClaim, body: MaxResolveBytes}}

// handleClaim serves POST /v1/subjects/claim.
func handleClaim(x *exchange) error {
	ids, err := x.decoder.claim(x.req.Body)
	if err != nil {
		return err
	}
	done, err := x.server.routes.Claim(x.ctx, &x.req, ids)
	defer done.wipe()
	if err != nil {
		return err
	}
	if len(done.Unavailable) > 0 {
		x.header()["Retry-After"] = oneSecond
	}
	buf := append(make([]byte, headroom, headroom+96+len(ids)*(cloakroom.PseudonymTextLen+len(`"",`))), '{')
	buf = appendIDs(buf, `"claimed":`, done.IDs)
	buf = appendIDs(buf, `,"value_taken":`, done.ValueTaken)
	buf = appendIDs(buf, `,"missing":`, done.Missing)
	buf = appendIDs(buf, `,"unavailable":`, done.Unavailable)
	return x.sendPlain(http.StatusOK, typeJSON, append(buf, '}'))
}

// claim decodes {"ids":[…]}, and returns the distinct ids.
func (d *decoder) claim(body []byte) ([]cloakroom.Pseudonym, error) {
	d.Reset(body)
	d.ids = d.ids[:0]
	d.partial.reset()
	err := d.Object("an object", func(name []byte) error {
		if string(name) != "ids" {
			return d.Fail("unknown member")
		}
		return d.idList(cloakroom.MaxResolveIDs)
	})
	switch {
	case err != nil:
		return nil, err
	case len(d.ids) == 0:
		return nil, problem.Malformed("ids is required and names at least one id")
	}
	return d.distinct(), d.End()
}

// provisional decodes true, false or a duration.
func (d *decoder) provisional() (time.Duration, error) {
	if next := d.Next(); next == 't' || next == 'f' {
		if yes, err := d.boolean(); !yes {
			return 0, err
		}
		return defaultProvisional, nil
	}
	wait, err := d.duration()
	if err != nil || wait < time.Second || wait > maxProvisional {
		return 0, problem.Malformed("provisional is true, or a duration from 1s to 90d")
	}
	return wait, nil
}
