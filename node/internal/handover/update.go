package handover

import (
	"context"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/self"
	"cloakroom/securemem/keyring"
)

// ServeNewKeys gives another version of the keyring to a node that has proven that it has the keys. Its
// incarnation need not be registered, because it may need the version to read the directory.
func (g *Giver) ServeNewKeys(ctx context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	var req wire.NewKeysRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	info, there := g.members.Registered(from.Node)
	if !there || !info.Joined() || info.Key != (directory.Digest{}) && info.Key != from.Key {
		return nil, fmt.Errorf("not a member: %w", cloakroom.ErrDenied)
	}
	if !g.keys.MayGive() {
		return nil, cloakroom.ErrStarting
	}
	reply := wire.KeysReply{Verdict: wire.NotNow}
	if ring := g.keys.Keyring(); wants(&req, ring.Version(), ring.Hash()) {
		reply.Verdict = wire.Granted
		if err := membership.AuditPeer(ctx, g.node, from, "keys-give", reply.Verdict); err != nil {
			return nil, err
		}
		if err := g.encryptKeys(from, req.Key, &reply); err != nil {
			return nil, err
		}
	}
	return reply.Append(nil), nil
}

// wants reports whether req asks for that version.
func wants(req *wire.NewKeysRequest, version uint64, hash [32]byte) bool {
	return hash == req.Hash || req.Hash == [32]byte{} && version > req.Version
}

// ErrNoSuchVersion is returned by [Update] if no node gave the version.
var ErrNoSuchVersion = errors.New("no other node has given it that version of the keyring")

// Update asks the nodes at addrs for the version of the keyring that has hash, or for any newer one if hash
// is zero. ring adopts the first that it gets.
func Update(ctx context.Context, node *self.Node, addrs []string, ring *keyring.Keyring, hash [32]byte) error {
	for _, addr := range addrs {
		err := updateFrom(ctx, node, addr, ring, hash)
		if err == nil {
			node.Logger.Info("took a new version of the keyring over", "from", addr, "version", ring.Version())
			return nil
		}
		node.Logger.Debug("no new keys yet", "at", addr, "error", err)
	}
	return ErrNoSuchVersion
}

func updateFrom(ctx context.Context, node *self.Node, addr string, ring *keyring.Keyring, hash [32]byte) error {
	ctx, cancel := context.WithTimeout(ctx, 2*membership.AnswerTimeout)
	defer cancel()
	mine, err := NewRequest()
	if err != nil {
		return err
	}
	req := wire.NewKeysRequest{Version: ring.Version(), Hash: hash, Key: mine.Public()}
	body, who, err := node.Cluster.AskKeyHolder(ctx, addr, wire.NewKeys, req.Append(nil))
	if err != nil {
		return err
	}
	var reply wire.KeysReply
	if err := reply.Decode(body); err != nil {
		return err
	}
	if reply.Verdict != wire.Granted || !wants(&req, reply.Version, reply.Hash) {
		return ErrNoSuchVersion
	}
	parties := Parties{Cluster: node.ClusterID, Giver: who.Node, Taker: node.Name, Life: node.Cluster.Incarnation(), Bound: who.Bound}
	return mine.Open(ctx, node.Memory, parties, reply.Encapsulated, reply.Sealed, ring.Adopt)
}
