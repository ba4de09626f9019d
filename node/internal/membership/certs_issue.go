package membership

import (
	"context"
	"crypto"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/internal/dates"
	"cloakroom/securemem/keyring"
)

const (
	backdate = 24 * time.Hour // covers a clock that is set to any time zone
	// defaultCertLifetime is the default lifetime of a certificate. It is renewed after two thirds of that.
	defaultCertLifetime = 90 * 24 * time.Hour
	// rootLifetime is the lifetime of the first root. No certificate outlives its root.
	rootLifetime = 10 * 365 * 24 * time.Hour
	// nextRootLifetime is how long a root outlives the one before it. It differs from rootLifetime,
	// so that a root shows whether there is a former one and when that ends.
	nextRootLifetime = 2 * rootLifetime
)

// ServeRenew signs a new certificate for a registered node, for the TLS key of its connection.
func (m *Certificates) ServeRenew(ctx context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	var req wire.RenewRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.RenewReply{}
	reply.Verdict, reply.Text = m.mayRenew(from, req.PublicKey)
	if reply.Verdict == wire.Granted {
		info, _ := m.members.Registered(from.Node)
		var err error
		if reply.Certificate, reply.Root, err = m.Issue(&info, req.PublicKey); err != nil {
			reply.Verdict, reply.Text = wire.NotNow, "it could not be signed"
			m.node.Logger.Error("cannot sign a certificate", "node", from.Node, "error", err)
		}
	}
	if err := AuditPeer(ctx, m.node, from, "node-renew", reply.Verdict); err != nil {
		reply = wire.RenewReply{Verdict: wire.NotNow, Text: "the audit log cannot be written"}
	}
	return reply.Append(nil), nil
}

// mayRenew decides whether a node may have a new certificate. The node must be registered, and the
// registered key must match both the connection and the request.
func (m *Certificates) mayRenew(from cluster.Peer, spki []byte) (wire.Verdict, string) {
	if !m.keys.Present() {
		return wire.NotNow, SealedText
	}
	info, there := m.members.Registered(from.Node)
	key := cert.KeyDigest(&x509.Certificate{RawSubjectPublicKeyInfo: spki})
	switch {
	case !there:
		return wire.UnknownNode, "no node of that name is registered"
	case info.State == directory.Removed:
		return wire.UnknownNode, RemovedText
	case key != from.Key || info.Key != directory.Digest(key):
		return wire.Differs, "another TLS key is registered for the node"
	}
	return wire.Granted, ""
}

// Issue signs a certificate for a registered node, and returns it with its root. spki is the node's public
// key. Issue fails if this node has no keys.
func (m *Certificates) Issue(info *directory.NodeInfo, spki []byte) (leaf, root []byte, err error) {
	return m.sign(requestOf(info), spki)
}

// requestOf returns the certificate request for a registered node, limited to what the node has proven.
// A node that waits for admission gets a client certificate only, so it cannot pose as a server. An admitted
// node can also be dialled. It gets its registered host names only after it has had the keys, because
// until then they rest on its own word and might be another node's.
func requestOf(info *directory.NodeInfo) cert.Request {
	req := cert.Request{Node: info.Name, Waiting: !info.Joined()}
	if info.Active() {
		req.Hosts = hostsOf(info.Address, info.API)
	}
	return req
}

// sign signs a certificate for a public key, and returns it with its root.
func (m *Certificates) sign(req cert.Request, spki []byte) (leaf, root []byte, err error) {
	public, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return nil, nil, fmt.Errorf("read public key: %w", err)
	}
	err = m.keys.Use(func(ring *keyring.Keyring) error {
		authority, err := m.rootFor(m.own.Load(), ring.CA(), cert.NewRoot)
		if err != nil {
			return err
		}
		req = m.complete(req, public, authority)
		if req.Node == m.node.Name && len(m.book.Others()) > 0 {
			// If this clock turns out to be fast, the node must still get the keys with this certificate.
			req.NotBefore = backdatedStart(m.node.Now())
		}
		root = authority.Raw
		leaf, err = cert.Issue(authority, ring.CA(), req)
		return err
	})
	return leaf, root, err
}

// complete adds key, cluster and lifetime to a request.
func (m *Certificates) complete(req cert.Request, public crypto.PublicKey, root *x509.Certificate) cert.Request {
	now := m.node.Now()
	req.Cluster, req.PublicKey, req.Rand = m.node.ClusterID, public, m.node.Random
	req.NotBefore, req.NotAfter = now.Add(-backdate), now.Add(m.cfg.Lifetime)
	if req.NotAfter.After(root.NotAfter) {
		req.NotAfter = root.NotAfter
	}
	return req
}

// rootMaker is [cert.NewRoot] or [cert.NewAPIRoot].
type rootMaker func(crypto.Signer, [16]byte, time.Time, time.Time, io.Reader) ([]byte, error)

// rootFor returns the root to sign under. That is the root of c if it has the signer's key, is already
// valid and outlives a new certificate. Otherwise rootFor creates a root for the signer's key. The roots of
// different nodes may differ in their bytes, but verification uses only the key, which is the same.
func (m *Certificates) rootFor(c *chain, signer crypto.Signer, newRoot rootMaker) (*x509.Certificate, error) {
	var root *x509.Certificate
	if c != nil {
		root = c.root
	}
	now := m.node.Now()
	key := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	if root != nil && key.Equal(root.PublicKey) && root.NotAfter.After(now.Add(m.cfg.Lifetime)) && root.NotBefore.Before(now) {
		return root, nil
	}
	der, err := newRoot(signer, m.node.ClusterID, backdatedStart(now), m.rootEnd(root, now), m.node.Random)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// rootEnd returns the expiry of a root that replaces former, which may be nil. A clock that is years
// behind must not produce an expired root.
func (m *Certificates) rootEnd(former *x509.Certificate, now time.Time) time.Time {
	ends := []time.Time{now.Add(rootLifetime), dates.Earliest().Add(rootLifetime)}
	switch {
	case former == nil:
	case former.NotAfter.After(now.Add(m.cfg.Lifetime)):
		return former.NotAfter // former is not near its expiry, so keep the date
	default:
		ends = append(ends, former.NotAfter.Add(nextRootLifetime))
	}
	return slices.MaxFunc(ends, time.Time.Compare)
}

// backdatedStart returns a start date that is in the past both by this clock and by any correct clock.
func backdatedStart(now time.Time) time.Time {
	return slices.MinFunc([]time.Time{now.Add(-backdate), dates.Earliest()}, time.Time.Compare)
}

// hostsOf returns the distinct hosts of addresses. It skips malformed addresses and wildcard addresses.
func hostsOf(addresses ...string) []string {
	var hosts []string
	for _, addr := range addresses {
		host, _, err := net.SplitHostPort(addr)
		if ip := net.ParseIP(host); err != nil || host == "" || ip != nil && ip.IsUnspecified() || slices.Contains(hosts, host) {
			continue
		}
		hosts = append(hosts, host)
	}
	return hosts
}
