package entry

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
)

const (
	certBefore = 24 * time.Hour // covers a clock that is set to any time zone
	// defaultCertLife is the default lifetime of a certificate. It is renewed after two thirds of that.
	defaultCertLife = 90 * 24 * time.Hour
	// rootLife is the lifetime of the first root. No certificate outlives its root.
	rootLife = 10 * 365 * 24 * time.Hour
	// nextRootLife is how long a root outlives the one before it. It differs from rootLife,
	// so that a root shows whether there is a former one and when that ends.
	nextRootLife = 2 * rootLife
)

// serveRenew signs a new certificate for a registered node, for the TLS key of its connection.
func (d *Door) serveRenew(ctx context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	var req wire.RenewRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.RenewReply{}
	reply.Verdict, reply.Text = d.mayRenew(from, req.PublicKey)
	if reply.Verdict == wire.Granted {
		info, _ := d.registered(from.Node)
		var err error
		if reply.Certificate, reply.Root, err = d.issueFor(&info, req.PublicKey); err != nil {
			reply.Verdict, reply.Text = wire.NotNow, "it could not be signed"
			d.cfg.Logger.Error("cannot sign a certificate", "node", from.Node, "error", err)
		}
	}
	if err := d.auditAnswer(ctx, from, "node-renew", reply.Verdict); err != nil {
		reply = wire.RenewReply{Verdict: wire.NotNow, Text: "the audit log cannot be written"}
	}
	return reply.Append(nil), nil
}

// mayRenew decides whether a node may have a new certificate. The node must be registered, and the
// registered key must match both the connection and the request.
func (d *Door) mayRenew(from cluster.Peer, spki []byte) (wire.Verdict, string) {
	if d.keyState.Load() == nil {
		return wire.NotNow, "this node is sealed or starting"
	}
	info, there := d.registered(from.Node)
	key := cert.KeyDigest(&x509.Certificate{RawSubjectPublicKeyInfo: spki})
	switch {
	case !there:
		return wire.UnknownNode, "no node of that name is registered"
	case info.State == directory.Removed:
		return wire.UnknownNode, removedText
	case key != from.Key || info.Key != directory.Digest(key):
		return wire.Differs, "another TLS key is registered for the node"
	}
	return wire.Granted, ""
}

// issueFor signs a certificate for another node. It fails if this node has no keys.
func (d *Door) issueFor(info *directory.NodeInfo, spki []byte) (leaf, root []byte, err error) {
	d.keysMu.RLock()
	defer d.keysMu.RUnlock()
	if d.keyState.Load() == nil {
		return nil, nil, errNoKeys
	}
	return d.issue(requestOf(info), spki)
}

// requestOf returns the certificate request for a registered node, limited to what the node has proven.
// A node that waits for admission gets a client certificate only, so it cannot pose as a server. An admitted
// node can also be dialled. It gets its registered host names only after it has had the keys, because
// until then they are its own claim and might be another node's.
func requestOf(info *directory.NodeInfo) cert.Request {
	req := cert.Request{Node: info.Name, Waiting: !info.Joined()}
	if info.Active() {
		req.Hosts = hostsOf(info.Address, info.API)
	}
	return req
}

// issue signs a certificate for a node's public key, and returns it with its root. The caller holds
// d.keysMu, or is the only user of the keys.
func (d *Door) issue(req cert.Request, spki []byte) (leaf, root []byte, err error) {
	public, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return nil, nil, fmt.Errorf("read public key: %w", err)
	}
	authority, err := d.rootFor(&d.creds, d.keys.CA(), cert.NewRoot)
	if err != nil {
		return nil, nil, err
	}
	req = d.complete(req, public, authority)
	if req.Node == d.cfg.Name && len(d.Others()) > 0 {
		// If this clock turns out to be fast, the node must still get the keys with this certificate.
		req.NotBefore = backdatedStart(d.cfg.Now())
	}
	leaf, err = cert.Issue(authority, d.keys.CA(), req)
	return leaf, authority.Raw, err
}

// complete adds key, cluster and lifetime to a request.
func (d *Door) complete(req cert.Request, public crypto.PublicKey, root *x509.Certificate) cert.Request {
	now := d.cfg.Now()
	req.Cluster, req.PublicKey, req.Rand = d.id, public, d.cfg.Random
	req.NotBefore, req.NotAfter = now.Add(-certBefore), now.Add(d.certLife())
	if req.NotAfter.After(root.NotAfter) {
		req.NotAfter = root.NotAfter
	}
	return req
}

// rootMaker is [cert.NewRoot] or [cert.NewAPIRoot].
type rootMaker func(crypto.Signer, [16]byte, time.Time, time.Time, io.Reader) ([]byte, error)

// rootFor returns the root to sign under. That is the root of p if it has the signer's key, is already
// valid and outlives a new certificate. Otherwise rootFor creates a root for the signer's key. The roots of
// different nodes may differ in their bytes, but verification uses only the key, which is the same.
func (d *Door) rootFor(p *tlsCredentials, signer crypto.Signer, newRoot rootMaker) (*x509.Certificate, error) {
	p.mu.Lock()
	root := p.root
	p.mu.Unlock()
	now := d.cfg.Now()
	key := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	if root != nil && key.Equal(root.PublicKey) && root.NotAfter.After(now.Add(d.certLife())) && root.NotBefore.Before(now) {
		return root, nil
	}
	der, err := newRoot(signer, d.id, backdatedStart(now), d.rootEnd(root, now), d.cfg.Random)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// rootEnd returns the expiry of a root that replaces former, which may be nil. A clock that is years
// behind must not produce an expired root.
func (d *Door) rootEnd(former *x509.Certificate, now time.Time) time.Time {
	ends := []time.Time{now.Add(rootLife), dates.Earliest().Add(rootLife)}
	switch {
	case former == nil:
	case former.NotAfter.After(now.Add(d.certLife())):
		return former.NotAfter // former is not near its expiry, so keep the date
	default:
		ends = append(ends, former.NotAfter.Add(nextRootLife))
	}
	return slices.MaxFunc(ends, time.Time.Compare)
}

// backdatedStart returns a start date that is in the past both by this clock and by any correct clock.
func backdatedStart(now time.Time) time.Time {
	return slices.MinFunc([]time.Time{now.Add(-certBefore), dates.Earliest()}, time.Time.Compare)
}

func (d *Door) certLife() time.Duration {
	if d.cfg.CertificateLife > 0 {
		return d.cfg.CertificateLife
	}
	return defaultCertLife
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
