package entry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/wire"
	"cloakroom/node/stage"
	"cloakroom/securemem/keyring"
)

// AwaitKeys waits until another node hands the keys over or this node is unsealed. byCustodians reports
// an unseal. The caller owns the keys.
func (d *Door) AwaitKeys(ctx context.Context) (keys *keyring.Keyring, byCustodians bool, err error) {
	d.cfg.Stage.Set(stage.Sealed)
	d.logMoves()
	if own, _, err := d.creds.current(); err == nil && own.Leaf.NotBefore.After(d.cfg.Now()) {
		d.cfg.Logger.Warn("this node's certificate is from the future: check the clock. If it is right, unseal this node with shares", "begins", own.Leaf.NotBefore)
	}
	pause := time.NewTicker(askInterval)
	defer pause.Stop()
	var waiting waitLog
	for {
		keys, err := d.askForKeys(ctx)
		if errors.Is(err, errRemoved) || errors.Is(err, cluster.ErrSuperseded) {
			d.cfg.Stage.Set(stage.Removed)
			return nil, false, err
		}
		if err != nil {
			return nil, false, err
		}
		if keys != nil {
			return keys, false, nil
		}
		if d.unsealItself(ctx) {
			return <-d.unsealedKeys, true, nil
		}
		d.logWaiting(&waiting)
		select {
		case keys := <-d.unsealedKeys:
			return keys, true, nil
		case <-pause.C:
		case <-ctx.Done():
			return nil, false, fmt.Errorf("wait for the keys: %w", ctx.Err())
		}
	}
}

// waitLog tracks which messages about the wait for the keys have been logged.
type waitLog struct {
	alone   int           // rounds in which no node with keys answered
	refused bool          // a node has answered "not now"
	since   time.Duration // the first such answer, by Config.Uptime
	warned  bool
}

// warnAfterRefused is how long "not now" may last before the node warns. Name servers may return an
// old address for 30 s.
const warnAfterRefused = time.Minute

// logWaiting logs why a round of requests brought no keys, once for each kind of reason.
func (d *Door) logWaiting(w *waitLog) {
	switch r := d.refusal.Load(); {
	case d.cfg.Stage.Get() != stage.Sealed:
	case r == nil:
		if w.alone++; w.alone == warnAfterRounds {
			d.cfg.Logger.Warn("this node is sealed and waits for its keys: another node gives them as soon as it has them; if all nodes stood still, give one of them the shares with 'cloakroom unseal'",
				"asked", strings.Join(d.Others(), ", "))
		}
	case !w.refused:
		w.refused, w.since = true, d.cfg.Uptime()
		d.cfg.Logger.Info("this node does not get its keys yet, and asks again", "reason", r.Error())
	case !w.warned && d.cfg.Uptime()-w.since >= warnAfterRefused:
		w.warned = true
		d.cfg.Logger.Warn("this node still does not get its keys", "reason", r.Error())
	}
}

