package rotation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
	"cloakroom/securemem/recovery"
)

// Rekeyer answers the calls of custodians.
type Rekeyer struct {
	node *self.Node
	save func(context.Context) error // writes this node's keyring file as the directory demands

	mu    sync.Mutex
	open  *openOrder // the order that at least one share has approved, or nil
	asked *openOrder // the latest order without a share, or nil; its first share makes it the open one
}

// settleTimeout is how long the last confirmation waits for all nodes to learn of a revocation.
const settleTimeout = 2 * time.Second

// openOrder is a [sysapi.RekeyOrder] that waits until enough custodians approve it with their current shares.
type openOrder struct {
	sysapi.RekeyOrder
	hash    directory.Digest
	given   map[int]bool  // numbers of the shares that approve it
	ends    time.Duration // uptime
	lineage directory.ID  // of the directory when the order was made
}

// view returns the directory as it is now, or why this node can neither change nor vouch for the shares.
func (m *Rekeyer) view(ctx context.Context) (*directory.View, error) {
	if err := m.node.Stage.Get().Err(); err != nil {
		return nil, err
	}
	if m.node.Cluster.Directory().Recovery == nil {
		return nil, cloakroom.Because(cloakroom.ErrState, "this cluster keeps nothing on disk, and has no shares")
	}
	return m.node.Cluster.FreshView(ctx)
}

// hashOf returns the id of a rekey order: a hash of its content and of the recipient of the current shares.
func hashOf(order *sysapi.RekeyOrder, view *directory.View) directory.Digest {
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %d %q", view.Recovery.Recipient, order.Custodians, order.Threshold, order.Revoke)) // not secret: public keys
}

