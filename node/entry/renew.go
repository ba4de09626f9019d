package entry

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"cloakroom/cluster/cert"
	"cloakroom/cluster/wire"
	"cloakroom/node/folder"
)

// openCredentials reads the TLS key and certificate from the folder, and creates them if they are missing
// or there is no folder. Creating a certificate needs the cluster's keys.
func (d *Door) openCredentials() error {
	if err := d.creds.openKey(d.cfg.Folder, d.cfg.Random); err != nil {
		return err
	}
	if d.cfg.Folder != nil {
		chain, err := d.cfg.Folder.Certificate()
		if err == nil {
			if err := d.creds.readChain(chain); err != nil {
				return fmt.Errorf("node.crt: %w: %w", folder.ErrDamagedFile, err)
			}
			return nil
		}
		if !errors.Is(err, folder.ErrMissing) {
			return err
		}
	}
	if d.keys == nil {
		return errNoCertificate
	}
	spki, err := d.creds.spki()
	if err != nil {
		return err
	}
	leaf, root, err := d.issue(d.ownRequest(), spki)
	if err != nil {
		return err
	}
	return errors.Join(d.installCertificate(leaf, root), d.renewAPICertificate())
}

// installCertificate saves a new certificate to the folder and then gives it to the cluster port, even if
// saving fails. Open connections stay open.
func (d *Door) installCertificate(leaf, root []byte) error {
	d.creds.installMu.Lock() // a start and Tend may both renew
	defer d.creds.installMu.Unlock()
	if err := d.creds.set(leaf, root); err != nil {
		return err
	}
	unsaved := d.saveCertificate(leaf, root)
	d.creds.unsaved.Store(unsaved != nil)
	if d.cluster == nil {
		return unsaved
	}
	own, roots, err := d.creds.current()
	if err != nil {
		return err
	}
	return errors.Join(unsaved, d.cluster.Trust(own, roots))
}

func (d *Door) saveCertificate(leaf, root []byte) error {
	if d.cfg.Folder == nil {
		return nil
	}
	if err := d.cfg.Folder.SaveCertificate(chainText(leaf, root)); err != nil {
		return err
	}
	return d.cfg.Folder.Update(func(node *folder.Node) { node.CA = slices.Clone(root) })
}

// ownRequest returns the request for a certificate that this node signs for itself.
func (d *Door) ownRequest() cert.Request { return cert.Request{Node: d.cfg.Name, Hosts: d.hosts()} }

// hosts returns the names under which clients may reach this node's listeners.
func (d *Door) hosts() []string {
	if d.cfg.Network == nil {
		return nil
	}
	addresses := []string{d.cfg.Network.Advertise, d.cfg.Network.API}
	if d.cfg.OwnTLS {
		addresses = append(addresses, "localhost:0", "127.0.0.1:0", "[::1]:0")
		for _, name := range d.cfg.APINames {
			addresses = append(addresses, net.JoinHostPort(name, "0"))
		}
	}
	return hostsOf(addresses...)
}

// ShowNames makes sure that the node has a current certificate for its present host names, and signs a new
// one if not. After a repeated founding the old certificate is from discarded keys, and after a long
// downtime it may have expired.
func (d *Door) ShowNames(ctx context.Context) error {
	if d.creds.named(d.hosts()) && d.matchesCA(d.keys) && !d.creds.due(d.cfg.Now()) {
		return d.renewAPICertificate()
	}
	return d.Renew(ctx)
}

// Tend renews the certificate when it is due and keeps members.json up to date, until ctx ends.
func (d *Door) Tend(ctx context.Context) {
	life := d.certLife()
	pause := time.NewTicker(min(max(life/100, 20*time.Millisecond), time.Second))
	defer pause.Stop()
	var next time.Time // no renewal before then, unless the clock was set and this node can sign
	complained := false
	for news := d.cluster.ViewChanged(); ; {
		select {
		case <-pause.C:
		case <-news: // the members may have changed
		case <-ctx.Done():
			return
		}
		news = d.cluster.ViewChanged() // subscribe first, or a change during saveMembers is missed
		err := d.saveMembers()
		now := d.cfg.Now()
		if d.keyState.Load() != nil && d.misdated(now) || (d.creds.due(now) || d.creds.unsaved.Load()) && !now.Before(next) {
			if err = d.Renew(ctx); err == nil {
				d.cfg.Logger.Info("renewed the certificate of this node")
				next = d.cfg.Now().Add(min(life/10, time.Hour))
			} else {
				next = d.cfg.Now().Add(min(life/100, time.Minute))
			}
		}
		if err != nil && !complained {
			d.cfg.Logger.Warn("cannot renew this node's certificate, or save it or the list of members", "error", err)
		}
		complained = err != nil || d.renewFailed.Load()
	}
}

// misdated reports whether a certificate of this node disagrees with its clock, or could lock the node
// out of the cluster if the clock is set back.
func (d *Door) misdated(now time.Time) bool {
	return d.creds.invalid(now) || d.apiCreds.invalid(now) || d.creds.signedAt().After(now.Add(certBefore)) ||
		!d.creds.backdated() && len(d.Others()) > 0
}

// Renew gets a new certificate. A node with the keys signs it itself, and any other asks its peers.
func (d *Door) Renew(ctx context.Context) (err error) {
	defer func() { d.renewFailed.Store(err != nil) }()
	spki, err := d.creds.spki()
	if err != nil {
		return err
	}
	d.keysMu.RLock()
	if d.keyState.Load() != nil {
		leaf, root, err := d.issue(d.ownRequest(), spki)
		d.keysMu.RUnlock()
		if err != nil {
			return err
		}
		return errors.Join(d.installCertificate(leaf, root), d.renewAPICertificate())
	}
	d.keysMu.RUnlock()
	var faults []error
	for _, addr := range d.Others() {
		err := d.renewAt(ctx, addr, spki)
		if err == nil {
			return nil
		}
		faults = append(faults, err)
	}
	return errors.Join(append(faults, errors.New("no other node renewed it"))...)
}

// renewTimeout bounds one request for a certificate.
const renewTimeout = 5 * time.Second

func (d *Door) renewAt(ctx context.Context, addr string, spki []byte) error {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	body, who, err := d.cluster.AskAt(ctx, addr, wire.Renew, (&wire.RenewRequest{PublicKey: spki}).Append(nil))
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
	if err := d.creds.sameAuthority(reply.Root); err != nil {
		return fmt.Errorf("renew at %s: %w", who.Node, err)
	}
	return d.installCertificate(slices.Clone(reply.Certificate), slices.Clone(reply.Root))
}
