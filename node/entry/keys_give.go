package entry

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// giveTimeout bounds the checks that a giver makes on a taker.
const giveTimeout = 8 * time.Second

// serveKeys answers a starting node's request for the keys. It decides, writes the audit entry, and
// only then encrypts the keys for that node.
func (d *Door) serveKeys(ctx context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	var req wire.KeysRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	if d.keyState.Load() != nil {
		d.noteClaim(from.Node, req.Address)
	}
	ctx, cancel := context.WithTimeout(ctx, giveTimeout)
	defer cancel()
	reply := wire.KeysReply{}
	reply.Verdict, reply.Text = d.mayHaveKeys(ctx, from, &req)
	if reply.Verdict == wire.Copied {
		d.cluster.NoteOldFolder(from)
		if old := d.cluster.OldFolders(); old != nil && !old.Majority {
			reply.Text = "the node's folder is an old copy, and most nodes cannot serve. Ask " + d.cfg.Name + " what to do: cloakroom health"
		}
	}
	if v := reply.Verdict; v.Final() && v != wire.Alive && d.cluster.Stale(d.cluster.LeasedView(), 0) {
		// This node's view of the directory is stale, so its refusal must not be final.
		reply.Verdict, reply.Text = wire.NotNow, "as far as this node has heard, "+reply.Text
	}
	d.handovers.count(reply.Verdict)
	if err := d.recordHandover(ctx, from, &reply); err != nil {
		reply.Verdict, reply.Text = wire.NotNow, "the audit log cannot be written"
	}
	if reply.Verdict == wire.Granted {
		if err := d.sealKeys(from, req.Key, &reply); err != nil {
			d.cfg.Logger.Error("cannot hand the keys over", "node", from.Node, "error", err)
			reply = wire.KeysReply{Verdict: wire.NotNow, Text: "the keys could not be sealed"}
		}
	}
	return reply.Append(nil), nil
}

// recordHandover writes a hand-over, or its refusal, to the audit log and the log. A waiting node
// asks every second, so a repeated refusal is not written again.
func (d *Door) recordHandover(ctx context.Context, from cluster.Peer, reply *wire.KeysReply) error {
	switch reply.Verdict {
	case wire.NotNow:
		return nil
	case wire.Granted:
		d.cfg.Logger.Info("the keys are handed over to a node that starts", "node", from.Node, "life", from.Incarnation, "fingerprint", cert.Fingerprint(from.Key))
	default:
		if !d.refusals.record(from.Node, from.Incarnation, reply.Verdict, d.cfg.Uptime()) {
			return nil
		}
		d.cfg.Logger.Warn("the keys were not handed over", "node", from.Node, "verdict", reply.Verdict.String(), "reason", reply.Text)
	}
	return d.auditAnswer(ctx, from, "keys-give", reply.Verdict)
}

// mayHaveKeys decides a request for the keys. The asker must be the registered node, at its registered
// address. In addition, either a person has admitted it or its previous incarnation ended recently.
func (d *Door) mayHaveKeys(ctx context.Context, from cluster.Peer, req *wire.KeysRequest) (wire.Verdict, string) {
	if !d.mayGive() {
		return wire.NotNow, sealedText
	}
	info, there := d.registered(from.Node)
	switch {
	case from.Node == d.cfg.Name:
		return wire.Alive, "this node is it, and runs"
	case !there && d.cluster.Directory().Epoch == 0 && d.savedMembers.Load() == nil:
		return wire.NotNow, "this node does not see the directory yet"
	case !there || info.State == directory.Removed:
		return wire.UnknownNode, nonMemberText(d.cluster.Known(), &info)
	case info.Key != directory.Digest(from.Key) || from.Key == [32]byte{}:
		return wire.Differs, "another TLS key is registered for the node: another folder has taken its place, so stop this one"
	case info.Incarnation == from.Incarnation:
		return wire.Alive, "this life of the node is registered, so it has the keys"
	case req.Boot <= info.Boot && info.Boot > 0:
		return wire.Copied, fmt.Sprintf("the node's folder says that this is start %d, and start %d was registered: it is a copy, or was put back from a backup. If the right one is lost, remove the node and start it with a new join token", req.Boot, info.Boot)
	case req.SealEpoch != d.sealEpoch():
		return wire.NotNow, "the cluster was sealed since: unseal one of its nodes with shares"
	case info.State == directory.Pending:
		return wire.Unadmitted, admitText(&info)
	case from.Waiting:
		return wire.NotNow, "it was admitted, and has to renew its certificate first: with the present one nobody can call it back"
	case req.Address != info.Address:
		return d.mayMove(ctx, from, info, req.Address)
	}
	if verdict, text := d.dialBack(ctx, from, &info); verdict != wire.Granted {
		return verdict, text
	}
	if d.admittedOrRecent(&info) {
		return wire.Granted, ""
	}
	return wire.Unadmitted, admitText(&info)
}

