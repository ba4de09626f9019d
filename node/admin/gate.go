package admin

import (
	"context"
	"encoding/hex"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/audit"
	"cloakroom/node/operator"
)

// Authenticate finds the principal whose token this is.
func (d *Desk) Authenticate(token []byte) (string, error) {
	if err := d.cfg.Stage.Unsealed(); err != nil {
		return "", d.advised(err)
	}
	c, err := d.callers.Authenticate(token)
	if err != nil {
		return "", d.advised(err)
	}
	return c.Name(), nil
}

// Allow asks the grant of the caller as it is now. Where one person does
// everything, the operator is the custodian too. What only shows how things are
// is answered by an old view of the directory as well: it is needed most then.
func (d *Desk) Allow(call *operator.Call) error {
	shown := d.cluster.Shown()
	if err := d.granted(call, shown.View); err != nil {
		return err
	}
	if slices.Contains(call.Any, operator.Status) || slices.Contains(call.Any, operator.Metrics) {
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
	for _, p := range view.Principals {
		if p.Name != call.Caller || !p.Live() || p.Grant.Expires != 0 && d.cluster.Now().Unix() >= p.Grant.Expires {
			continue
		}
		for _, action := range wanted {
			if slices.Contains(p.Grant.Actions, action) {
				return nil
			}
		}
	}
	return cloakroom.ErrDenied
}

// Record writes one entry of the audit log. What callers without a name do,
// who may be anybody, fills no log.
func (d *Desk) Record(ctx context.Context, call *operator.Call, outcome string) error {
	entry := &audit.Entry{
		Request: hex.AppendEncode(nil, call.ID[:]), Principal: call.Caller,
		Action: call.Name, Target: call.Target, Outcome: outcome,
	}
	if call.Caller != "" {
		return d.cfg.Audit.Write(ctx, entry)
	}
	entry.Target = "" // in their own words
	_, err := d.cfg.Audit.WriteBounded(ctx, "", entry)
	return err
}
