package access

import (
	"errors"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/workload"
)

// callerOf returns the caller of a verified JWT, or nil. It does not check the time.
func (r *Rules) callerOf(jwt *workload.Identity) *Caller {
	bound := r.workloads[jwt.Workload]
	if bound == nil || !jwt.TrustedIn(r.View) {
		return nil
	}
	c := *bound
	c.jwt = jwt
	return &c
}

// verifyJWT checks a JWT that the cache does not vouch for.
func (a *Control) verifyJWT(r *Rules, token []byte, from string) (*workload.Identity, error) {
	now := a.now()
	isBound := func(w directory.Workload) bool {
		return r.workloads[w] != nil && !r.workloads[w].hasExpired(now.Unix())
	}
	identity, err := a.verifier.Verify(&workload.Request{Token: token, From: from, View: r.View, Now: now, IsBound: isBound})
	if err == nil {
		return identity, nil
	}
	if !errors.Is(err, workload.ErrExpired) && (a.Rules().View != r.View || a.CheckView(r, 0) != nil) {
		return nil, cloakroom.ErrDirectoryStale // its key or its binding may be newer than the view
	}
	return nil, err
}

// bind makes c the caller of a workload. An earlier binding of the workload may still be listed, at this principal or
// at another. The one that ends last counts.
func (r *Rules) bind(w directory.Workload, c *Caller) {
	other := r.workloads[w]
	outlastsOther := other != nil && other.Grant.Expires != 0 && !c.hasExpired(other.Grant.Expires)
	if other == nil || outlastsOther {
		r.workloads[w] = c
	}
}

// Recheck returns an error if the caller's token has been revoked, or its JWT has expired.
func (a *Control) Recheck(c *Caller) error {
	if _, known := c.Under(a.Rules()); !known {
		return cloakroom.ErrUnauthenticated
	}
	if c.jwtHasExpired(a.now().Unix()) {
		return workload.ErrExpired
	}
	return nil
}

func (c *Caller) jwtHasExpired(now int64) bool { return c.jwt != nil && now >= c.jwt.Expires }
