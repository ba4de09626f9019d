package subjects

import (
	"context"
	"fmt"
	"io"
	"time"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
)

var errGrantText = problem.Malformed(fmt.Sprintf("a browser grant has room for %d bytes of actor and purpose together, and 4 fewer if it is provisional", access.MaxText))

// MintGrant returns a browser grant for something that the caller may do itself. It looks
// nobody up, so its answer does not show who exists.
func (s *Service) MintGrant(ctx context.Context, req *api.Request, want *api.GrantRequest) (granted api.Granted, err error) {
	c, entry := req.Caller, req.NewEntry(string(actions.Delegate))
	entry.Asked = want.Asked
	defer func() { clear(entry.Subjects) }()
	g, err := s.authorizeMint(c, &entry, req, want)
	defer clear(g.People[:])
	if s.access.SchemaOutdated(ctx, c.Rules, err) {
		if c, err = s.access.RefreshCaller(ctx, c); err == nil {
			g, err = s.authorizeMint(c, &entry, req, want)
		}
	}
	if err == nil {
		err = s.bindGrant(ctx, &g, &entry, want)
	}
	if err != nil {
		return granted, s.access.Refuse(entry, err)
	}
	if err := s.gate.Record(ctx, &entry, nil, nil); err != nil {
		return granted, err
	}
	if want.Write {
		granted.ID = g.People
	}
	granted.Grant, granted.Expires = g.Encrypt(s.keys.GrantCipher()), time.Unix(g.Expires(), 0)
	return granted, nil
}

// authorizeMint checks that the caller has the action delegate, and may itself do what the browser grant would allow. It returns
// the browser grant, still without its people.
func (s *Service) authorizeMint(c *access.Caller, entry *gate.Entry, req *api.Request, want *api.GrantRequest) (g access.BrowserGrant, err error) {
	now := s.now().Unix()
	if _, err := c.Authorize(entry, &policy.Request{Action: actions.Delegate}, now); err != nil {
		return g, err
	}
	g = access.BrowserGrant{Purpose: req.Purpose, Actor: req.Actor, GrantHeader: access.GrantHeader{
		Minter:  access.MinterOf(c.Credential, c.Rules.View),
		Origin:  access.HashOrigin(want.Origin),
		Minted:  now,
		Seconds: uint16(want.TTL / time.Second),
		Kind:    access.Read,
		Fresh:   req.Level == cloakroom.Linearizable || len(req.Index) > 0,
	}}
	if end := c.Grant.Expires; end != 0 && end < g.Expires() {
		g.Seconds = uint16(end - now) // otherwise extending the minter's grant would revive the browser grant
	}
	g.Provisional = uint32(want.Provisional / time.Second)
	if g.TextBytes() > access.MaxText {
		return g, errGrantText
	}
	var fields []*access.Field
	for _, name := range want.Fields {
		f := c.Rules.Field(name)
		if f == nil {
			return g, cloakroom.Faults{c.UnknownField(-1, name)}
		}
		if !g.Fields.Has(f.Number) {
			fields = append(fields, f)
		}
		g.Fields.Add(f.Number)
	}
	if err := checkSlowCount(fields, len(want.IDs)); err != nil {
		return g, err
	}
	request := policy.Request{Fields: g.Fields, Required: g.Fields}
	var known bool
	if request.Form, known = policy.ParseForm(want.Form); !known || request.Form == policy.Present {
		return g, problem.Malformed("form is plain or masked")
	}
	if request.Domain, known = c.Rules.Domain(want.Domain); !known {
		return g, access.ErrNoDomain
	}
	if want.Write {
		g.Kind = access.Update
		if len(want.IDs) == 0 {
			g.Kind, g.Number = access.Create, uint16(request.Domain)
		}
	}
	request.Action, entry.Fields = g.Kind.Action(), c.Rules.Names(g.Fields)
	request.Purpose, entry.Purpose = c.Rules.Purpose(req.Purpose)
	decision, err := c.Authorize(entry, &request, now)
	if err != nil {
		return g, err
	}
	g.Form, entry.Form = decision.Form, decision.Form.String()
	return g, s.access.CheckView(c.Rules, 0)
}

// bindGrant records in g which people it covers. For a grant to read, it charges them to the minter's budget.
func (s *Service) bindGrant(ctx context.Context, g *access.BrowserGrant, entry *gate.Entry, want *api.GrantRequest) (err error) {
	switch g.Kind {
	case access.Read:
		g.People, g.Number = access.HashIDs(s.keys.GrantIDCipher(), want.IDs), uint16(len(want.IDs))
		if !want.PartialBudget {
			return s.gate.Charge(ctx, entry, want.IDs...)
		}
		fit, _, err := s.gate.ChargeSome(ctx, entry, want.IDs) // each use charges again, and omits the ids that do not fit
		entry.Withheld = len(want.IDs) - fit
		return err
	case access.Create:
		_, err = io.ReadFull(s.random, g.People[:])
		(*cloakroom.Pseudonym)(&g.People).SetRandomForm()
		entry.Fresh = true
	case access.Update:
		g.People = want.IDs[0]
	}
	entry.Subjects = []cloakroom.Pseudonym{g.People}
	return err
}
