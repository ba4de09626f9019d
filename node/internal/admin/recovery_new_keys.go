package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/stage"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

var errUnsealed = cloakroom.Because(cloakroom.ErrState, "new keys need a sealed node: run 'cloakroom seal', and stop all other nodes")

// checkNewKeys checks a recovery order for new keys before any share is spent on it.
func (r *Recoverer) checkNewKeys(order sysapi.RecoveryOrder) error {
	to := order.NewKeys
	if r.cfg.Stage.Get() != stage.Sealed {
		return errUnsealed
	}
	if len(to.Custodians) == 0 || to.Threshold < 0 || to.Threshold > len(to.Custodians) {
		return cloakroom.Because(cloakroom.ErrMalformed, "new keys need custodians, and no higher threshold than their number")
	}
	if order.From != "" && r.cfg.Folder.Node().Restoring {
		return cloakroom.Because(cloakroom.ErrState, "this node takes its data from the backups that it restores: leave out --from")
	}
	for i, text := range slices.Concat(to.Custodians, []string{to.Operator, to.Auditor}, to.Access) {
		if _, err := recovery.ParseHolder(text); err != nil && (text != "" || i < len(to.Custodians)) {
			return cloakroom.Because(cloakroom.ErrMalformed, fmt.Sprintf("a recipient is wrong: %v", err))
		}
	}
	return nil
}

// runNewKeys is the job for an order with new keys. It closes old. Once the plan is confirmed, the node restarts.
func (r *Recoverer) runNewKeys(ctx context.Context, j *recoveryJob, order sysapi.RecoveryOrder, old *keyring.Keyring) error {
	defer r.cfg.Folder.DiscardNewKeys() // after a crash, the next start discards the unconfirmed keys instead
	from, err := r.sourceOf(order, old)
	if err != nil {
		old.Close()
		return err
	}
	plan, made, err := r.cfg.StageNewKeys(ctx, from, order.NewKeys, old)
	if err != nil {
		return err
	}
	told := planOf(plan, 0)
	told.NewKeys = made
	j.setProgress(sysapi.RecoveryProgress{State: sysapi.Planned, Plan: told})
	if err := j.awaitConfirmation(ctx); err != nil {
		return err
	}
	if r.cfg.Stage.Get() != stage.Sealed {
		return errors.Join(errors.New("this node got the old keys meanwhile, and nothing was done"), errUnsealed)
	}
	if err := r.cfg.RecordOwn("new-keys", made.Cluster, "intent"); err != nil {
		return err
	}
	defer r.cfg.Restart()
	r.cfg.Logger.Warn("the keys are replaced: this node restarts, and waits for the new shares", "cluster_fingerprint", made.Cluster, "fingerprint", made.Fingerprint)
	err = r.cfg.Folder.CommitNewKeys()
	_ = r.cfg.RecordOwn("new-keys", made.Cluster, problem.Outcome(err)) // the audit log reports its own failures
	return err
}
