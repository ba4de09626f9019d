package entry

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// serveJoin answers a caller without a certificate, which may ask to join or ask for the time.
// request is untrusted.
func (d *Door) serveJoin(ctx context.Context, from cluster.AnonymousCaller, request []byte) []byte {
	if answer := d.serveClock(request); answer != nil {
		return answer
	}
	var req wire.EnterRequest
	defer func() { clear(req.Ticket[:]) }()
	reply := wire.EnterReply{Verdict: wire.Unreadable, Text: "this version cannot read the request: are both of one release?"}
	if err := req.Decode(request); err == nil {
		reply = d.decideJoin(ctx, &req, func(secret *[SecretBytes]byte) bool { return Signed(secret, from.Bound, request) })
	}
	d.entries.count(reply.Verdict)
	if reply.Verdict == wire.NotNow {
		return reply.Append(nil)
	}
	by, key := "", "" // the caller's name and key are untrusted unless the join was granted
	if csr, err := readCSR(req.Certificate); reply.Verdict == wire.Granted && err == nil {
		by, key = req.Node, cert.Fingerprint(cert.KeyDigest(csr))
	}
	logged, err := d.auditVerdict(ctx, by, "node-enter", key, reply.Verdict)
	if err != nil {
		reply = wire.EnterReply{Verdict: wire.NotNow, Text: "the audit log cannot be written"}
	}
	if logged {
		d.logJoin(&req, &reply, from.Addr)
	}
	return reply.Append(nil)
}

// logJoin logs the answer to a request to join.
func (d *Door) logJoin(req *wire.EnterRequest, reply *wire.EnterReply, from string) {
	switch reply.Verdict {
	case wire.Granted:
		d.cfg.Logger.Info("a node has joined", "node", req.Node, "from", from, "pending", reply.Pending)
	case wire.UsedToken:
		d.cfg.Logger.Warn("a join token was used a second time: it may have been stolen", "from", from)
	case wire.NotNow:
	default:
		d.cfg.Logger.Warn("a node was not let in", "from", from, "verdict", reply.Verdict.String())
	}
}

// decideJoin decides a request to join. signed reports whether the request was signed with a given secret.
// Only the holder of a join token's secret learns the token's state.
func (d *Door) decideJoin(ctx context.Context, req *wire.EnterRequest, signed func(secret *[SecretBytes]byte) bool) (reply wire.EnterReply) {
	refuse := func(v wire.Verdict, text string) wire.EnterReply { return wire.EnterReply{Verdict: v, Text: text} }
	secret, ok := d.joinSecret(&req.Ticket)
	defer clear(secret[:])
	if !ok || d.cluster.Directory().Epoch == 0 {
		return refuse(wire.NotNow, sealedText)
	}
	hash := directory.Digest(sha256.Sum256(secret[:]))
	if !signed(&secret) || !d.knowsToken(ctx, hash) {
		return refuse(wire.BadToken, "the join token is not known: it is of another cluster, or ended long ago. Make a new one with 'cloakroom join-token create'")
	}
	verdict, text, info := d.register(ctx, hash, req)
	if verdict == wire.Granted {
		reply, verdict, text = d.certifyNew(info, req)
	}
	if verdict != wire.Granted {
		return refuse(verdict, text)
	}
	return reply
}

// tokenWait is how long an unknown join token may take to reach this node's view of the directory.
const tokenWait = 300 * time.Millisecond

// knowsToken reports whether the directory has that join token, used or not. This check keeps a caller
// without a token from causing a commit.
func (d *Door) knowsToken(ctx context.Context, hash directory.Digest) bool {
	known := func() bool {
		_, known := d.cluster.Directory().JoinToken(hash)
		return known
	}
	if known() {
		return true
	}
	_ = wait.For(ctx, tokenWait) // look once more either way
	return known()
}

