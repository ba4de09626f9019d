package membership

import (
	"context"
	"crypto/x509"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/self"
	"cloakroom/securemem"
)

// JoinServer lets other nodes join the cluster. It asks them to come back until this node has its keys.
// It is safe for concurrent use.
type JoinServer struct {
	Verdicts VerdictCounter // counts the answers to requests to join

	node    *self.Node
	keys    *keys.Manager
	members *List
	certs   *Certificates
}

// Serve answers a caller without a certificate, which may ask to join or ask for the time.
// request is untrusted.
func (s *JoinServer) Serve(ctx context.Context, from cluster.AnonymousCaller, request []byte) []byte {
	if answer := AnswerClock(s.node, request); answer != nil {
		return answer
	}
	var req wire.EnterRequest
	defer func() { clear(req.Ticket[:]) }()
	reply := refuseJoin(wire.Unreadable, "this version cannot read the request: are both of one release?")
	if err := req.Decode(request); err == nil {
		signed := func(secret *[JoinSecretBytes]byte) bool { return JoinSigned(secret, from.Bound, request) }
		reply = s.decideJoin(ctx, &req, signed)
	}
	s.Verdicts.Add(reply.Verdict)
	if reply.Verdict == wire.NotNow {
		return reply.Append(nil)
	}
	var by, key string // the caller's name and key are untrusted unless the join was granted
	csr, err := readCSR(req.Certificate)
	if err == nil && reply.Verdict == wire.Granted {
		by = req.Node
		key = cert.Fingerprint(cert.KeyDigest(csr))
	}
	logged, err := AuditVerdict(ctx, s.node, by, "node-enter", key, reply.Verdict)
	if err != nil {
		reply = refuseJoin(wire.NotNow, "the audit log cannot be written")
	}
	if logged {
		s.logJoin(&req, &reply, from.Addr)
	}
	return reply.Append(nil)
}

// refuseJoin returns a reply that refuses a request to join.
func refuseJoin(verdict wire.Verdict, text string) wire.EnterReply {
	return wire.EnterReply{Verdict: verdict, Text: text}
}

// logJoin logs the answer to a request to join, unless it only asks the caller to try again.
func (s *JoinServer) logJoin(req *wire.EnterRequest, reply *wire.EnterReply, from string) {
	if reply.Verdict == wire.NotNow {
		return
	}
	switch reply.Verdict {
	case wire.Granted:
		s.node.Logger.Info("a node has joined", "node", req.Node, "from", from, "pending", reply.Pending)
	case wire.UsedToken:
		s.node.Logger.Warn("a join token was used a second time: it may have been stolen", "from", from)
	default:
		s.node.Logger.Warn("a node was not let in", "from", from, "verdict", reply.Verdict.String(), "reason", reply.Text)
	}
}

// decideJoin decides a request to join. signed reports whether the request was signed with a given secret.
// Only the holder of a join token's secret learns the token's state.
func (s *JoinServer) decideJoin(
	ctx context.Context, req *wire.EnterRequest, signed func(secret *[JoinSecretBytes]byte) bool,
) wire.EnterReply {
	secret, ok := s.joinSecret(&req.Ticket)
	defer clear(secret[:])
	if !ok || s.node.Cluster.Directory().Epoch == 0 {
		return refuseJoin(wire.NotNow, SealedText)
	}
	if !signed(&secret) {
		return refuseJoin(wire.BadToken, unknownTokenText)
	}
	upToDate := s.node.Cluster.CatchUp()
	hash := directory.Digest(securemem.SHA256(secret[:]))
	token, known := s.node.Cluster.Directory().JoinToken(hash)
	if !known { // so a void token causes no commit
		return refuseByView(upToDate, wire.BadToken, unknownTokenText)
	}
	if token.UsedBy == "" && !s.node.Cluster.Directory().Operator(token.By, s.node.Cluster.Now().Unix()) {
		return refuseByView(upToDate, wire.OldToken, "the join token has ended, because "+token.By+
			", who made it, is no longer an operator. Make a new one with 'cloakroom join-token create'")
	}
	if err := s.checkSettings(req); err != nil {
		return refuseByView(upToDate, wire.Differs, err.Error())
	}
	csr, err := readCSR(req.Certificate)
	if err != nil || cert.CheckNode(req.Node) != nil {
		return refuseJoin(wire.Unreadable, "the request for a certificate is malformed, or its signature is wrong")
	}
	if verdict, text := s.checkLevel(statedLevel(csr), upToDate); verdict != wire.Granted {
		return refuseJoin(verdict, text)
	}
	newcomer := directory.NodeInfo{
		Name:    req.Node,
		Address: req.Address,
		Zone:    req.Zone,
		API:     req.API,
		Key:     directory.Digest(cert.KeyDigest(csr)),
	}
	if verdict, text := s.register(ctx, hash, &newcomer); verdict != wire.Granted {
		return refuseJoin(verdict, text)
	}
	return s.certifyNew(s.asRegistered(newcomer), csr)
}

// refuseByView returns a refusal that rests on this node's view, which is final only if the view is up to date.
func refuseByView(upToDate bool, verdict wire.Verdict, text string) wire.EnterReply {
	if !upToDate {
		return refuseJoin(wire.NotNow, Unconfirmed+text)
	}
	return refuseJoin(verdict, text)
}

const unknownTokenText = "the join token is not known: it is of another cluster, expired long ago, or has ended with its maker's access. " +
	"Make a new one with 'cloakroom join-token create'"

