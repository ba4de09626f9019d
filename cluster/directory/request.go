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

// Request is a principal that somebody asked for. It is in force once it was
// approved, by its [View.RequestHash]: what was seen is what is approved.
type Request struct {
	Name       string `json:"name"`
	Grant      Grant  `json:"grant"`
	Token      Digest `json:"token"`      // SHA-256 of its token, which people compare
	Credential Digest `json:"credential"` // HMAC of that, as a principal has it
	By         string `json:"by"`         // the principal that asked
	At         int64  `json:"at"`         // unix seconds, by the clock of the node that was asked
	Expires    int64  `json:"expires"`    // unix seconds: the first at which it can't be approved any more
	// WrapSec makes the token a single-use code, which lasts this long after the approval.
	WrapSec int64 `json:"wrap_sec,omitempty"`
}

// ApprovePrincipal puts a request into force. It must be approved by somebody
// else than who asked if [View.NeedsSecond] says so.
type ApprovePrincipal struct {
	Name string `json:"name"`
	Hash Digest `json:"hash"` // of the request
	By   string `json:"by"`   // the principal that approves
	At   int64  `json:"at"`   // unix seconds
}

// SuspendPrincipal shuts a principal out until it is resumed.
type SuspendPrincipal struct {
	Name      string `json:"name"`
	By        string `json:"by,omitempty"` // the principal that asked; none: the cluster itself
	Suspended bool   `json:"suspended"`
}

// NeedsSecond reports whether a principal with grant g must be approved by
// somebody else than who asked for it. In a cluster of a single person none is.
func (v *View) NeedsSecond(g *Grant) bool {
	return !v.Settings.SinglePerson && (actions.Any(g.Actions, actions.NeedsSecond) || v.Settings.Strict && g.Alters())
}

// has reports whether the grant allows a.
func (g *Grant) has(a Action) bool { return slices.Contains(g.Actions, a) }

// Parted names two duties that g combines although no principal may hold both, or
// returns "". There are four duties: running the nodes, handing out rights,
// holding the keys and auditing. None of them may see values.
func (g *Grant) Parted() string {
	held := append(actions.With(actions.Duty), actions.With(actions.ReadsValues)...)
	held = slices.DeleteFunc(held, func(a Action) bool { return !g.has(a) })
	if len(held) < 2 || !actions.Has(held[0], actions.Duty) {
		return ""
	}
	return fmt.Sprintf("%s and %s are never one principal's", held[0], held[1])
}

// RequestHash returns what an approval of r names: the hash of all it says, in
// this cluster.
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

// RequestNamed returns the request that waits for a principal of that name, or
// nil.
func (v *View) RequestNamed(name string) *Request {
	if i, ok := v.requestAt(name); ok {
		return v.Requests[i]
	}
	return nil
}

// requestAt returns where name stands, or would stand, in Requests.
func (v *View) requestAt(name string) (int, bool) {
	i := sort.Search(len(v.Requests), func(i int) bool { return v.Requests[i].Name >= name })
	return i, i < len(v.Requests) && v.Requests[i].Name == name
}

// Accessor reports whether name may ask for principals at that moment, in unix
// seconds.
func (v *View) Accessor(name string, at int64) bool { return v.holds(name, Access, at) }

// Approver reports whether name may approve what others ask for at that
// moment, in unix seconds. Where only one is left with the action access, the
// others' tokens lost or stolen, one with the action custody stands in, unless the
// cluster has [Settings.DualControl].
func (v *View) Approver(name string, at int64) bool {
	short := v.Officers(at) < 2 && !v.Settings.DualControl
	if v.Settings.Level == 0 {
		short = v.accessors("") < 2 // as older nodes decide: grants that end one day do not count
	}
	return v.holds(name, Access, at) || v.holds(name, Custody, at) && short
}

// Officers counts the principals that have the action access at that moment.
func (v *View) Officers(at int64) (n int) {
	for _, p := range v.Principals {
		if p.Grant.has(Access) && v.mayCall(p.Name, at) {
			n++
		}
	}
	return n
}

// holds reports whether name is a live principal that has an action.
func (v *View) holds(name string, a Action, at int64) bool {
	return v.mayCall(name, at) && v.PrincipalNamed(name).Grant.has(a)
}

func denied(detail string) Result { return Result{Code: Denied, Detail: detail} }

