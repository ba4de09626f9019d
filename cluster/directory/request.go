package directory

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"sort"

	"cloakroom/internal/actions"
)

const (
	// MaxRequests bounds the requests that wait for an approval.
	MaxRequests = 256
	// MaxRequestSeconds is how long a request may wait at most.
	MaxRequestSeconds = 30 * 24 * 3600
)

// Request is a request to create a principal. The approval names the [View.RequestHash], so the
// approver approves exactly the request that they saw.
type Request struct {
	Name       string `json:"name"`
	Grant      Grant  `json:"grant"`
	Token      Digest `json:"token"`      // SHA-256 of the bearer token, which people compare
	Credential Digest `json:"credential"` // HMAC of Token; becomes Principal.Credential
	By         string `json:"by"`         // the requester
	At         int64  `json:"at"`         // unix seconds, by the clock of the node that was asked
	Expires    int64  `json:"expires"`    // unix seconds; from then on it cannot be approved
	// WrapSec makes the token a single-use code, which lasts this long after the approval.
	WrapSec int64 `json:"wrap_sec,omitempty"`
	// Workload takes the place of Token.
	Workload Workload `json:"workload,omitzero"`
}

// ApprovePrincipal approves a request and creates the principal. If [View.NeedsSecond] is true for the
// grant, the approver must not be the requester.
type ApprovePrincipal struct {
	Name string `json:"name"`
	Hash Digest `json:"hash"` // hash of the request
	By   string `json:"by"`   // the principal that approves
	At   int64  `json:"at"`   // unix seconds
}

// SuspendPrincipal suspends a principal, or resumes it if Suspended is false.
type SuspendPrincipal struct {
	Name      string `json:"name"`
	By        string `json:"by,omitempty"` // the requester; empty: the cluster itself
	Suspended bool   `json:"suspended"`
}

// NeedsSecond reports whether a principal with grant g must be approved by someone other than its
// requester. It is always false with [Settings.SinglePerson].
func (v *View) NeedsSecond(g *Grant) bool {
	return !v.Settings.SinglePerson && (actions.Any(g.Actions, actions.NeedsSecond) || v.Settings.Strict && g.Alters())
}

// has reports whether the grant allows a.
func (g *Grant) has(a actions.Action) bool { return slices.Contains(g.Actions, a) }

// Parted enforces the separation of duties. It returns a message that names two actions of g that no principal may combine, or
// "". There are four duties: running the nodes, handing out rights, holding the keys and auditing. A grant may have only one of
// them, and then no action that shows values.
func (g *Grant) Parted() string {
	held := append(actions.With(actions.Duty), actions.With(actions.ReadsValues)...)
	held = slices.DeleteFunc(held, func(a actions.Action) bool { return !g.has(a) })
	if len(held) < 2 || !actions.Has(held[0], actions.Duty) {
		return ""
	}
	return fmt.Sprintf("%s and %s are never one principal's", held[0], held[1])
}

// RequestHash returns the hash that an approval of r must name. It covers all of r and the cluster ID.
func (v *View) RequestHash(r *Request) Digest {
	text, err := json.Marshal(r)
	if err != nil {
		panic("directory: a request that can't be written: " + err.Error())
	}
	hash := sha256.New()
	hash.Write([]byte("cloakroom/request/1\x00"))
	hash.Write(v.ClusterID[:])
	hash.Write(text)
	return Digest(hash.Sum(nil))
}

// RequestNamed returns the pending request for a principal of that name, or nil.
func (v *View) RequestNamed(name string) *Request {
	if i, ok := v.requestAt(name); ok {
		return v.Requests[i]
	}
	return nil
}

// requestAt returns the index of name in Requests, or its insertion index, and whether it was found.
func (v *View) requestAt(name string) (int, bool) {
	i := sort.Search(len(v.Requests), func(i int) bool { return v.Requests[i].Name >= name })
	return i, i < len(v.Requests) && v.Requests[i].Name == name
}

// Accessor reports whether the named principal may request principals at the given time, in Unix seconds.
func (v *View) Accessor(name string, at int64) bool { return v.hasAction(name, actions.Access, at) }

// Operator reports whether the named principal may operate the cluster at the given time, in Unix seconds.
func (v *View) Operator(name string, at int64) bool { return v.hasAction(name, actions.Operate, at) }

// Approver reports whether the named principal may approve requests at the given time, in Unix seconds.
// That takes the action access. If fewer than two principals have it, for example after a theft, the
// action custody is enough, unless the cluster has [Settings.DualControl].
func (v *View) Approver(name string, at int64) bool {
	short := v.Officers(at) < 2 && !v.Settings.DualControl
	if !v.Features().ExpiringApprovers() {
		short = v.accessors("") < 2 // as on older nodes: grants with an expiry do not count
	}
	return v.hasAction(name, actions.Access, at) || v.hasAction(name, actions.Custody, at) && short
}