// register consumes the join token and registers the node, atomically. If a member has the newcomer's name, it is
// removed first, provided that [JoinServer.mayReplace] allows it.
func (s *JoinServer) register(ctx context.Context, hash directory.Digest, newcomer *directory.NodeInfo) (wire.Verdict, string) {
	view := s.node.Cluster.Directory()
	was, known := view.NodeWithKey(newcomer.Key)
	if known && was.State == directory.Removed && LeftOut(view, &was) {
		return wire.Taken, LeftOutText // before the join token is used up
	}
	if s.resumesJoin(hash, newcomer) {
		return wire.Granted, ""
	}
	holder, taken := s.holderOf(hash, newcomer)
	if taken {
		if verdict, text := s.mayReplace(ctx, &holder, newcomer); verdict != wire.Granted {
			return verdict, text
		}
	}
	const unavailable = "the directory cannot be changed now"
	now := s.node.Cluster.Now().UnixMilli()
	use := &directory.Command{UseJoinToken: &directory.UseJoinToken{Hash: hash, At: now, Node: *newcomer}}
	result, err := s.node.Cluster.ProposeDirectory(ctx, use)
	if err != nil {
		return wire.NotNow, unavailable
	}
	if taken && result.Code == directory.Conflict { // the conflict shows that the leader has accepted the join token
		if err := s.replace(ctx, &holder, newcomer); err != nil {
			return wire.NotNow, unavailable
		}
		result, err = s.node.Cluster.ProposeDirectory(ctx, use)
		if err != nil {
			return wire.NotNow, unavailable
		}
	}
	return s.verdictOf(result, newcomer)
}

// resumesJoin reports whether the newcomer is a member that has never started, and has come with another valid join
// token. The answer to its first request was lost, so it only lacks its certificate. The second token stays unused.
func (s *JoinServer) resumesJoin(hash directory.Digest, newcomer *directory.NodeInfo) bool {
	view := s.node.Cluster.Directory()
	member, there := view.Node(newcomer.Name)
	neverStarted := there && member.Joined() && member.Incarnation == ""
	return neverStarted && member.Key == newcomer.Key && s.tokenValid(view, hash)
}

// tokenValid reports whether the join token with that hash can let a node join now.
func (s *JoinServer) tokenValid(view *directory.View, hash directory.Digest) bool {
	token, _ := view.JoinToken(hash)
	return token.Usable(view, s.node.Cluster.Now().UnixMilli())
}

// verdictOf translates the result of a [directory.UseJoinToken] to the verdict and text for the newcomer.
func (s *JoinServer) verdictOf(result directory.Result, newcomer *directory.NodeInfo) (wire.Verdict, string) {
	switch result.Code {
	case directory.Done, directory.Already:
		return wire.Granted, ""
	case directory.Used:
		return wire.UsedToken, result.Detail + ", and each lets in one node"
	case directory.Expired:
		return wire.OldToken, result.Detail + ". Make a new one with 'cloakroom join-token create'"
	case directory.Exhausted:
		return wire.Taken, tooManyNodesText()
	case directory.Conflict:
		holder, known := s.node.Cluster.Directory().Node(newcomer.Name)
		if known && holder.Joined() && holder.Key != newcomer.Key {
			return wire.NotNow, "another node has just taken the name"
		}
		return wire.Taken, result.Detail
	case directory.NotFound:
		return wire.BadToken, result.Detail
	default:
		return wire.Unreadable, result.Detail
	}
}

// asRegistered returns the directory's record of a node that was just registered. If this node's view does not have
// the record yet, it returns newcomer in the state that the directory gives a new node.
func (s *JoinServer) asRegistered(newcomer directory.NodeInfo) directory.NodeInfo {
	view := s.node.Cluster.Directory()
	registered, there := view.Node(newcomer.Name)
	if there && registered.Key == newcomer.Key && registered.State != directory.Removed {
		return registered
	}
	if !view.Settings.SinglePerson {
		newcomer.State = directory.Pending
	}
	return newcomer
}

// checkSettings returns an error if the settings in a join request differ from the cluster's.
func (s *JoinServer) checkSettings(req *wire.EnterRequest) error {
	view := s.node.Cluster.Directory()
	asked := JoinSettings{Shards: int(req.Shards), Replication: int(req.Replication), RecoveryMode: req.RecoveryMode}
	return asked.Against(len(view.Shards), &view.Settings)
}

// readCSR parses a certificate request and verifies that its sender has the private key. It returns
// only the subject and the public key, in an otherwise empty certificate.
func readCSR(der []byte) (*x509.Certificate, error) {
	csr, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, err
	}
	if err := csr.CheckSignature(); err != nil {
		return nil, err
	}
	return &x509.Certificate{
		Subject:                 csr.Subject,
		RawSubjectPublicKeyInfo: csr.RawSubjectPublicKeyInfo,
		PublicKey:               csr.PublicKey,
	}, nil
}

// certifyNew signs a certificate for a newly registered node, and returns the reply to its join request.
func (s *JoinServer) certifyNew(info directory.NodeInfo, csr *x509.Certificate) wire.EnterReply {
	leaf, root, err := s.certs.Issue(&info, csr.RawSubjectPublicKeyInfo)
	if err != nil {
		s.node.Logger.Error("cannot sign a certificate", "node", info.Name, "error", err)
		return refuseJoin(wire.NotNow, "the certificate could not be signed")
	}
	return wire.EnterReply{
		Verdict:     wire.Granted,
		Cluster:     s.node.ClusterID,
		Pending:     info.State == directory.Pending,
		Certificate: leaf,
		Root:        root,
		Peers:       s.joinAddresses(),
	}
}
