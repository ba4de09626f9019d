package entry

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"time"

	"cloakroom"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
)

// CreateJoinTokens creates count join tokens on behalf of the principal caller. Each lets one node join,
// once, within ttl. The directory stores only a hash of each token's secret.
func (d *Door) CreateJoinTokens(ctx context.Context, caller string, ttl time.Duration, count int) ([]string, error) {
	if err := d.cfg.Stage.Get().Err(); err != nil {
		return nil, err
	}
	token := Token{Cluster: d.id, Addresses: d.joinAddresses()}
	defer token.Wipe()
	d.creds.mu.Lock()
	if d.creds.root != nil {
		token.Pin = cert.KeyDigest(d.creds.root)
	}
	d.creds.mu.Unlock()
	if len(token.Addresses) == 0 || token.Pin == [32]byte{} {
		return nil, fmt.Errorf("this node has no cluster port that others could join at: %w", cloakroom.ErrConflict)
	}
	now := d.cluster.Now()
	token.Expires = now.Add(ttl).Truncate(time.Second)
	texts := make([]string, 0, count)
	for range count {
		text, err := d.createJoinToken(ctx, &token, caller, now)
		if err != nil {
			return nil, fmt.Errorf("create join token: %w", err)
		}
		texts = append(texts, text)
	}
	return texts, nil
}

func (d *Door) createJoinToken(ctx context.Context, token *Token, caller string, now time.Time) (string, error) {
	if _, err := io.ReadFull(rand.Reader, token.Ticket[:]); err != nil {
		return "", fmt.Errorf("draw ticket: %w", err)
	}
	var ok bool
	if token.Secret, ok = d.joinSecret(&token.Ticket); !ok {
		return "", cloakroom.ErrSealed
	}
	text, err := token.Append(nil)
	if err != nil {
		return "", err
	}
	defer clear(text)
	return string(text), d.cluster.Order(ctx, &directory.Command{PutJoinToken: &directory.PutJoinToken{
		Token: directory.JoinToken{Hash: sha256.Sum256(token.Secret[:]), Expires: token.Expires.UnixMilli(), By: caller}, At: now.UnixMilli()}})
}

// joinAddresses returns the cluster addresses to put into a join token: this node's, then other nodes'.
func (d *Door) joinAddresses() []string {
	var points []string
	if addr := d.cluster.Addr(); addr != "" {
		points = append(points, addr)
	}
	for _, addr := range d.addresses(d.cluster.Directory().Nodes) {
		if len(points) < MaxAddresses {
			points = append(points, addr)
		}
	}
	return points
}

// joinSecret derives the secret of the join token with that ticket. The directory knows the token by
// the secret's hash. ok is false if this node has no keys.
func (d *Door) joinSecret(ticket *[SecretBytes]byte) (secret [SecretBytes]byte, ok bool) {
	d.keysMu.RLock()
	defer d.keysMu.RUnlock()
	if d.keyState.Load() == nil {
		return secret, false
	}
	digest := Digest(ticket)
	d.keys.CredentialMAC(&secret, &digest)
	return secret, true
}

// Admit lets a node have the keys. The principal caller has compared fingerprint with the one that the
// node itself shows. Admit does nothing if the node's registered incarnation answers: that node has the
// keys, and a repeated admission must not carry over to its next start.
func (d *Door) Admit(ctx context.Context, caller, name, fingerprint string) error {
	if err := d.cfg.Stage.Get().Err(); err != nil {
		return err
	}
	key, err := cert.ParseFingerprint(fingerprint)
	if err != nil {
		return cloakroom.Because(cloakroom.ErrMalformed, err.Error())
	}
	if info, there := d.cluster.Directory().Node(name); there && info.Key == directory.Digest(key) && info.Active() && d.Answers(ctx, &info) {
		return nil
	}
	err = d.cluster.Order(ctx, &directory.Command{AdmitNode: &directory.AdmitNode{Name: name, Key: key, At: d.cluster.Now().UnixMilli()}})
	if err != nil {
		return fmt.Errorf("admit node: %w", err)
	}
	d.cfg.Logger.Info("a node was admitted and may have the keys", "node", name, "by", caller)
	return nil
}

// Waits reports whether a node waits for a custodian's admission. Either it has just joined, or it
// restarted after the hand-over window and is asking this node for the keys.
func (d *Door) Waits(info *directory.NodeInfo) bool {
	return info.State == directory.Pending ||
		info.State != directory.Removed && !admitted(info, d.cluster.Now()) && d.refusals.waits(info.Name, info.Incarnation, d.cfg.Uptime())
}

// answerTimeout is how long a node has to answer a dial.
const answerTimeout = 2 * time.Second

// Answers reports whether a node's registered incarnation answers now.
func (d *Door) Answers(ctx context.Context, info *directory.NodeInfo) bool {
	life, there := d.listener(ctx, info)
	return there && life == info.Incarnation
}

// listener returns the incarnation of the node if it answers at its registered address, sealed or not.
func (d *Door) listener(ctx context.Context, info *directory.NodeInfo) (life string, there bool) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	who, err := d.cluster.Reach(ctx, info.Address)
	return who.Incarnation, err == nil && who.Node == info.Name
}
