package admin

import (
	"context"
	"crypto/subtle"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/stage"
	"cloakroom/node/operator"
	"cloakroom/securemem"
)

// Moves accepts new addresses for nodes. It has its own checks of callers, because nodes whose addresses have changed
// cannot reach each other, so there may be no majority to confirm the callers' rights.
type Moves struct{ *Authorizer }

// stranded reports whether this node was unsealed and has not found its cluster since. It then knows the
// principals only from its own disk.
func (m Moves) stranded() bool {
	_, unsealedHere := m.cfg.Keys.SinceUnseal()
	return m.cfg.Stage.Get() == stage.Starting && unsealedHere
}

// Authenticate returns the name of the principal that owns the bearer token.
func (m Moves) Authenticate(token []byte, from string) (string, error) {
	if !m.stranded() {
		return m.Authorizer.Authenticate(token, from)
	}
	return m.authenticateFromDisk(token)
}

// authenticateFromDisk is Authenticate for a node that has its keys and no majority yet. It accepts only a
// principal's newest token.
func (az *Authorizer) authenticateFromDisk(token []byte) (string, error) {
	view := az.cfg.Cluster.Known()
	if view.Epoch == 0 {
		return "", cloakroom.Because(cloakroom.ErrStarting,
			"this node has not read the directory from its disk: try again, or unseal another node")
	}
	sum := securemem.SHA256(token)
	credential := az.cfg.Service().subjects.CredentialOf(sum)
	for _, p := range view.Principals {
		if p.Live() && !p.Wrapped() && subtle.ConstantTimeCompare(p.Credential[:], credential[:]) == 1 {
			return p.Name, nil
		}
	}
	return "", cloakroom.ErrUnauthenticated
}

// Allow checks the call against the caller's grant.
func (m Moves) Allow(call *operator.Call) error {
	if !m.stranded() {
		return m.Authorizer.Allow(call)
	}
	return m.granted(call, m.cfg.Cluster.Known())
}

// SetAddresses records the caller's consent to new addresses. One caller counts as both operator and
// custodian only in a single-person cluster.
func (m Moves) SetAddresses(
	ctx context.Context, call operator.Call, addresses map[string]string,
) ([]sysapi.Move, error) {
	var begun []operator.Call
	audit := func(name string) error {
		call.Target = name + "=" + addresses[name]
		if err := m.Record(ctx, &call, "intent"); err != nil {
			return err
		}
		begun = append(begun, call)
		return nil
	}
	moves, err := m.cfg.Book.SetAddresses(m.consentOf(call.Caller), addresses, audit)
	for i := range begun {
		_ = m.Record(context.WithoutCancel(ctx), &begun[i], problem.Outcome(err)) // the audit log reports its own failures
	}
	return moves, err
}

// consentOf returns the roles in which the caller consents: as operator, as custodian, or both.
func (m Moves) consentOf(caller string) membership.Consent {
	view := m.cfg.Cluster.Known()
	if view.Settings.SinglePerson {
		return membership.Consent{Operator: caller, Custodian: caller}
	}
	custody := &operator.Call{Caller: caller, Any: []actions.Action{actions.Custody}}
	isCustodian := m.granted(custody, view) == nil
	if isCustodian {
		return membership.Consent{Custodian: caller}
	}
	return membership.Consent{Operator: caller}
}