// Officers counts the principals that have the action access at that moment.
func (v *View) Officers(at int64) (n int) {
	for _, p := range v.Principals {
		if p.Grant.has(actions.Access) && v.mayCall(p.Name, at) {
			n++
		}
	}
	return n
}

// hasAction reports whether the named principal is live and unexpired, and has the action a.
func (v *View) hasAction(name string, a actions.Action, at int64) bool {
	return v.mayCall(name, at) && v.PrincipalNamed(name).Grant.has(a)
}

func denied(detail string) Result { return Result{Code: Denied, Detail: detail} }

// requestPrincipal stores a request until it is approved, and drops expired requests.
// It never replaces a pending request.
func requestPrincipal(next *View, ask *Request) Result {
	r := *ask
	r.Grant = r.Grant.Normal()
	if fault := r.fault(next); fault != "" {
		return invalid("principal: " + fault)
	}
	if !next.Accessor(r.By, r.At) {
		return denied("this takes a principal with the action access")
	}
	if p := next.PrincipalNamed(r.Name); p != nil {
		return conflict("there is, or was, a principal of that name; choose another")
	}
	if result := next.checkBinding(r.Name, &r.Grant, r.Workload, r.At); result.Code != Done {
		return result
	}
	waiting := slices.DeleteFunc(slices.Clone(next.Requests), func(w *Request) bool { return w.Expires <= r.At })
	next.Requests = waiting
	at, there := next.requestAt(r.Name)
	switch {
	case there && next.sameRequest(waiting[at], r):
		return already()
	case there:
		return conflict("another request for that name waits; have it approved, or revoke it")
	case next.byCredential[r.Credential] != nil, slices.ContainsFunc(waiting, func(w *Request) bool { return w.Credential == r.Credential }):
		return conflict("the token is another principal's, or is to be: draw a new one")
	case len(waiting) >= MaxRequests:
		return Result{Code: Exhausted, Detail: fmt.Sprintf("more than %d requests wait", MaxRequests)}
	}
	next.Requests = slices.Insert(waiting, at, &r)
	next.takeEnded(requestKey(r.Name), r.At)
	return Result{}
}

// sameRequest reports whether two requests differ only in their times. A caller that
// repeats its request therefore gets the one that is already waiting.
func (v *View) sameRequest(waiting *Request, r Request) bool {
	r.At, r.Expires = waiting.At, waiting.Expires
	if !r.Workload.IsZero() {
		r.Credential = waiting.Credential // each call draws another
	}
	return v.RequestHash(waiting) == v.RequestHash(&r)
}

// fault returns what is wrong with r in view v, or "".
func (r *Request) fault(v *View) string {
	like := Principal{Name: r.Name, Credential: r.Credential, Grant: r.Grant}
	if fault := like.fault(v); fault != "" {
		return fault
	}
	if r.Token == (Digest{}) && r.Workload.IsZero() {
		return "the hash of the token is missing"
	}
	if fault := wrapFault(r.WrapSec, &r.Grant); fault != "" {
		return fault
	}
	if fault := r.Grant.Parted(); fault != "" {
		return fault
	}
	switch {
	case r.At <= 0 || r.Expires <= r.At || r.Expires > r.At+MaxRequestSeconds:
		return "a request waits for 1 s to 30 days"
	case r.Grant.Expires != 0 && r.Grant.Expires <= r.At:
		return "the grant is over before it begins"
	}
	return ""
}

func approvePrincipal(next *View, cmd *ApprovePrincipal) Result {
	if p := next.PrincipalNamed(cmd.Name); p != nil && p.Live() && p.Request == cmd.Hash && cmd.Hash != (Digest{}) {
		return already() // a repeat succeeds for any caller
	}
	at, there := next.requestAt(cmd.Name)
	if reason := next.whyEnded(cmd.Hash); !there && reason != "" {
		return notFound("the request has ended, because " + reason + ". Its requester can repeat 'cloakroom principals create', which prints a new hash")
	}
	if !there || next.Requests[at].Expires <= cmd.At {
		return notFound("no request of that name waits")
	}
	r := next.Requests[at]
	switch {
	case next.RequestHash(r) != cmd.Hash:
		return conflict("the hash is not that of the waiting request; list the requests again, and approve with the hash that is shown")
	case !next.Approver(cmd.By, cmd.At):
		return denied("the approver needs the action access; a custodian stands in only if one approver is left, and never with dual control")
	case r.By == cmd.By && next.NeedsSecond(&r.Grant):
		return denied("nobody approves what he asked for; it takes another one with the action access")
	case r.By != cmd.By && !next.Accessor(r.By, cmd.At):
		return denied("the requester no longer has the action access")
	}
	if result := next.checkBinding(r.Name, &r.Grant, r.Workload, cmd.At); result.Code != Done {
		return result
	}
	result := putPrincipal(next, &Principal{Name: r.Name, Credential: r.Credential, Grant: r.Grant, Request: cmd.Hash,
		Workload: r.Workload,
		Seconded: next.Features().Approvals() && r.By != cmd.By,
		Wrap:     wrapOf(r.Credential, cmd.At, r.WrapSec)})
	if result.Code == Done {
		next.Requests = slices.Delete(slices.Clone(next.Requests), at, at+1)
	}
	return result
}

