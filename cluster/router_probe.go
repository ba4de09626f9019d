package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

// Trust replaces the certificate of this node and the roots it trusts, for
// connections that begin from now on.
func (rt *router) Trust(certificate tls.Certificate, roots *x509.CertPool) error {
	return rt.net.Trust(certificate, roots)
}

// Addr returns the address at which other nodes dial this one, or "" if it has no network.
func (rt *router) Addr() string {
	if rt.alone() {
		return ""
	}
	return rt.net.Addr()
}

// AskAt calls the node at an address, and returns its reply and its identity. This node need not be
// a member. If TLS fails, AskAt retries with the handshake for expired certificates, which only some
// methods allow.
func (rt *router) AskAt(ctx context.Context, addr string, method wire.Method, request []byte) ([]byte, Peer, error) {
	rt.net.calls.count(method)
	reply, who, err := rt.net.CallAt(ctx, addr, uint8(method), request)
	if errors.Is(err, peer.ErrTLS) {
		var again error
		if reply, who, again = rt.net.CallLate(ctx, addr, uint8(method), request); again != nil {
			return nil, who, errors.Join(err, again)
		}
		return reply, who, nil
	}
	return reply, who, err
}

// AskKeyHolder calls the node at an address. Both nodes prove that they have the keys, and
// neither incarnation needs to be registered.
func (rt *router) AskKeyHolder(ctx context.Context, addr string, method wire.Method, request []byte) ([]byte, Peer, error) {
	rt.net.calls.count(method)
	return rt.net.CallNew(ctx, addr, uint8(method), request)
}

// Known returns this node's view or, if that is newer, the directory as replayed from the log on
// disk. The result may include uncommitted changes.
func (rt *router) Known() *directory.View { return rt.latestView() }

// HeardByAny reports whether this node, or according to gossip another one, has recently heard node.
func (rt *router) HeardByAny(node string) bool {
	info, _ := rt.Directory().Node(node)
	return rt.net.tracker.isAlive(&info) || rt.net.aliveByGossip(&info)
}

// Reach dials an address and returns the identity of the node that answers.
func (rt *router) Reach(ctx context.Context, addr string) (Peer, error) {
	body, who, err := rt.AskAt(ctx, addr, wire.Ping, (&wire.PingRequest{}).Append(nil))
	if err != nil {
		return who, err
	}
	var reply wire.PingReply
	if err := reply.Decode(body); err != nil {
		return who, err
	}
	if reply.Node != who.Node || reply.Incarnation != who.Incarnation {
		return who, fmt.Errorf("%s does not know who it is: %w", addr, cloakroom.ErrMalformed)
	}
	return who, nil
}

// answers reports whether the registered incarnation of a node answers one of pingAttempts pings.
// If nothing listens at its address, answers returns immediately.
func (rt *router) answers(ctx context.Context, info *directory.NodeInfo) bool {
	if info.Address == "" {
		return false
	}
	for range pingAttempts {
		if alive, certain := rt.answersOnce(ctx, info); certain {
			return alive
		}
	}
	return false
}

// answersOnce sends one ping. The result is certain if the node answers, as the registered
// incarnation or as another. A reply without proof of the keys does not count: a registered
// incarnation has them, and a process that took over the address must not block the node's name.
func (rt *router) answersOnce(ctx context.Context, info *directory.NodeInfo) (alive, certain bool) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	body, _, err := rt.net.CallNew(ctx, info.Address, uint8(wire.Ping), (&wire.PingRequest{}).Append(nil))
	var reply wire.PingReply
	if err != nil || reply.Decode(body) != nil || reply.Node != info.Name {
		return false, false
	}
	return reply.Incarnation == info.Incarnation, true
}

// maxLag is how many entries a replica may be behind when it gets its vote.
const maxLag = 64

// errNoAnswer means that a replica does not answer.
var errNoAnswer = errors.New("the replica does not answer")

// progress asks a node for the log position of its replica id. The only error is errNoAnswer.
func (rt *router) progress(ctx context.Context, g *group, node, id string) (replica.Progress, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var reply wire.ProgressReply
	req := wire.ProgressRequest{Group: uint32(g.id), Replica: id}
	if err := rt.net.invoke(ctx, node, wire.Progress, req.Append(nil), &reply); err != nil || reply.Code != wire.OK {
		return replica.Progress{}, errNoAnswer
	}
	return replica.Progress{Term: reply.Term, Last: reply.Last, Commit: reply.Commit, Applied: reply.Applied}, nil
}

// progressOf returns the log position of a local or remote replica.
func (rt *router) progressOf(ctx context.Context, g directory.GroupID, r *directory.ReplicaInfo) (replica.Progress, error) {
	if r.Node != rt.cfg.Node {
		return rt.progress(ctx, rt.group(g), r.Node, r.ID)
	}
	if m := rt.group(g).member.Load(); m != nil && m.self.ID == r.ID && rt.group(g).reliable(m) {
		return m.replica.Progress(), nil
	}
	return replica.Progress{}, errNoAnswer
}

// serveProgress returns the log position of a local replica to another node.
func (rt *router) serveProgress(body []byte) ([]byte, error) {
	var req wire.ProgressRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := rt.localProgress(&req)
	return reply.Append(nil), nil
}

// localProgress returns the log position of the local replica that req names.
func (rt *router) localProgress(req *wire.ProgressRequest) wire.ProgressReply {
	reply := wire.ProgressReply{Code: wire.Unavailable}
	if g := rt.group(directory.GroupID(req.Group)); g != nil {
		if m := g.member.Load(); m != nil && m.self.ID == req.Replica && g.reliable(m) {
			p := m.replica.Progress()
			reply = wire.ProgressReply{Code: wire.OK, Term: p.Term, Last: p.Last, Commit: p.Commit, Applied: p.Applied, Voter: m.isVoter()}
			if rt.leaving.Load() {
				reply.Code = wire.Unavailable // a stopping node must get no leadership and no vote
			}
		}
	}
	return reply
}
