package membership

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"time"

	"cloakroom"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// CreateJoinTokens creates count join tokens on behalf of the principal caller. Each lets one node join,
// once, within ttl. The directory stores only a hash of each token's secret.
func (s *JoinServer) CreateJoinTokens(
	ctx context.Context, caller string, ttl time.Duration, count int,
) ([]string, error) {
	if err := s.checkReady(); err != nil {
		return nil, err
	}
	token := JoinToken{Cluster: s.node.ClusterID, Pin: s.certs.Pin(), Addresses: s.joinAddresses()}
	defer token.Wipe()
	if len(token.Addresses) == 0 || token.Pin == [32]byte{} {
		return nil, fmt.Errorf("this node has no cluster port that others could join at: %w", cloakroom.ErrConflict)
	}
	now := s.node.Cluster.Now()
	token.Expires = now.Add(ttl).Truncate(time.Second)
	texts := make([]string, 0, count)
	for range count {
		text, err := s.createJoinToken(ctx, &token, caller, now)
		if err != nil {
			return nil, fmt.Errorf("create join token: %w", err)
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// createJoinToken gives token a new ticket and secret, registers it in the directory, and returns its text.
func (s *JoinServer) createJoinToken(
	ctx context.Context, token *JoinToken, caller string, now time.Time,
) (string, error) {
	if _, err := io.ReadFull(rand.Reader, token.Ticket[:]); err != nil {
		return "", fmt.Errorf("draw ticket: %w", err)
	}
	var ok bool
	token.Secret, ok = s.joinSecret(&token.Ticket)
	if !ok {
		return "", cloakroom.ErrSealed
	}
	text, err := token.Append(nil)
	if err != nil {
		return "", err
	}
	defer clear(text)
	record := directory.JoinToken{
		Hash:    securemem.SHA256(token.Secret[:]),
		Expires: token.Expires.UnixMilli(),
		By:      caller,
	}
	put := &directory.PutJoinToken{Token: record, At: now.UnixMilli()}
	if err := s.node.Cluster.Order(ctx, &directory.Command{PutJoinToken: put}); err != nil {
		return "", err
	}
	return string(text), nil
}

// joinAddresses returns the cluster addresses to put into a join token: this node's, then other nodes'.
func (s *JoinServer) joinAddresses() []string {
	var addrs []string
	if own := s.node.Cluster.Addr(); own != "" {
		addrs = append(addrs, own)
	}
	addrs = append(addrs, s.members.Addresses(s.node.Cluster.Directory().Nodes)...)
	return addrs[:min(len(addrs), MaxAddresses)]
}

// joinSecret derives the secret of a [JoinToken] from its ticket, the random part that a joining node sends. The
// directory knows the token by the secret's hash. ok is false if this node has no keys.
func (s *JoinServer) joinSecret(ticket *[JoinSecretBytes]byte) (secret [JoinSecretBytes]byte, ok bool) {
	err := s.keys.Use(func(ring *keyring.Keyring) error {
		digest := JoinDigest(ticket)
		ring.CredentialMAC(&secret, &digest)
		return nil
	})
	return secret, err == nil
}

// Admit lets a node have the keys. The principal caller has compared fingerprint with the one that the
// node itself shows. Admit does nothing if the node's registered incarnation answers: that node has the
// keys, and a repeated admission must not carry over to its next start.
func (s *JoinServer) Admit(ctx context.Context, caller, name, fingerprint string) error {
	if err := s.checkReady(); err != nil {
		return err
	}
	key, err := cert.ParseFingerprint(fingerprint)
	if err != nil {
		return cloakroom.Because(cloakroom.ErrMalformed, err.Error())
	}
	info, there := s.node.Cluster.Directory().Node(name)
	registered := there && info.Key == directory.Digest(key) && info.Active()
	if registered && s.members.PingAddress(ctx, &info) {
		return nil
	}
	admit := &directory.AdmitNode{Name: name, Key: key, At: s.node.Cluster.Now().UnixMilli()}
	if err := s.node.Cluster.Order(ctx, &directory.Command{AdmitNode: admit}); err != nil {
		return fmt.Errorf("admit node: %w", err)
	}
	s.node.Logger.Info("a node was admitted and may have the keys", "node", name, "by", caller)
	return nil
}

// checkReady returns nil if this node is ready. It also does so if the node is unsealed and its start may need further
// nodes: for a restore, or for the raise of an old cluster's level.
func (s *JoinServer) checkReady() error {
	if err := s.node.Stage.Unsealed(); err != nil {
		return err
	}
	if view := s.node.Cluster.Directory(); view.Restoring() || !view.Features().Supported() {
		return nil
	}
	return s.node.Stage.Get().Err()
}
