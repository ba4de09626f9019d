package directory

import (
	"slices"

	"cloakroom/internal/actions"
)

// MaxWrapSeconds is the longest time for which the code of a [Wrap] can be exchanged for a bearer token.
const MaxWrapSeconds = 30 * 24 * 3600

// Wrap is a single-use code that a service exchanges for a bearer token of its own. It stays
// after the exchange, so that a second attempt is recognised.
type Wrap struct {
	Credential Digest `json:"credential"`
	Ends       int64  `json:"ends"`             // unix seconds
	Reused     bool   `json:"reused,omitempty"` // somebody tried a second exchange
}

// ExchangeCode replaces a principal's code by a token. If the code was exchanged for another
// token before, the command only sets [Wrap.Reused]. It needs cluster level 1.
type ExchangeCode struct {
	Code       Digest `json:"code"`
	Credential Digest `json:"credential"`
	At         int64  `json:"at"` // unix seconds
}

// Wrapped reports whether the principal's credential is still a code, which allows
// nothing but the exchange.
func (p *Principal) Wrapped() bool { return p.Credential == p.Wrap.Credential }

// CodeHolder returns the principal whose code is valid at the given time, or nil. A code that was already
// exchanged never expires, so that a theft is noticed even if the rightful holder comes late.
func (v *View) CodeHolder(code Digest, at int64) *Principal {
	p := v.byCredential[code]
	if p == nil || p.Wrap.Credential != code || !v.mayCall(p.Name, at) || p.Wrapped() && at >= p.Wrap.Ends {
		return nil
	}
	return p
}

func wrapOf(code Digest, at, seconds int64) Wrap {
	if seconds == 0 {
		return Wrap{}
	}
	return Wrap{Credential: code, Ends: at + seconds}
}

// wrapFault returns why a principal with grant g cannot have a single-use code that lasts that many seconds, or "".
func wrapFault(seconds int64, g *Grant) string {
	switch {
	case seconds < 0 || seconds > MaxWrapSeconds:
		return "a code lasts for 1 s to 30 days"
	case seconds > 0 && slices.ContainsFunc([]actions.Action{actions.Operate, actions.Access, actions.Custody, actions.Audit}, g.has):
		// The requester knows the code, so they could take this duty's bearer token and act as two people.
		return "codes are for services: the holder of a duty generates a token with 'cloakroom principals token'"
	case seconds > 0 && g.has(actions.SchemaWrite):
		return "a grant with schema-write cannot have a code, because its asker could approve their own schema: use 'cloakroom principals token'"
	}
	return ""
}

func exchangeCode(next *View, cmd *ExchangeCode) Result {
	holder := next.CodeHolder(cmd.Code, cmd.At)
	if holder == nil {
		return notFound("no such code")
	}
	p := *holder
	switch {
	case p.Wrapped() && (cmd.Credential == Digest{} || next.credentialTaken(cmd.Credential)):
		return conflict("the token is or was in use: generate a new one")
	case p.Wrapped():
		p.Credential = cmd.Credential
	case p.Credential == cmd.Credential, p.Wrap.Reused:
		return already()
	default:
		p.Wrap.Reused = true
	}
	next.updatePrincipal(&p)
	return Result{}
}
