package subjects

import (
	"bytes"
	"context"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
)

const (
	// freshSeconds is how long after minting a Fresh grant reads linearizably. It is longer than a replica's read lease.
	freshSeconds = 5
	// maxGrantLife is how many seconds ahead a browser grant may expire. The extra minute allows for a fast clock.
	maxGrantLife = int64((access.MaxGrantTTL + time.Minute) / time.Second)
	// maxFormBody has room for all values of a person, with some escapes.
	maxFormBody = cloakroom.MaxSubjectBytes + 32<<10
)

var (
	errNoGrant      = cloakroom.Because(cloakroom.ErrUnauthenticated, "this listener takes only browser grants of this cluster")
	errGrantExpired = cloakroom.Because(cloakroom.ErrUnauthenticated, "the browser grant has expired, or the token that minted it has ended")
	errGrantUsed    = cloakroom.Because(cloakroom.ErrConflict, "the browser grant has created its person, who is not provisional: mint a grant with their id to change them")
)

func notGranted(what string) error {
	return cloakroom.Because(cloakroom.ErrDenied, "the browser grant is for "+what)
}

// OpenGrant decrypts and checks a browser grant. It returns the principal that minted it, with only the rights passed on.
func (s *Service) OpenGrant(text, origin []byte) (holder api.Holder, err error) {
	g := access.DecryptBrowserGrant(s.keys.GrantCipher(), text)
	if g == nil {
		return holder, errNoGrant
	}
	defer func() {
		if holder.Caller == nil {
			clear(g.People[:])
		}
	}()
	holder.ForOrigin, holder.Creates = g.Origin == access.HashOrigin(origin), g.Kind == access.Create
	r, now := s.access.Rules(), s.now().Unix()
	minter, known := r.Minters[[8]byte(g.Minter[:])]
	if !known && s.access.CheckView(r, 0) != nil {
		return holder, cloakroom.ErrDirectoryStale // the minter may be newer than this node's view
	}
	if !known || minter.HasEnded(g) || now >= g.Expires() || g.Expires() > now+maxGrantLife || minter.Grant.Expires != 0 && now >= minter.Grant.Expires {
		return holder, errGrantExpired
	}
	if restore := r.View.Restore; restore != nil && g.Minted < restore.At/1000 {
		return holder, errGrantExpired // a restore may have changed what the grant's field and domain numbers mean
	}
	holder.Caller, holder.MaxBody = minter.Narrow(g), maxFormBody
	if g.Kind == access.Read {
		holder.MaxBody = 8<<10 + 48*int(g.Number) // room for the field names, and for the ids with indentation
	}
	if !holder.ForOrigin {
		return holder, notGranted("a page of another origin")
	}
	return holder, nil
}

// CloseGrant wipes the pseudonym in a grant to write.
func (s *Service) CloseGrant(holder *access.Caller) { clear(holder.Browser.People[:]) }

// AdmitGrant counts a request against the limit of its grant.
func (s *Service) AdmitGrant(holder *access.Caller) error {
	g := holder.Browser
	return s.grantLimits.Admit(g.Nonce, g.Kind != access.Read, s.uptime())
}

// ResolveGranted resolves in the name of a browser grant's minter. The query must list exactly the people of that grant.
func (s *Service) ResolveGranted(ctx context.Context, req *api.Request, q *api.Query, reply *api.ResolveReply) error {
	c := req.Caller
	switch g := c.Browser; {
	case g.Kind != access.Read:
		return notGranted("writing, and reads nothing")
	case len(q.IDs) != int(g.Number) || access.HashIDs(s.keys.GrantIDCipher(), q.IDs) != g.People:
		return notGranted("other people: send all of its ids, and no others")
	case g.Fresh && s.now().Unix() <= g.Minted+freshSeconds:
		req.Level = cloakroom.Linearizable
	}
	if err := applyGrant(c, req, q.Fields); err != nil {
		return err
	}
	return s.Resolve(ctx, req, q, reply)
}

// WriteGranted writes the one person that a browser grant covers, in the name of the grant's minter.
func (s *Service) WriteGranted(ctx context.Context, req *api.WriteRequest, id cloakroom.Pseudonym, d *api.Deposit, put bool) (done api.Deposited, err error) {
	c := req.Caller
	g, names := c.Browser, make([][]byte, len(d.Fields))
	for i := range d.Fields {
		names[i] = d.Fields[i].Name
	}
	switch {
	case g.Kind == access.Read:
		err = notGranted("reading, and writes nothing")
	case id != g.People, d.From != cloakroom.Pseudonym{}:
		err = notGranted("another person")
	case put && g.Kind != access.Create:
		err = notGranted("a person who exists: use PATCH")
	case d.HasTTL || len(d.TTLs) > 0:
		err = notGranted("values, and not for their ttl")
	default:
		err = applyGrant(c, req.Request, names)
	}
	if err != nil {
		return done, err
	}
	if g.Kind == access.Update {
		return s.Patch(ctx, req, id, d)
	}
	if int(g.Number) >= len(c.Rules.View.Domains) {
		return done, cloakroom.ErrDirectoryStale
	}
	d.Domain, d.Provisional = []byte(c.Rules.View.Domains[g.Number].Name), time.Duration(g.Provisional)*time.Second
	if d.Provisional == 0 {
		return s.createOnce(ctx, req, g, id, d)
	}
	return s.Put(ctx, req, id, d) // the shard refuses it after the claim
}

// createOnce stores the person of a grant that is not provisional. Such a person counts as claimed from the start, so the grant
// never replaces them. The grant's nonce is the idempotency key, so a browser that has lost the answer can repeat its request.
func (s *Service) createOnce(ctx context.Context, req *api.WriteRequest, g *access.BrowserGrant, id cloakroom.Pseudonym, d *api.Deposit) (api.Deposited, error) {
	req.IfAbsent = true
	req.IdempotencyKey = g.Nonce[:]
	done, err := s.Put(ctx, req, id, d)
	if errors.Is(err, cloakroom.ErrVersion) || errors.Is(err, cloakroom.ErrIdempotency) {
		return done, errGrantUsed
	}
	return done, err
}

// applyGrant gives a request the purpose and the actor of its grant. It refuses a field outside
// the grant in the same way whether the schema has it or not.
func applyGrant(c *access.Caller, req *api.Request, fields [][]byte) error {
	g := c.Browser
	for _, name := range fields {
		if f := c.Rules.Field(name); f == nil || !g.Fields.Has(f.Number) {
			return notGranted("only these fields, and the request names another: " + access.JoinNames(c.Rules.Names(g.Fields)))
		}
	}
	if len(req.Actor) > 0 || len(req.Purpose) > 0 && !bytes.Equal(req.Purpose, g.Purpose) {
		return notGranted("the actor and the purpose that it was minted with")
	}
	req.Purpose, req.Actor = g.Purpose, g.Actor
	return nil
}
