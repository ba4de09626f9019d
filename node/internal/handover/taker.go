package handover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/wire"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
	"cloakroom/node/internal/stage"
	"cloakroom/securemem/keyring"
)

// askInterval is how often a sealed node asks the others for the keys.
const askInterval = time.Second

// Taker gets the keys for a sealed node. Only [Taker.Advice] may be called concurrently.
type Taker struct {
	node     *self.Node
	keys     *keys.Manager
	book     *membership.AddressBook
	certs    *membership.Certificates
	unsealer *seal.Unsealer
	joiner   *membership.JoinClient // used if the cluster turns out to have removed the node
	sealer   *seal.Sealer

	mayLeaveLoopback bool

	refusal     atomic.Pointer[membership.Refusal] // why another node makes this one wait
	needsUnseal atomic.Bool
	rejoined    bool // the node has used its join token after a removal
}

// AwaitKeys waits until another node hands the keys over or this node is unsealed. byCustodians reports
// an unseal. The caller owns the keys.
func (t *Taker) AwaitKeys(ctx context.Context) (ring *keyring.Keyring, byCustodians bool, err error) {
	t.node.Stage.Set(stage.Sealed)
	t.book.LogMoves()
	if own, err := t.certs.Certificate(nil); err == nil && own.Leaf.NotBefore.After(t.node.Now()) {
		t.node.Logger.Warn("this node's certificate is from the future: check the clock. If it is right, unseal this node with shares", "begins", own.Leaf.NotBefore)
	}
	if err := t.rejoinIfRemoved(ctx); err != nil {
		t.node.Stage.Set(stage.Removed)
		return nil, false, err
	}
	pause := time.NewTicker(askInterval)
	defer pause.Stop()
	for {
		ring, err := t.askForKeys(ctx)
		if errors.Is(err, errRemoved) || errors.Is(err, cluster.ErrSuperseded) {
			t.node.Stage.Set(stage.Removed)
			return nil, false, err
		}
		if err != nil {
			return nil, false, err
		}
		if ring != nil {
			return ring, false, nil
		}
		if t.unsealItself(ctx) {
			return t.unsealed(<-t.unsealer.Unsealed())
		}
		select {
		case ring := <-t.unsealer.Unsealed():
			return t.unsealed(ring)
		case <-pause.C:
		case <-ctx.Done():
			return nil, false, fmt.Errorf("wait for the keys: %w", ctx.Err())
		}
	}
}

// unsealed lifts any order to seal after an unseal, and returns ring as AwaitKeys does. On failure it closes ring.
func (t *Taker) unsealed(ring *keyring.Keyring) (*keyring.Keyring, bool, error) {
	if err := t.sealer.Lift(0, !t.unsealer.UsedOwnShares()); err != nil {
		ring.Close()
		return nil, false, err
	}
	return ring, true, nil
}

// unsealItself tries the node's share files and commands, and reports whether they have opened its keyring.
func (t *Taker) unsealItself(ctx context.Context) bool {
	if have, _ := t.unsealer.OwnShares(); have == 0 || !t.sealer.NoOrder(ctx) {
		return false
	}
	t.unsealer.StartCommands()
	return t.mayUnsealItself() && t.unsealer.UnsealWithOwnShares(ctx)
}

// mayUnsealItself reports whether the node may use its own shares after a round without keys.
func (t *Taker) mayUnsealItself() bool {
	if t.rejoined || t.certs.Unadmitted() {
		return false // it has rejoined, and its keyring file is from before its removal
	}
	// After a final refusal, or at another address, this may be a clone of the machine, so custodians must
	// unseal it. A move from 127.0.0.1 is no sign of a clone, because every machine has that address.
	r, left := t.refusal.Load(), t.book.LeftAddress()
	leavesLoopback := t.mayLeaveLoopback && strings.HasPrefix(left, "127.0.0.1:") && t.book.OnlyMember()
	return (r == nil || !r.Verdict.Final()) && (left == "" || leavesLoopback)
}

// Advice returns the reason why this node, or a node that has moved, is not in the cluster, together with
// the command that helps. It returns "" if it knows no such reason.
func (t *Taker) Advice() string {
	if advice := t.book.Advice(); advice != "" {
		return "addresses have changed: " + advice
	}
	refusal := t.joiner.Refusal()
	if refusal == nil {
		refusal = t.refusal.Load()
	}
	if refusal != nil && !t.keys.Present() {
		return refusal.Error()
	}
	if at := t.node.Stage.Get(); at == stage.Sealed || at == stage.Pending {
		if old := t.node.Cluster.OldFolders(); old != nil {
			return fmt.Sprintf("there is an old copy of node.data on %s. %s has newer data, so ask there what to do: cloakroom health", old.Nodes[0], old.Witness)
		}
	}
	return ""
}

// NeedsUnseal reports whether this node was down for too long, and the nodes that have the keys are too few to admit
// it.
func (t *Taker) NeedsUnseal() bool { return t.needsUnseal.Load() }