func suspendPrincipal(next *View, cmd *SuspendPrincipal) Result {
	at, there := next.principalAt(cmd.Name)
	switch {
	case !there:
		return notFound("no such principal")
	case cmd.By != "" && !next.liveAccessor(cmd.By):
		return denied("this takes a principal with the action access")
	case next.Principals[at].Revoked:
		return conflict("the principal was revoked")
	case next.Principals[at].Suspended == cmd.Suspended:
		return already()
	case cmd.Suspended && next.isLastAccessor(next.Principals[at]):
		return conflict("it is the last one with the action access: nobody could resume it")
	case !cmd.Suspended && next.Settings.Strict && next.RegrantNeedsSecond(next.Principals[at]) && !next.consumeApproval(KindResume, PrincipalContent(cmd.Name)):
		return denied("resuming this principal needs a second person: repeat the command")
	}
	next.dropBelowLevel10(func(a *Approval) bool { return a.Kind == KindResume && a.Content == PrincipalContent(cmd.Name) })
	p := *next.Principals[at]
	p.Suspended = cmd.Suspended
	next.replacePrincipal(at, &p)
	return Result{}
}

// revokePrincipal revokes a principal, or withdraws the pending request for one.
func revokePrincipal(next *View, cmd *RevokePrincipal) Result {
	if cmd.By != "" && !next.liveAccessor(cmd.By) {
		return denied("this takes a principal with the action access")
	}
	at, there := next.principalAt(cmd.Name)
	if !there {
		if at, there = next.requestAt(cmd.Name); there {
			next.Requests = slices.Delete(slices.Clone(next.Requests), at, at+1)
			return Result{}
		}
		if next.takeEnded(requestKey(cmd.Name), 0) != "" {
			return Result{}
		}
		return notFound("no such principal")
	}
	p := *next.Principals[at]
	if p.Revoked {
		return already()
	}
	if next.isLastAccessor(&p) {
		return conflict("it is the last one with the action access: make another one first")
	}
	p.Revoked = true
	next.replacePrincipal(at, &p)
	return Result{}
}

// replacePrincipal stores p in place of the principal at that index, and updates p.Minting and p.TokenKnown from the old one.
func (v *View) replacePrincipal(at int, p *Principal) {
	old := v.Principals[at]
	v.carryMinting(old, p)
	p.TokenKnown = v.Features().KnownTokens() && (v.MadeAlone(old) || old.TokenKnown && p.Credential == old.Credential)
	v.Principals = slices.Clone(v.Principals)
	v.Principals[at] = p
	v.indexPrincipals()
}

// liveAccessor is like [View.Accessor], but ignores the grant's expiry.
func (v *View) liveAccessor(name string) bool {
	p := v.PrincipalNamed(name)
	return p != nil && p.Live() && p.Grant.has(actions.Access)
}

// isLastAccessor reports whether p has the action access, and no other live principal has it without
// an expiry.
func (v *View) isLastAccessor(p *Principal) bool {
	return p.Grant.has(actions.Access) && v.accessors(p.Name) == 0
}

// accessors counts the live principals, other than except, that have the action access and no expiry.
func (v *View) accessors(except string) int {
	n := 0
	for _, p := range v.Principals {
		if p.Name != except && p.Live() && p.Grant.has(actions.Access) && p.Grant.Expires == 0 {
			n++
		}
	}
	return n
}

// requestsFault returns what is wrong with the requests of a decoded view, or
// "".
func (v *View) requestsFault() string {
	if slices.Contains(v.Approvals, nil) {
		return "an empty approval"
	}
	for i, r := range v.Requests {
		if r == nil || i > 0 && r.Name <= v.Requests[i-1].Name {
			return "requests out of order"
		}
	}
	return ""
}
