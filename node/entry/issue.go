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
	// defaultCertLife is how long a certificate is good for. It is renewed when
	// two thirds of that are over.
	defaultCertLife = 90 * 24 * time.Hour
	// rootLife is how long a root is good for; no certificate outlives its own.
	rootLife = 10 * 365 * 24 * time.Hour
	// nextRootLife is how long a root outlives the one before it. It differs from rootLife,
	// so that a root shows whether there is a former one and when that ends.
	nextRootLife = 2 * rootLife
)

// serveRenew signs a new certificate for a registered node, by the key of the
// connection it asks over.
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
	if err := d.recordEntry(ctx, from, "node-renew", reply.Verdict); err != nil {
		reply = wire.RenewReply{Verdict: wire.NotNow, Text: "the audit log cannot be written"}
	}
	return reply.Append(nil), nil
}

// mayRenew says whether a node may have a new certificate: it must be
// registered, with the key that the connection and the request have.
func (d *Door) mayRenew(from cluster.Peer, spki []byte) (wire.Verdict, string) {
	if d.keyed.Load() == nil {
		return wire.NotNow, "this node is sealed or starting"
	}
	info, there := d.registered(from.Node)
	key := cert.KeyDigest(&x509.Certificate{RawSubjectPublicKeyInfo: spki})
	switch {
	case !there:
		return wire.Stranger, "no node of that name is registered"
	case info.State == directory.Removed:
		return wire.Stranger, removedText
	case key != from.Key || info.Key != directory.Digest(key):
		return wire.Differs, "another TLS key is registered for the node"
	}
	return wire.Granted, ""
}

// issueFor signs a certificate for another node, as long as there are keys.
func (d *Door) issueFor(info *directory.NodeInfo, spki []byte) (leaf, root []byte, err error) {
	d.giving.RLock()
	defer d.giving.RUnlock()
	if d.keyed.Load() == nil {
		return nil, nil, errNoKeys
	}
	return d.issue(requestOf(info), spki)
}

// requestOf is that for a certificate of a registered node, which gets no more
// than it has earned. One that waits for a person can ask others, and pass for
// nobody: no server is believed with it. One that was admitted can be called
// back. The names of its registration it gets once it has had the keys: until
// then they are what it asked for, and might be another's.
func requestOf(info *directory.NodeInfo) cert.Request {
	req := cert.Request{Node: info.Name, Waiting: !info.Joined()}
	if info.Seated() {
		req.Hosts = hostsOf(info.Address, info.API)
	}
	return req
}

// issue signs a certificate for a node's public key, and returns it with the
// root it is good under. The caller holds d.giving, or has the keys to itself.
func (d *Door) issue(req cert.Request, spki []byte) (leaf, root []byte, err error) {
	public, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return nil, nil, fmt.Errorf("read public key: %w", err)
	}
	authority, err := d.rootFor(&d.papers, d.keys.CA(), cert.NewRoot)
	if err != nil {
		return nil, nil, err
	}
	req = d.complete(req, public, authority)
	if req.Node == d.cfg.Name && len(d.Others()) > 0 {
		// If this clock turns out to be fast, the node must still get the keys with this certificate.
		req.NotBefore = longAgo(d.cfg.Now())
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

// rootFor returns the root to sign under: that of p as long as it has the
// signer's key and outlives a certificate, else a new one under that key.
// Roots of different nodes may differ in their bytes and hold the same key,
// which is what verification uses.
func (d *Door) rootFor(p *papers, signer crypto.Signer, newRoot rootMaker) (*x509.Certificate, error) {
	p.mu.Lock()
	root := p.root
	p.mu.Unlock()
	now := d.cfg.Now()
	key := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	if root != nil && key.Equal(root.PublicKey) && root.NotAfter.After(now.Add(d.certLife())) && root.NotBefore.Before(now) {
		return root, nil
	}
	der, err := newRoot(signer, d.id, longAgo(now), d.rootEnd(root, now), d.cfg.Random)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// rootEnd returns when a root ends that replaces former, which may be nil. A clock that is
// years behind must not leave an expired root.
func (d *Door) rootEnd(former *x509.Certificate, now time.Time) time.Time {
	ends := []time.Time{now.Add(rootLife), dates.Earliest().Add(rootLife)}
	switch {
	case former == nil:
	case former.NotAfter.After(now.Add(d.certLife())):
		return former.NotAfter // it is not replaced for its end
	default:
		ends = append(ends, former.NotAfter.Add(nextRootLife))
	}
	return slices.MaxFunc(ends, time.Time.Compare)
}

// longAgo is a beginning that lies in the past by this clock, and by any that is right.
func longAgo(now time.Time) time.Time {
	return slices.MinFunc([]time.Time{now.Add(-certBefore), dates.Earliest()}, time.Time.Compare)
}

func (d *Door) certLife() time.Duration {
	if d.cfg.CertificateLife > 0 {
		return d.cfg.CertificateLife
	}
	return defaultCertLife
}

// hostsOf returns the hosts of addresses, each once. What is no host:port, and
// an address that means all of them, names nothing.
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
