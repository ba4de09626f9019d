package membership

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"cloakroom/cluster/cert"
	"cloakroom/cluster/wire"
	"cloakroom/internal/dates"
	"cloakroom/node/folder"
)

// Install saves a new certificate to the folder and then gives it to the cluster port, even if saving fails.
// Open connections stay open.
func (m *Certificates) Install(leaf, root []byte) error {
	own, err := newChain(m.key, leaf, root)
	if err != nil {
		return err
	}
	m.installMu.Lock()
	defer m.installMu.Unlock()
	m.own.Store(own)
	unsaved := m.saveCertificate(leaf, root)
	m.unsaved.Store(unsaved != nil)
	if m.node.Cluster == nil {
		return unsaved
	}
	return errors.Join(unsaved, m.node.Cluster.Trust(own.withKey(m.key), own.roots()))
}

func (m *Certificates) saveCertificate(leaf, root []byte) error {
	if m.node.Folder == nil {
		return nil
	}
	if err := m.node.Folder.SaveCertificate(chainText(leaf, root)); err != nil {
		return err
	}
	return m.node.Folder.Update(func(node *folder.Node) { node.CA = slices.Clone(root) })
}

// ownRequest returns the request for a certificate that this node signs for itself.
func (m *Certificates) ownRequest() cert.Request {
	return cert.Request{Node: m.node.Name, Hosts: m.hosts()}
}

// hosts returns the names under which clients may reach this node's listeners.
func (m *Certificates) hosts() []string {
	if m.node.Network == nil {
		return nil
	}
	addresses := []string{m.node.Network.Advertise, m.node.Network.API, m.node.Network.Listen}
	// A forwarded operator port has these names, whichever certificate the API uses.
	addresses = append(addresses, "localhost:0", "127.0.0.1:0", "[::1]:0")
	if m.cfg.OwnTLS {
		for _, name := range m.cfg.APINames {
			addresses = append(addresses, net.JoinHostPort(name, "0"))
		}
	}
	return hostsOf(addresses...)
}

// Refresh makes sure that the node has a current certificate for its present host names, and signs a new
// one if not. After a repeated founding the old certificate is from discarded keys, and after a long
// downtime it may have expired. The node must have its keys.
func (m *Certificates) Refresh(ctx context.Context) error {
	if own := m.own.Load(); own != nil && own.hasHosts(m.hosts()) && m.MatchesCA(m.keys.Keyring()) && !own.due(m.node.Now(), m.cfg.Lifetime) {
		return m.keys.Use(m.renewAPICertificate)
	}
	return m.Renew(ctx)
}

// Run renews the certificate when it is due, until ctx ends. Call it after [Certificates.Open].
func (m *Certificates) Run(ctx context.Context) {
	lifetime := m.cfg.Lifetime
	pause := time.NewTicker(min(max(lifetime/100, 20*time.Millisecond), time.Second))
	defer pause.Stop()
	var next time.Time // no renewal before then, unless the clock was set and this node can sign
	warned := false
	for news := m.node.Cluster.ViewChanged(); ; {
		select {
		case <-pause.C:
		case <-news: // a node that gets its first peer needs a backdated certificate; see misdated
		case <-ctx.Done():
			return
		}
		news = m.node.Cluster.ViewChanged()
		if m.own.Load() == nil {
			continue // the node restores a backup, and is still sealed
		}
		var err error
		now := m.node.Now()
		if m.keys.Present() && m.misdated(now) || (m.own.Load().due(now, lifetime) || m.unsaved.Load()) && !now.Before(next) {
			if err = m.Renew(ctx); err == nil {
				m.node.Logger.Info("renewed the certificate of this node")
				next = m.node.Now().Add(min(lifetime/10, time.Hour))
			} else {
				next = m.node.Now().Add(min(lifetime/100, time.Minute))
			}
		}
		if err != nil && !warned {
			m.node.Logger.Warn("cannot renew this node's certificate, or save it", "error", err)
		}
		warned = err != nil || m.renewFailed.Load()
	}
}

// misdated reports whether a certificate of this node disagrees with its clock, or could lock the node
// out of the cluster if the clock is set back.
func (m *Certificates) misdated(now time.Time) bool {
	own := m.own.Load()
	signed := own.leaf.NotAfter.Add(-m.cfg.Lifetime)
	backdated := !own.leaf.NotBefore.After(dates.Earliest()) // it is already valid by any plausible clock
	return own.invalid(now) || m.api.Load().invalid(now) || signed.After(now.Add(backdate)) || !backdated && len(m.book.Others()) > 0
}

// Renew gets a new certificate. A node with the keys signs it itself, and any other asks its peers.
func (m *Certificates) Renew(ctx context.Context) (err error) {
	defer func() { m.renewFailed.Store(err != nil) }()
	if m.keys.Present() {
		return m.signOwn()
	}
	var faults []error
	for _, addr := range m.book.Others() {
		err := m.RenewAt(ctx, addr)
		if err == nil {
			return nil
		}
		faults = append(faults, err)
	}
	return errors.Join(append(faults, errors.New("no other node renewed it"))...)
}

// signOwn signs and installs both certificates of this node.
func (m *Certificates) signOwn() error {
	leaf, root, err := m.sign(m.ownRequest(), spkiOf(&m.key.PublicKey))
	if err != nil {
		return err
	}
	return errors.Join(m.Install(leaf, root), m.keys.Use(m.renewAPICertificate))
}

// renewTimeout bounds one request for a certificate.
const renewTimeout = 5 * time.Second

// RenewAt gets a new certificate from the node at addr.
func (m *Certificates) RenewAt(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	body, who, err := m.node.Cluster.AskAt(ctx, addr, wire.Renew, (&wire.RenewRequest{PublicKey: spkiOf(&m.key.PublicKey)}).Append(nil))
	if err != nil {
		return err
	}
	var reply wire.RenewReply
	if err := reply.Decode(body); err != nil {
		return fmt.Errorf("renew at %s: %w", who.Node, err)
	}
	if reply.Verdict != wire.Granted {
		return &Refusal{Verdict: reply.Verdict, By: who.Node, Text: reply.Text}
	}
	if root, err := x509.ParseCertificate(reply.Root); err != nil {
		return fmt.Errorf("renew at %s: read root certificate: %w", who.Node, err)
	} else if cert.KeyDigest(root) != m.Pin() {
		return fmt.Errorf("renew at %s: the root has another key than the cluster's CA", who.Node)
	}
	return m.Install(slices.Clone(reply.Certificate), slices.Clone(reply.Root))
}