// requestPrincipal lets a request wait. It takes the place of none but its own
// twin and those that are over.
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
	waiting := slices.DeleteFunc(slices.Clone(next.Requests), func(w *Request) bool { return w.Expires <= r.At })
	next.Requests = waiting
	at, there := next.requestAt(r.Name)
	switch {
	case there && next.same(waiting[at], r):
		return already()
	case there:
		return conflict("another request for that name waits; have it approved, or revoke it")
	case next.byCredential[r.Credential] != nil, slices.ContainsFunc(waiting, func(w *Request) bool { return w.Credential == r.Credential }):
		return conflict("the token is another principal's, or is to be: draw a new one")
	case len(waiting) >= MaxRequests:
		return Result{Code: Exhausted, Detail: fmt.Sprintf("more than %d requests wait", MaxRequests)}
	}
	next.Requests = slices.Insert(waiting, at, &r)
	return Result{}
}

// same reports whether two requests differ only in their times. A caller that
// repeats its request therefore gets the one that is already waiting.
func (v *View) same(waiting *Request, r Request) bool {
	r.At, r.Expires = waiting.At, waiting.Expires
	return v.RequestHash(waiting) == v.RequestHash(&r)
}

// fault returns what is wrong with r in view v, or "".
func (r *Request) fault(v *View) string {
	like := Principal{Name: r.Name, Credential: r.Credential, Grant: r.Grant}
	if fault := like.fault(v); fault != "" {
		return fault
	}
	if r.Token == (Digest{}) {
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
		return already() // whoever says it again
	}
	at, there := next.requestAt(cmd.Name)
	if !there || next.Requests[at].Expires <= cmd.At {
		return notFound("no request of that name waits")
	}
	r := next.Requests[at]
	switch {
	case next.RequestHash(r) != cmd.Hash:
		return conflict("the request is another one; look at what waits now")
	case !next.Approver(cmd.By, cmd.At):
		return denied("the approver needs the action access; a custodian stands in only if one approver is left, and never with dual control")
	case r.By == cmd.By && next.NeedsSecond(&r.Grant):
		return denied("nobody approves what he asked for; it takes another one with the action access")
	case r.By != cmd.By && !next.Accessor(r.By, cmd.At):
		return denied("the requester no longer has the action access")
	}
	result := putPrincipal(next, &Principal{Name: r.Name, Credential: r.Credential, Grant: r.Grant, Request: cmd.Hash,
		Seconded: next.Settings.Level > 0 && r.By != cmd.By,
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
	case cmd.Suspended && next.lastAccess(next.Principals[at]):
		return conflict("it is the last one with the action access: nobody could resume it")
	case !cmd.Suspended && next.Settings.Strict && next.TakesTwo(next.Principals[at]) && !next.spend(KindResume, PrincipalContent(cmd.Name)):
		return denied("resuming this principal needs a second person: repeat the command")
	}
	next.dropApprovals(func(a *Approval) bool { return a.Kind == KindResume && a.Content == PrincipalContent(cmd.Name) })
	p := *next.Principals[at]
	p.Suspended = cmd.Suspended
	next.replacePrincipal(at, &p)
	return Result{}
}

// revokePrincipal ends a principal, or takes back the request for one.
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
		return notFound("no such principal")
	}
	p := *next.Principals[at]
	if p.Revoked {
		return already()
	}
	if next.lastAccess(&p) {
		return conflict("it is the last one with the action access: make another one first")
	}
	p.Revoked = true
	next.replacePrincipal(at, &p)
	return Result{}
}

func (v *View) replacePrincipal(at int, p *Principal) {
	v.Principals = slices.Clone(v.Principals)
	v.Principals[at] = p
	v.indexPrincipals()
}

// liveAccessor is [View.Accessor] whatever the time is.
func (v *View) liveAccessor(name string) bool {
	p := v.PrincipalNamed(name)
	return p != nil && p.Live() && p.Grant.has(Access)
}

// lastAccess reports whether without p nobody would be left who may hand out
// rights.
func (v *View) lastAccess(p *Principal) bool {
	return p.Grant.has(Access) && v.accessors(p.Name) == 0
}

// accessors counts those who may hand out rights for good, but for one. What is
// over one day doesn't count.
func (v *View) accessors(except string) int {
	n := 0
	for _, p := range v.Principals {
		if p.Name != except && p.Live() && p.Grant.has(Access) && p.Grant.Expires == 0 {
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