// admitText returns the instruction for admitting a node.
func admitText(info *directory.NodeInfo) string {
	return fmt.Sprintf("a custodian has to admit it: cloakroom nodes admit %s %s (compare the fingerprint with the one that the node itself logs)",
		info.Name, cert.Fingerprint(info.Key))
}

// dialBack checks that the asker is the node that listens at info.Address. It also detects a previous
// incarnation that still runs, whether at that address or on a connection that was opened earlier.
func (d *Door) dialBack(ctx context.Context, from cluster.Peer, info *directory.NodeInfo) (wire.Verdict, string) {
	who, err := d.cluster.Reach(ctx, info.Address)
	switch {
	case err != nil:
		return wire.NotNow, fmt.Sprintf("it was not reached at its registered address %s: %v", info.Address, cause(err))
	case who.Node == from.Node && who.Incarnation == info.Incarnation:
		return wire.Alive, fmt.Sprintf("a node called %s runs at %s", info.Name, info.Address)
	case who.Node != from.Node || who.Incarnation != from.Incarnation || who.Key != from.Key:
		return wire.NotNow, fmt.Sprintf("another one answers at its registered address %s", info.Address)
	case d.cluster.Responds(ctx, info.Name):
		return wire.Alive, fmt.Sprintf("%s runs, and somebody else answers at its address %s: has its folder been copied?", info.Name, info.Address)
	}
	return wire.Granted, ""
}

// cause says in a few words why a dial failed.
func cause(err error) string {
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return "the name does not resolve"
	}
	if errors.Is(err, cluster.ErrRefused) {
		return "the handshake there fails"
	}
	return "nothing answers there"
}

// sealedText is the answer of a node that has no keys to give. Askers compare the text, so it is the
// same in every release.
const sealedText = "this node is sealed or starting"

// admissionLife is how long a node has to fetch the keys after its admission.
const admissionLife = time.Hour

// admitted reports whether the node's admission is still valid. An admission dated far in the future
// comes from a wrong clock and is invalid, or it would last until that date.
func admitted(info *directory.NodeInfo, now time.Time) bool {
	return info.Admitted != 0 && now.Sub(time.UnixMilli(info.Admitted)).Abs() < admissionLife
}

// admittedOrRecent reports whether the node may have the keys without a further admission. That is so if
// it has a valid admission, or if this node heard its previous incarnation within the hand-over window.
// After a stop of the whole cluster no node has heard another. An unseal of this node then counts as an
// admission, for the length of the window.
func (d *Door) admittedOrRecent(info *directory.NodeInfo) bool {
	if admitted(info, d.cluster.Now()) {
		return true
	}
	window := d.handoverWindow()
	if silent, heard := d.cluster.SilentFor(info.Name, info.Incarnation); heard && info.Incarnation != "" {
		return silent < window
	}
	return d.unsealedWithin(window)
}

// handoverWindow returns how long after its previous incarnation ended a node gets the keys without
// an admission.
func (d *Door) handoverWindow() time.Duration {
	view := d.cluster.Directory()
	seconds := view.Settings.HandoverSec
	if m := d.savedMembers.Load(); m != nil && m.verified && m.Epoch > view.Epoch {
		seconds = m.Window
	}
	if seconds == 0 {
		seconds = directory.DefaultHandover
	}
	return time.Duration(seconds) * time.Second
}

// sealKeys encrypts the keys for one taker and one connection. The keys cannot be wiped meanwhile.
func (d *Door) sealKeys(to cluster.Peer, public []byte, reply *wire.KeysReply) error {
	d.keysMu.RLock()
	defer d.keysMu.RUnlock()
	if !d.mayGive() {
		return errNoKeys
	}
	blob, err := d.keys.Encode()
	if err != nil {
		return err
	}
	defer blob.Destroy()
	reply.Version, reply.Hash, reply.SealEpoch = d.keys.Version(), d.keys.Hash(), d.sealEpoch()
	reply.Encapsulated, reply.Sealed, err = Seal(d.cfg.Memory, public, d.parties(d.cfg.Name, to.Node, to.Incarnation, to), blob)
	return err
}

func (d *Door) parties(giver, taker, life string, over cluster.Peer) Parties {
	return Parties{Cluster: d.id, Giver: giver, Taker: taker, Life: life, Bound: over.Bound}
}
