package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/stage"
	"cloakroom/node/operator"
)

// Authorizer decides which calls reach the [Service], and audits all calls. It refuses every bearer token while the
// node is sealed. [Authorizer.Exchange] and [Authorizer.Reinstate] take a code or a share instead of a token.
type Authorizer struct{ cfg Config }

// NewAuthorizer returns an Authorizer.
func NewAuthorizer(cfg Config) *Authorizer { return &Authorizer{cfg} }

// Authenticate returns the name of the principal that owns the bearer token.
func (az *Authorizer) Authenticate(token []byte, from string) (string, error) {
	if err := az.cfg.Stage.Unsealed(); err != nil {
		return "", az.withAdvice(err)
	}
	if az.founding() {
		return "", cloakroom.ErrStarting
	}
	c, err := az.cfg.Service().subjects.Authenticate(token, from)
	if err != nil {
		return "", az.withAdvice(err)
	}
	return c.Principal, nil
}

// founding reports whether this node is still storing the cluster's first principals, or is restoring a backup. If it were
// restarted now, it would begin that work again, and undo any change that a caller has made.
func (az *Authorizer) founding() bool {
	if az.cfg.Stage.Get() != stage.Starting || az.cfg.Folder == nil {
		return false
	}
	_, err := az.cfg.Folder.Founding()
	return err == nil || az.cfg.Folder.Node().Restoring
}

// Allow checks the call against the caller's current grant. In a single-person cluster, the operator also
// counts as a custodian. Monitoring calls are allowed even if this node's view of the directory is stale,
// because they are needed most then.
func (az *Authorizer) Allow(call *operator.Call) error {
	shown := az.cfg.Cluster.LeasedView()
	if err := az.granted(call, shown.View); err != nil {
		return err
	}
	if actions.Any(call.Any, actions.Monitors) || az.backupAfterDiskFault(call) {
		return nil
	}
	if az.cfg.Cluster.Stale(shown, 0) {
		return cloakroom.ErrDirectoryStale
	}
	return nil
}

// backupAfterDiskFault reports whether a call takes a backup at a node whose disk has failed. Such a node can
// neither renew its view nor write its audit log. The backup is encrypted, and may save the last copy.
func (az *Authorizer) backupAfterDiskFault(call *operator.Call) bool {
	return call.Name == sysapi.BackupsTake.Name && call.Caller != "" && az.cfg.Cluster.DiskFault() != nil
}

func (az *Authorizer) granted(call *operator.Call, view *directory.View) error {
	wanted := call.Any
	if view.Settings.SinglePerson && slices.Contains(wanted, actions.Custody) {
		wanted = append(slices.Clone(wanted), actions.Operate)
	}
	p := view.PrincipalNamed(call.Caller)
	if p == nil || !p.Live() {
		return cloakroom.ErrDenied
	}
	// This grant has no fields and no form, so no call of this port can read values.
	grant := policy.Grant{Actions: actions.NewSet(p.Grant.Actions...), Expires: p.Grant.Expires}
	for _, action := range wanted {
		if _, err := call.Entry.Authorize(&grant, nil, &policy.Request{Action: action}, az.cfg.Cluster.Now().Unix()); err == nil {
			return nil
		}
	}
	return cloakroom.ErrDenied
}

// GrantOf returns the grant of an authenticated caller. Like the status, it answers even from a stale view.
func (az *Authorizer) GrantOf(caller string) (sysapi.Grant, error) {
	view := az.cfg.Cluster.Directory()
	p := view.PrincipalNamed(caller)
	if p == nil || !p.Live() {
		return sysapi.Grant{}, cloakroom.ErrUnauthenticated
	}
	return namedGrant(view, p.Name, &p.Grant), nil
}

// Record writes one entry of the audit log.
func (az *Authorizer) Record(ctx context.Context, call *operator.Call, outcome string) error {
	call.Entry.Entry = audit.Entry{Request: hex.AppendEncode(nil, call.ID[:]), Principal: call.Caller, Action: call.Name, Address: call.Address}
	if call.Caller != "" { // an unauthenticated caller could put anything into the target
		call.Entry.Target = az.loggedTarget(call.Target)
		call.Entry.Value = call.Value
		call.Entry.Subjects = call.Subjects
	}
	writer := gate.Gate{Log: az.cfg.Audit}
	if s := az.cfg.Service(); s != nil { // otherwise no caller is authenticated, so no entry names people
		writer.Trail = s.trail
	}
	err := writer.Write(ctx, &call.Entry, outcome)
	if err != nil && az.backupAfterDiskFault(call) {
		az.cfg.Logger.Warn("a backup is not in the audit log, because the disk has failed", "by", call.Caller, "from", call.Address, "outcome", outcome)
		return nil
	}
	return err
}

// withAdvice replaces err with the reason why this node is not in its cluster, if one is known.
func (az *Authorizer) withAdvice(err error) error {
	cause := az.cfg.Stage.Get().Err()
	if cause == nil || errors.Is(err, cloakroom.ErrUnauthenticated) {
		return err
	}
	if advice := az.cfg.Taker.Advice(); advice != "" {
		return cloakroom.Because(cause, advice)
	}
	return err
}
