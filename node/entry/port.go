package entry

import (
	"cloakroom/cluster"
)

// Port loads or creates the node's TLS credentials, and returns the configuration of the cluster port.
func (d *Door) Port() (*cluster.Network, error) {
	if err := d.openCredentials(); err != nil {
		return nil, err
	}
	own, roots, err := d.creds.current()
	if err != nil {
		return nil, err
	}
	conf := &cluster.Network{
		Listen: d.cfg.Network.Listen, Advertise: d.advertised(), Zone: d.cfg.Network.Zone,
		Certificate: own, Roots: roots, Gossip: true,
		Gate: cluster.Gate{HandleAnonymous: d.serveJoin, Keys: d.serveKeys, Renew: d.serveRenew, Pin: d.pinned, Prove: d.proveKeys,
			ExchangeAddresses: d.serveMeet, OfferKeys: d.serveBeckon, Unregistered: d.cfg.Folder == nil}, // nodes of one process join without a token
		API: d.cfg.Network.API, Moved: d.foundAt, Found: d.metAddresses,
	}
	if d.cfg.Folder != nil {
		conf.Boot = d.cfg.Folder.Node().Boot
		conf.Seeds = d.withMoved(d.cfg.Folder.Node().Peers) // empty for a founder or an only member
	}
	return conf, nil
}
