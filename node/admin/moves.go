package admin

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/entry"
	"cloakroom/node/operator"
	"cloakroom/node/stage"
	"cloakroom/securemem"
)

// Moves takes the new addresses of nodes.
type Moves struct{ *Desk }

// stranded reports whether custodians have unsealed this node, and it has not found its
// cluster since. It then knows the callers only from its own disk.
func (m Moves) stranded() bool {
	return m.cfg.Stage.Get() == stage.Starting && m.cfg.Door.UnsealedHere()
}

// Authenticate finds the principal whose token this is. A stranded node takes only
// a principal's newest token.
func (m Moves) Authenticate(token []byte) (string, error) {
	if !m.stranded() {
		return m.Desk.Authenticate(token)
	}
	view := m.cluster.Known()
	if view.Epoch == 0 {
		return "", cloakroom.Because(cloakroom.ErrStarting, "this node has not read the directory from its disk: try again, or unseal another node")
	}
	var sum [sha256.Size]byte
	securemem.Do(func() { sum = sha256.Sum256(token) }) // it copies the token to the stack
	credential := m.callers.CredentialOf(sum)
	for _, p := range view.Principals {
		if p.Live() && !p.Wrapped() && subtle.ConstantTimeCompare(p.Credential[:], credential[:]) == 1 {
			return p.Name, nil
		}
	}
	return "", cloakroom.ErrUnauthenticated
}

// Allow asks the grant of the caller.
func (m Moves) Allow(call *operator.Call) error {
	if !m.stranded() {
		return m.Desk.Allow(call)
	}
	return m.granted(call, m.cluster.Known())
}

// SetAddresses gives the caller's word for new addresses. Only in a single-person
// cluster does one caller speak as both operator and custodian.
func (m Moves) SetAddresses(ctx context.Context, call operator.Call, addresses map[string]string) ([]sysapi.Move, error) {
	view, caller := m.cluster.Known(), call.Caller
	var by entry.Consent
	switch {
	case view.Settings.SinglePerson:
		by.Operator, by.Custodian = caller, caller
	case m.granted(&operator.Call{Caller: caller, Any: []operator.Action{operator.Custody}}, view) == nil:
		by.Custodian = caller
	default:
		by.Operator = caller
	}
	return m.cfg.Door.SetAddresses(by, addresses, func(name string) error {
		call.Target = name + "=" + addresses[name]
		return m.Record(ctx, &call, "intent")
	})
}

// advised adds to a refusal what keeps this node out of its cluster, if that is known.
func (d *Desk) advised(err error) error {
	cause := d.cfg.Stage.Get().Err()
	if cause == nil || errors.Is(err, cloakroom.ErrUnauthenticated) {
		return err
	}
	if advice := d.cfg.Door.Advice(); advice != "" {
		return cloakroom.Because(cause, advice)
	}
	return err
}
