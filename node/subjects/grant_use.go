package subjects

import (
	"bytes"
	"context"
	"time"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

const (
	// freshSeconds is for how long a fresh grant reads linearizably. That outlasts a lease.
	freshSeconds = 5
	// maxGrantLife bounds a grant from a node whose clock is ahead.
	maxGrantLife = int64((api.MaxGrantTTL + time.Minute) / time.Second)
	// maxFormBody has room for all values of a person, with some escapes.
	maxFormBody = cloakroom.MaxSubjectBytes + 32<<10
)

var (
	errNoGrant      = api.Because(cloakroom.ErrUnauthenticated, "this listener takes only browser grants of this cluster")
	errGrantExpired = api.Because(cloakroom.ErrUnauthenticated, "the browser grant has expired, or the token that minted it has ended")
	errGrantOnAPI   = api.Because(cloakroom.ErrUnauthenticated, "a browser grant works only at the browser listener")
)

func notGranted(what string) error {
	return api.Because(cloakroom.ErrDenied, "the browser grant is for "+what)
}

// OpenGrant returns the minter of a grant, with only the rights that the grant passes on.
func (s *Service) OpenGrant(text, origin []byte) (holder api.Holder, err error) {
	g := openGrant(s.keys.GrantCipher(), text)
	if g == nil {
		return holder, errNoGrant
	}
	defer func() {
		if holder.Caller == nil {
			clear(g.people[:])
		}
	}()
	holder.ForOrigin, holder.Creates = g.origin == hashOrigin(origin), g.kind == grantCreate
	r, now := s.currentRules(), s.now().Unix()
	minter, known := r.minters[g.minter]
	if !known && s.checkView(r, 0) != nil {
		return holder, cloakroom.ErrDirectoryStale // it may be a new one
	}
	if !known || now >= g.expires() || g.expires() > now+maxGrantLife || minter.grant.Expires != 0 && now >= minter.grant.Expires {
		return holder, errGrantExpired
	}
	if holder.Caller, holder.MaxBody = g.narrow(minter), maxFormBody; g.kind == grantRead {
		holder.MaxBody = 8<<10 + 48*int(g.number) // for the fields, and indented ids
	}
	if !holder.ForOrigin {
		return holder, notGranted("a page of another origin")
	}
	return holder, nil
}

// narrow returns a caller that may do what both the grant and its minter allow now.
func (g *browserGrant) narrow(minter *caller) *caller {
	c := *minter
	c.browser = g
	if c.grant.Actions &= actions.NewSet(g.kind.action()); !minter.grant.Actions.Has(policy.Delegate) {
		c.grant.Actions = 0
	}
	c.grant.Fields, c.grant.Form = c.grant.Fields.And(g.fields), min(c.grant.Form, g.form)
	return &c
}

// CloseGrant wipes the pseudonym in a grant to write.
func (s *Service) CloseGrant(holder api.Caller) { clear(holder.(*caller).browser.people[:]) }

// AdmitGrant counts a request against the limit of its grant.
func (s *Service) AdmitGrant(holder api.Caller) error {
	g := holder.(*caller).browser
	return s.grantLimits.admit(g.nonce, g.kind != grantRead, s.uptime())
}

// ResolveGranted is the minter's resolve of exactly the people of a grant.
func (s *Service) ResolveGranted(ctx context.Context, req *api.Request, q *api.Query, reply *api.ResolveReply) error {
	c := req.Caller.(*caller)
	switch g := c.browser; {
	case g.kind != grantRead:
		return notGranted("writing, and reads nothing")
	case len(q.IDs) != int(g.number) || hashIDs(s.keys.GrantIDCipher(), q.IDs) != g.people:
		return notGranted("other people: send all of its ids, and no others")
	case g.fresh && s.now().Unix() <= g.minted+freshSeconds:
		req.Level = cloakroom.Linearizable
	}
	if err := c.applyGrant(req, q.Fields); err != nil {
		return err
	}
	return s.Resolve(ctx, req, q, reply)
}

// WriteGranted is the minter's write of the one person of a grant.
func (s *Service) WriteGranted(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, d *api.Deposit, put bool) (done api.Deposited, err error) {
	c := req.Caller.(*caller)
	g, names := c.browser, make([][]byte, len(d.Fields))
	for i := range d.Fields {
		names[i] = d.Fields[i].Name
	}
	switch {
	case g.kind == grantRead:
		err = notGranted("reading, and writes nothing")
	case id != g.people:
		err = notGranted("another person")
	case put && g.kind != grantCreate:
		err = notGranted("a person who exists: use PATCH")
	case d.HasTTL || len(d.TTLs) > 0:
		err = notGranted("values, and not for their ttl")
	default:
		err = c.applyGrant(req, names)
	}
	if err != nil {
		return done, err
	}
	if g.kind == grantUpdate {
		return s.Patch(ctx, req, id, d)
	}
	if int(g.number) >= len(c.rules.view.Domains) {
		return done, cloakroom.ErrDirectoryStale
	}
	d.Domain = []byte(c.rules.view.Domains[g.number].Name)
	return s.Put(ctx, req, id, d)
}

// applyGrant gives a request the purpose and the actor of its grant. It refuses a field outside
// the grant in the same way whether the schema has it or not.
func (c *caller) applyGrant(req *api.Request, fields [][]byte) error {
	g := c.browser
	for _, name := range fields {
		if f := c.rules.field(name); f == nil || !g.fields.Has(f.Number) {
			return notGranted("only these fields, and the request names another: " + list(c.rules.names(g.fields)))
		}
	}
	if len(req.Actor) > 0 || len(req.Purpose) > 0 && !bytes.Equal(req.Purpose, g.purpose) {
		return notGranted("the actor and the purpose that it was minted with")
	}
	req.Purpose, req.Actor = g.purpose, g.actor
	return nil
}
