package subjects

import (
	"context"
	"fmt"
	"io"
	"time"

	"cloakroom"
	"cloakroom/node/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/policy"
)

var errGrantText = api.Malformed(fmt.Sprintf("a browser grant has room for %d bytes of actor and purpose together", maxGrantText))

// MintGrant returns a browser grant for something that the caller may do itself. It looks
// nobody up, so its answer does not show who exists.
func (s *Service) MintGrant(ctx context.Context, req *api.Request, want *api.GrantRequest) (granted api.Granted, err error) {
	c, entry := req.Caller.(*caller), newEntry(req, string(policy.Delegate))
	entry.Asked = want.Asked
	defer func() { clear(entry.Subjects) }()
	g, err := s.authorizeMint(c, &entry, req, want)
	defer clear(g.people[:])
	if s.schemaOutdated(ctx, c.rules, err) {
		if c, err = s.refreshCaller(ctx, c); err == nil {
			g, err = s.authorizeMint(c, &entry, req, want)
		}
	}
	if err == nil {
		err = s.bindGrant(ctx, &g, &entry, want)
	}
	if err != nil {
		return granted, s.refused(entry, err)
	}
	if err := s.gate.Record(ctx, &entry, nil, nil); err != nil {
		return granted, err
	}
	if want.Write {
		granted.ID = g.people
	}
	granted.Grant, granted.Expires = g.seal(s.keys.GrantCipher()), time.Unix(g.expires(), 0)
	return granted, nil
}

// authorizeMint decides on the action delegate and on what is delegated. It returns the grant without its people.
func (s *Service) authorizeMint(c *caller, entry *gate.Entry, req *api.Request, want *api.GrantRequest) (g browserGrant, err error) {
	now := s.now().Unix()
	if _, err := c.authorize(entry, &policy.Request{Action: policy.Delegate}, now); err != nil {
		return g, err
	}
	g = browserGrant{purpose: req.Purpose, actor: req.Actor, grantHeader: grantHeader{minter: [16]byte(c.credential[:]), origin: hashOrigin(want.Origin),
		minted: now, seconds: uint16(want.TTL / time.Second), kind: grantRead, fresh: req.Level == cloakroom.Linearizable || len(req.Index) > 0}}
	if len(g.purpose)+len(g.actor) > maxGrantText {
		return g, errGrantText
	}
	for _, name := range want.Fields {
		f := c.rules.field(name)
		if f == nil {
			return g, cloakroom.Faults{c.unknownField(-1, name)}
		}
		g.fields.Add(f.Number)
	}
	request := policy.Request{Fields: g.fields, Required: g.fields}
	var known bool
	if request.Form, known = policy.ParseForm(want.Form); !known || request.Form == policy.Present {
		return g, api.Malformed("form is plain or masked")
	}
	if request.Domain, known = c.rules.domain(want.Domain); !known {
		return g, errNoDomain
	}
	if want.Write {
		if g.kind = grantUpdate; len(want.IDs) == 0 {
			g.kind, g.number = grantCreate, uint16(request.Domain)
		}
	}
	request.Action, entry.Fields = g.kind.action(), c.rules.names(g.fields)
	request.Purpose, entry.Purpose = c.rules.purpose(req.Purpose)
	decision, err := c.authorize(entry, &request, now)
	if err != nil {
		return g, err
	}
	g.form, entry.Form = decision.Form, decision.Form.String()
	return g, s.checkView(c.rules, 0)
}

// bindGrant puts the people into a grant. It charges those who will be read.
func (s *Service) bindGrant(ctx context.Context, g *browserGrant, entry *gate.Entry, want *api.GrantRequest) (err error) {
	switch g.kind {
	case grantRead:
		g.people, g.number = hashIDs(s.keys.GrantIDCipher(), want.IDs), uint16(len(want.IDs))
		if !want.PartialBudget {
			return s.gate.Charge(ctx, entry, want.IDs...)
		}
		fit, _, err := s.gate.ChargeSome(ctx, entry, want.IDs) // each use charges again, and leaves out the others
		entry.Withheld = len(want.IDs) - fit
		return err
	case grantCreate:
		_, err = io.ReadFull(s.random, g.people[:])
		(*cloakroom.Pseudonym)(&g.people).SetRandomForm()
	case grantUpdate:
		g.people = want.IDs[0]
	}
	entry.Subjects = []cloakroom.Pseudonym{g.people}
	return err
}

func (k grantKind) action() policy.Action {
	return [...]policy.Action{grantRead: policy.Resolve, grantCreate: policy.Deposit, grantUpdate: policy.Update}[k]
}