// register consumes the join token and registers the node, atomically.
func (d *Door) register(ctx context.Context, hash directory.Digest, req *wire.EnterRequest) (wire.Verdict, string, directory.NodeInfo) {
	var none directory.NodeInfo
	if text := d.disagrees(req); text != "" {
		return wire.Differs, text, none
	}
	csr, err := readCSR(req.Certificate)
	if err != nil || cert.CheckNode(req.Node) != nil {
		return wire.Unreadable, "the request for a certificate is malformed, or its signature is wrong", none
	}
	info := directory.NodeInfo{Name: req.Node, Address: req.Address, Zone: req.Zone, API: req.API, Key: directory.Digest(cert.KeyDigest(csr))}
	view := d.cluster.Directory()
	if was, known := view.NodeWithKey(info.Key); known && was.State == directory.Removed && leftOut(view, &was) {
		return wire.Taken, leftOutText, none // an earlier release would spend the token, and then end
	}
	holder, taken := d.holderOf(hash, &info)
	if taken {
		if verdict, text := d.mayReplace(ctx, &holder, &info); verdict != wire.Granted {
			return verdict, text, none
		}
	}
	use := &directory.Command{UseJoinToken: &directory.UseJoinToken{Hash: hash, At: d.cluster.Now().UnixMilli(), Node: info}}
	result, err := d.cluster.ProposeDirectory(ctx, use)
	if err == nil && taken && result.Code == directory.Conflict { // the leader confirms that the token is good
		if err = d.replace(ctx, &holder, &info); err == nil {
			result, err = d.cluster.ProposeDirectory(ctx, use)
		}
	}
	if err != nil {
		return wire.NotNow, "the directory cannot be changed now", none
	}
	switch result.Code {
	case directory.Done, directory.Already:
		view = d.cluster.Directory()
		if registered, there := view.Node(req.Node); there && registered.Key == info.Key && registered.State != directory.Removed {
			return wire.Granted, "", registered
		}
		if !view.Settings.SinglePerson { // this node's view is behind
			info.State = directory.Pending
		}
		return wire.Granted, "", info
	case directory.Used:
		return wire.UsedToken, result.Detail + ", and each lets in one node", none
	case directory.Expired:
		return wire.OldToken, result.Detail + ". Make a new one with 'cloakroom join-token create'", none
	case directory.Conflict, directory.Exhausted:
		if there, known := d.cluster.Directory().Node(req.Node); known && there.Joined() && there.Key != info.Key {
			return wire.NotNow, "another node has just taken the name", none
		}
		return wire.Taken, result.Detail, none
	case directory.NotFound:
		return wire.BadToken, result.Detail, none
	default:
		return wire.Unreadable, result.Detail, none
	}
}

// disagrees describes how the settings in a join request differ from the cluster's, or returns "".
func (d *Door) disagrees(req *wire.EnterRequest) string {
	view := d.cluster.Directory()
	here := Settings{Shards: int(req.Shards), Replication: int(req.Replication), RecoveryMode: req.RecoveryMode}
	if err := here.Against(len(view.Shards), &view.Settings); err != nil {
		return err.Error()
	}
	return ""
}

// readCSR parses a certificate request and verifies that its sender has the private key. It returns
// only the public key, in an otherwise empty certificate.
func readCSR(der []byte) (*x509.Certificate, error) {
	csr, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, err
	}
	if err := csr.CheckSignature(); err != nil {
		return nil, err
	}
	return &x509.Certificate{RawSubjectPublicKeyInfo: csr.RawSubjectPublicKeyInfo, PublicKey: csr.PublicKey}, nil
}

// certifyNew signs a certificate for a newly registered node, and returns the reply to its join request.
func (d *Door) certifyNew(info directory.NodeInfo, req *wire.EnterRequest) (wire.EnterReply, wire.Verdict, string) {
	csr, err := readCSR(req.Certificate)
	if err != nil {
		return wire.EnterReply{}, wire.Unreadable, "the request for a certificate is malformed"
	}
	leaf, root, err := d.issueFor(&info, csr.RawSubjectPublicKeyInfo)
	if err != nil {
		d.cfg.Logger.Error("cannot sign a certificate", "node", info.Name, "error", err)
		return wire.EnterReply{}, wire.NotNow, "the certificate could not be signed"
	}
	peers := d.joinAddresses()
	return wire.EnterReply{Verdict: wire.Granted, Cluster: d.id, Pending: info.State == directory.Pending,
		Certificate: leaf, Root: root, Peers: peers}, wire.Granted, ""
}