// OpenRekey lets custodians approve a rekey order with their shares. An earlier order keeps its approvals until this one gets its
// first. If the order is approved already, the answer repeats the encrypted new shares.
func (m *Rekeyer) OpenRekey(ctx context.Context, order sysapi.RekeyOrder) (sysapi.RekeyStatus, error) {
	view, err := m.view(ctx)
	if err == nil {
		order, err = CheckRekey(order, view)
	}
	if err != nil {
		return sysapi.RekeyStatus{}, err
	}
	hash := hashOf(&order, view)
	if view.Keys.Rekey != nil {
		return m.approved(ctx, hash)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.live(m.open, view) && m.open.hash == hash {
		return m.statusOf(m.open, view), nil
	}
	m.asked = &openOrder{RekeyOrder: order, hash: hash, given: map[int]bool{}, ends: m.node.Uptime() + recovery.ShareTimeout}
	m.asked.lineage = view.Lineage.ID
	return m.statusOf(m.asked, view), nil
}

// live reports whether o is an order that can still be approved. It ends when it lapses, with another rekey, and
// with a recovery.
func (m *Rekeyer) live(o *openOrder, view *directory.View) bool {
	if o == nil || m.node.Uptime() >= o.ends {
		return false
	}
	return o.hash == hashOf(&o.RekeyOrder, view) && o.lineage == view.Lineage.ID
}

func (m *Rekeyer) statusOf(o *openOrder, view *directory.View) sysapi.RekeyStatus {
	return sysapi.RekeyStatus{Order: hex.EncodeToString(o.hash[:]), Given: len(o.given), Needed: view.Recovery.Threshold,
		LapsesSec: int((o.ends - m.node.Uptime()).Seconds())}
}

// ApproveRekey counts a current share, which is in guarded memory, for the open order. With the last share
// needed it makes the new ones.
func (m *Rekeyer) ApproveRekey(ctx context.Context, order string, share []byte) (sysapi.RekeyStatus, error) {
	view, err := m.view(ctx)
	if err != nil {
		return sysapi.RekeyStatus{}, err
	}
	public := seal.PublicRecovery(view.Recovery)
	number, err := recovery.CheckShare(m.node.Memory, public, share)
	if err != nil {
		return sysapi.RekeyStatus{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	meant := func(o *openOrder) bool {
		return m.live(o, view) && hex.EncodeToString(o.hash[:]) == order
	}
	anew := false
	if meant(m.asked) {
		anew = m.live(m.open, view)
		m.open, m.asked = m.asked, nil
	}
	o := m.open
	if !meant(o) {
		return sysapi.RekeyStatus{}, cloakroom.Because(cloakroom.ErrState, "that order is not open at this node: repeat `cloakroom keys rekey`")
	}
	o.given[number] = true
	if len(o.given) < public.Threshold {
		status := m.statusOf(o, view)
		status.Anew = anew
		return status, nil
	}
	made, err := MakeRekey(m.node.Memory, m.node.ClusterID, o.RekeyOrder)
	if err != nil {
		return sysapi.RekeyStatus{}, err
	}
	made.Order, made.Replaces = o.hash, public.Fingerprint()
	if err := m.commit(ctx, "rekey", made.Fingerprint, &directory.Command{BeginRekey: made}); err != nil {
		return sysapi.RekeyStatus{}, err // the shares still count, so one custodian can repeat the call
	}
	m.open = nil
	return m.approved(ctx, o.hash)
}

// approved returns the encrypted new shares of an approved order. It first rewrites the keyring file, whose header then mentions
// the new shares, so that the node can still start if a share file already holds one of them.
func (m *Rekeyer) approved(ctx context.Context, order directory.Digest) (sysapi.RekeyStatus, error) {
	view := m.node.Cluster.Directory()
	if view.Keys.Rekey == nil || view.Keys.Rekey.Order != order {
		return sysapi.RekeyStatus{}, cloakroom.Because(cloakroom.ErrState, "other new shares wait for their custodians: confirm them, or run `cloakroom keys rekey --cancel`")
	}
	status := sysapi.RekeyStatus{Order: hex.EncodeToString(order[:]), Given: view.Recovery.Threshold, Needed: view.Recovery.Threshold,
		Deliveries: view.Keys.Rekey.Deliveries}
	_, status.NewShares = ShareSets(view)
	return status, m.save(ctx)
}

// CancelRekey drops the open order, and new shares that not all custodians have confirmed yet. It fails if there
// are neither.
func (m *Rekeyer) CancelRekey(ctx context.Context) error {
	view, err := m.view(ctx)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// After a rekey, an order without a share may be that of a late custodian, who means to cancel that rekey.
	wasOpen := m.live(m.open, view) || (view.Keys.Rekeyed == 0 && m.live(m.asked, view))
	m.open, m.asked = nil, nil
	if rekey := view.Keys.Rekey; rekey != nil {
		return m.commit(ctx, "rekey-cancel", rekey.Fingerprint, &directory.Command{ConfirmShare: &directory.ConfirmShare{Fingerprint: rekey.Fingerprint, Cancel: true}})
	}
	if wasOpen {
		return nil
	}
	reason := "no new shares wait, and this node has no open order"
	if current, _ := ShareSets(view); !current.Since.IsZero() {
		reason += fmt.Sprintf(": the last rekey has finished, and the shares %s have been in force since %s",
			current.Fingerprint, current.Since.Format(time.RFC3339))
	}
	return cloakroom.Because(cloakroom.ErrState, reason)
}

// ConfirmShare records that a custodian has received a new share. share is in guarded memory. The new shares replace
// the old ones when all are confirmed, and ConfirmShare then rewrites this node's keyring file so that they decrypt it.
// A share is still accepted after that, so the call can be repeated.
func (m *Rekeyer) ConfirmShare(ctx context.Context, share []byte) (told sysapi.ConfirmedShare, err error) {
	view, err := m.view(ctx)
	if err != nil {
		return told, err
	}
	public, rekey := seal.PublicRecovery(view.Recovery), view.Keys.Rekey
	told.Number, err = recovery.CheckShare(m.node.Memory, public, share)
	if err == nil && rekey != nil {
		return told, cloakroom.Because(cloakroom.ErrShare, "it is one of the old shares: give the new one")
	}
	if rekey != nil && errors.Is(err, recovery.ErrOtherSet) {
		public = seal.PublicRecovery(&rekey.Recovery)
		if told.Number, err = recovery.CheckShare(m.node.Memory, public, share); err == nil {
			confirm := &directory.ConfirmShare{Fingerprint: rekey.Fingerprint, Number: told.Number, At: m.node.Cluster.Now().Unix()}
			err = m.commit(ctx, "rekey-confirm", fmt.Sprintf("%s, share %d", rekey.Fingerprint, told.Number), &directory.Command{ConfirmShare: confirm})
		}
	}
	if err != nil {
		return told, err
	}
	view = m.node.Cluster.Directory()
	current, pending := ShareSets(view)
	told.Shares = *cmp.Or(pending, current)
	if told.Shares.Fingerprint != public.Fingerprint() {
		return told, cloakroom.Because(cloakroom.ErrState, "these new shares were cancelled")
	}
	err = m.save(ctx)
	told.Completed = pending == nil && rekey != nil
	if told.Completed && len(rekey.Revoke) > 0 {
		ctx, cancel := context.WithTimeout(ctx, settleTimeout)
		defer cancel()
		m.node.Cluster.SettleView(ctx, view.Epoch) // the shares are in force, and a silent node's view expires by itself
	}
	return told, err
}

// commit changes the directory, and audits the intent before that and the outcome after it.
func (m *Rekeyer) commit(ctx context.Context, action, target string, cmd *directory.Command) error {
	if err := m.node.RecordOwn(action, target, "intent"); err != nil {
		return err
	}
	err := m.node.Cluster.Order(ctx, cmd)
	if failed := m.node.RecordOwn(action, target, problem.Outcome(err)); failed != nil {
		m.node.Logger.Error("the outcome of a change of the shares cannot be written to the audit log", "error", failed)
	}
	return err
}
