package admin

import (
	"context"
	"encoding/hex"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/audit"
	"cloakroom/node/internal/gate"
	"cloakroom/node/operator"
	"cloakroom/node/policy"
	"cloakroom/node/stage"
)

// Authenticate returns the name of the principal that owns the bearer token.
func (d *Desk) Authenticate(token []byte) (string, error) {
	if err := d.cfg.Stage.Unsealed(); err != nil {
		return "", d.withAdvice(err)
	}
	if d.founding() {
		return "", cloakroom.ErrStarting
	}
	c, err := d.callers.Authenticate(token)
	if err != nil {
		return "", d.withAdvice(err)
	}
	return c.Name(), nil
}

// founding reports whether the directory may still lack the first principals.
func (d *Desk) founding() bool {
	if d.cfg.Stage.Get() != stage.Starting || d.cfg.Folder == nil {
		return false
	}
	_, err := d.cfg.Folder.Founding()
	return err == nil
}

// Allow checks the call against the caller's current grant. In a single-person cluster, the operator also
// counts as a custodian. Monitoring calls are allowed even if this node's view of the directory is stale,
// because they are needed most then.
func (d *Desk) Allow(call *operator.Call) error {
	shown := d.cluster.LeasedView()
	if err := d.granted(call, shown.View); err != nil {
		return err
	}
	if actions.Any(call.Any, actions.Monitors) {
		return nil
	}
	if d.cluster.Stale(shown, 0) {
		return cloakroom.ErrDirectoryStale
	}
	return nil
}

func (d *Desk) granted(call *operator.Call, view *directory.View) error {
	wanted := call.Any
	if view.Settings.SinglePerson && slices.Contains(wanted, operator.Custody) {
		wanted = append(slices.Clone(wanted), operator.Operate)
	}
	p := view.PrincipalNamed(call.Caller)
	if p == nil || !p.Live() {
		return cloakroom.ErrDenied
	}
	// This grant has no fields and no form, so no call of this port can read values.
	grant := policy.Grant{Actions: actions.NewSet(p.Grant.Actions...), Expires: p.Grant.Expires}
	for _, action := range wanted {
		if _, err := call.Entry.Authorize(&grant, nil, &policy.Request{Action: action}, d.cluster.Now().Unix()); err == nil {
			return nil
		}
	}
	return cloakroom.ErrDenied
}

// Record writes one entry of the audit log.
func (d *Desk) Record(ctx context.Context, call *operator.Call, outcome string) error {
	call.Entry.Entry = audit.Entry{Request: hex.AppendEncode(nil, call.ID[:]), Principal: call.Caller, Action: call.Name, Address: call.Address}
	if call.Caller != "" { // an unauthenticated caller could put anything into the target
		call.Entry.Target, call.Entry.Value, call.Entry.Subjects = call.Target, call.Value, call.Subjects
	}
	return (&gate.Gate{Log: d.cfg.Audit, Trail: d.cfg.Trail}).Write(ctx, &call.Entry, outcome)
}