// askForKeys asks each of the other nodes once for the keys. It returns nil, nil if none gives them now,
// and an error if asking again cannot help.
func (t *Taker) askForKeys(ctx context.Context) (*keyring.Keyring, error) {
	if len(t.unsealer.Unsealed()) > 0 {
		return nil, nil
	}
	others := t.book.Others()
	refusals := map[string]*membership.Refusal{}
	givers := t.book.Givers(others)
	for _, addr := range givers {
		if len(t.unsealer.Unsealed()) > 0 {
			return nil, nil // custodians have unsealed the node, so do not wait for dead addresses
		}
		ring, err := t.askKeysAt(ctx, addr)
		if err == nil {
			return ring, nil
		}
		t.node.Logger.Debug("no keys yet", "at", addr, "error", err)
		if refusal, refused := errors.AsType[*membership.Refusal](err); refused {
			refusals[addr] = refusal
		}
	}
	round := sortRefusals(givers, others, refusals)
	t.refusal.Store(round.explained)
	t.needsUnseal.Store(round.pending != nil && round.pending.Text == unsealText)
	switch {
	case round.final != nil && round.final.Verdict == wire.UnknownNode:
		return nil, t.handleRemoval(ctx, round.final)
	case round.final != nil:
		return nil, round.final
	case t.certs.Unadmitted() && t.renewAsAdmitted(ctx, round.renewAt):
		t.node.Stage.Set(stage.Sealed)
		return t.askForKeys(ctx) // the node can now be dialled back
	case round.pending != nil && t.node.Stage.Get() != stage.Pending:
		t.node.Stage.Set(stage.Pending)
		t.node.Logger.Warn("this node waits to be admitted", "fingerprint", t.certs.Fingerprint(), "reason", round.pending.Text)
	}
	return nil, nil
}

// renewAsAdmitted asks for a new certificate at each address in turn, and reports whether it got that of an admitted
// node. A member that lacks the admission would only sign another one for a node that waits.
func (t *Taker) renewAsAdmitted(ctx context.Context, addrs []string) bool {
	for _, addr := range addrs {
		if err := t.certs.RenewAt(ctx, addr); err == nil && !t.certs.Unadmitted() {
			return true
		}
	}
	return false
}

// askKeysAt asks one node for the keys. The giver is not trusted: the keys must not be used until
// [keys.Manager.Check] has compared their version and hash with the directory.
func (t *Taker) askKeysAt(ctx context.Context, addr string) (*keyring.Keyring, error) {
	ctx, cancel := context.WithTimeout(ctx, giveTimeout+2*time.Second)
	defer cancel()
	mine, err := NewRequest()
	if err != nil {
		return nil, err
	}
	req := wire.KeysRequest{Key: mine.Public(), Address: t.node.Cluster.Addr()}
	if epoch, ordered := t.sealer.Epoch(); ordered {
		req.SealEpoch = epoch
	}
	if t.node.Folder != nil {
		req.Boot = t.node.Folder.Node().Boot
	}
	body, who, err := t.node.Cluster.AskAt(ctx, addr, wire.Keys, req.Append(nil))
	if err != nil {
		return nil, fmt.Errorf("ask for the keys: %w", err)
	}
	var reply wire.KeysReply
	if err := reply.Decode(body); err != nil {
		return nil, fmt.Errorf("ask %s for the keys: %w", who.Node, err)
	}
	if reply.Verdict != wire.Granted {
		return nil, &membership.Refusal{Verdict: reply.Verdict, By: who.Node, Text: reply.Text}
	}
	var ring *keyring.Keyring
	parties := Parties{Cluster: t.node.ClusterID, Giver: who.Node, Taker: t.node.Name, Life: t.node.Cluster.Incarnation(), Bound: who.Bound}
	err = mine.Open(ctx, t.node.Memory, parties, reply.Encapsulated, reply.Sealed, func(blob []byte) (err error) {
		ring, err = keyring.Decode(t.keys.Config(), blob)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("keys from %s: %w", who.Node, err)
	}
	if ring.Version() != reply.Version || ring.Hash() != reply.Hash || !t.certs.MatchesCA(ring) {
		ring.Close()
		return nil, fmt.Errorf("keys from %s: not the version that it says, or of another cluster's CA", who.Node)
	}
	if err := t.sealer.Lift(reply.SealEpoch, false); err != nil {
		ring.Close()
		return nil, fmt.Errorf("keys from %s: %w", who.Node, err)
	}
	t.node.Logger.Info("took the keys over", "from", who.Node, "version", reply.Version)
	return ring, nil
}

// handleRemoval handles the answer that the cluster has removed this node. With a new join token, the node
// joins again in its old folder.
func (t *Taker) handleRemoval(ctx context.Context, why *membership.Refusal) error {
	t.unsealer.NoteRemoval()
	if why.Text == membership.LeftOutText {
		return cluster.ErrSuperseded // keep the join token for a start with an empty folder
	}
	if !t.joiner.HasToken() || t.rejoined {
		return errors.Join(errRemoved, why)
	}
	t.rejoined = true // a join token works only once
	t.node.Logger.Warn("this node was removed from the cluster, and joins it anew by its token", "reason", why.Text)
	t.refusal.Store(nil)
	if err := t.joiner.PresentToken(ctx); err != nil {
		return errors.Join(errRemoved, err)
	}
	return nil
}

// errRemoved ends the start of a node that the cluster has removed.
var errRemoved = errors.New("this node was removed from the cluster: give it a new join token to join anew")