// givers lists where to ask for the keys: first the addresses that callers have claimed,
// then the known ones, then the one that this node has left.
func (d *Door) givers(known []string) []string {
	var all []string
	for _, addr := range slices.Concat(slices.Sorted(maps.Values(d.claimed())), known, []string{d.leftAddress()}) {
		if addr != "" && addr != d.cluster.Addr() && !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

// askForKeys asks each of the other nodes once for the keys. It returns nil, nil if none gives them now,
// and an error if asking again cannot help.
func (d *Door) askForKeys(ctx context.Context) (*keyring.Keyring, error) {
	if len(d.unsealedKeys) > 0 {
		return nil, nil
	}
	var pending, final, other, telling *Refusal
	others := d.Others()
	for _, addr := range d.givers(others) {
		if len(d.unsealedKeys) > 0 {
			return nil, nil // custodians must not wait for dead addresses
		}
		keys, err := d.askKeysAt(ctx, addr)
		if err == nil {
			return keys, nil
		}
		d.cfg.Logger.Debug("no keys yet", "at", addr, "error", err)
		var refusal *Refusal
		switch {
		case !errors.As(err, &refusal):
		case refusal.Verdict == wire.Unadmitted:
			pending = refusal
		case refusal.Verdict.Final() && refusal.Verdict != wire.Differs && slices.Contains(others, addr):
			final = refusal // Differs can be resolved by people, and a claimed address is not trusted
		case refusal.Text == sealedText:
			other = refusal
		default:
			other, telling = refusal, cmp.Or(telling, refusal)
		}
	}
	d.refusal.Store(telling)
	switch {
	case final != nil && final.Verdict == wire.UnknownNode:
		return nil, d.handleRemoval(ctx, final)
	case final != nil:
		return nil, final
	case pending != nil && d.cfg.Stage.Get() != stage.Pending:
		d.cfg.Stage.Set(stage.Pending)
		d.cfg.Logger.Warn("this node waits to be admitted", "fingerprint", d.Fingerprint(), "reason", pending.Text)
	case pending == nil && other != nil && d.creds.waits():
		if err := d.Renew(ctx); err == nil && !d.creds.waits() {
			d.cfg.Stage.Set(stage.Sealed)
			return d.askForKeys(ctx) // admitted: the node can now be dialled back
		}
	}
	return nil, nil
}

// askKeysAt asks one node for the keys. The giver is not trusted: the keys must not be used until
// [Door.CheckKeys] has compared their version and hash with the directory.
func (d *Door) askKeysAt(ctx context.Context, addr string) (*keyring.Keyring, error) {
	ctx, cancel := context.WithTimeout(ctx, giveTimeout+2*time.Second)
	defer cancel()
	mine, err := NewRequest()
	if err != nil {
		return nil, err
	}
	req := wire.KeysRequest{SealEpoch: d.sealEpoch(), Key: mine.Public(), Address: d.cluster.Addr()}
	if d.cfg.Folder != nil {
		req.Boot = d.cfg.Folder.Node().Boot
	}
	body, who, err := d.cluster.AskAt(ctx, addr, wire.Keys, req.Append(nil))
	if err != nil {
		return nil, fmt.Errorf("ask for the keys: %w", err)
	}
	var reply wire.KeysReply
	if err := reply.Decode(body); err != nil {
		return nil, fmt.Errorf("ask %s for the keys: %w", who.Node, err)
	}
	if reply.Verdict != wire.Granted {
		return nil, &Refusal{Verdict: reply.Verdict, By: who.Node, Text: reply.Text}
	}
	var keys *keyring.Keyring
	err = mine.Open(ctx, d.cfg.Memory, d.parties(who.Node, d.cfg.Name, d.cluster.Incarnation(), who), reply.Encapsulated, reply.Sealed, func(blob []byte) (err error) {
		keys, err = keyring.Decode(d.KeyringConfig(), blob)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("keys from %s: %w", who.Node, err)
	}
	if keys.Version() != reply.Version || keys.Hash() != reply.Hash || !d.matchesCA(keys) {
		keys.Close()
		return nil, fmt.Errorf("keys from %s: not the version that it says, or of another cluster's CA", who.Node)
	}
	d.cfg.Logger.Info("took the keys over", "from", who.Node, "version", reply.Version)
	return keys, nil
}

// handleRemoval handles the answer that the cluster has removed this node. With a new join token, the node
// joins again in its old folder.
func (d *Door) handleRemoval(ctx context.Context, why *Refusal) error {
	d.NoteRemoval()
	if why.Text == leftOutText {
		return cluster.ErrSuperseded // keep the join token for a start with an empty folder
	}
	if len(d.cfg.JoinToken) == 0 || d.rejoined {
		return errors.Join(errRemoved, why)
	}
	d.rejoined = true // a join token works only once
	d.cfg.Logger.Warn("this node was removed from the cluster, and joins it anew by its token", "reason", why.Text)
	if err := d.joinByToken(ctx); err != nil {
		return errors.Join(errRemoved, err)
	}
	return nil
}

// errRemoved ends the start of a node that the cluster has removed.
var errRemoved = errors.New("this node was removed from the cluster: give it a new join token to join anew")
