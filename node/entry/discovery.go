package entry

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// findInterval is how often a node with the keys looks for silent nodes.
const findInterval = 2 * time.Second

// addressBook holds the addresses that this node knows besides those in the directory, by node name.
// Only orders influence which node gets the keys.
type addressBook struct {
	mu     sync.Mutex
	claims map[string]claim
	met    map[string]meeting
	orders map[string]moveOrder
}

// claim is an address that a caller has given as its own. The caller has proven only a node's TLS key.
type claim struct {
	address string
	at      time.Duration // of Config.Uptime
}

// claimLife is how long a claim is valid. The claiming node repeats it, but may first wait for many
// dead addresses.
const claimLife = time.Minute

// meeting holds the addresses reported by a node that has proven that it has the cluster's keys.
type meeting struct {
	wire.Addresses
	boot uint64
	key  directory.Digest
}

// knownNodes returns the registered nodes, from the directory or from members.json, whichever is newer.
// The list is unverified while this node is sealed.
func (d *Door) knownNodes() []directory.NodeInfo {
	view := d.cluster.Known()
	if m := d.savedMembers.Load(); m != nil && m.Epoch > view.Epoch {
		return m.Nodes
	}
	return view.Nodes
}

// FindOthers looks for nodes that may have moved, and logs advice about them, until ctx ends.
func (d *Door) FindOthers(ctx context.Context) {
	var before, told string
	wait.Every(ctx, findInterval, func() {
		if d.keyState.Load() != nil {
			var calls sync.WaitGroup
			for _, addr := range d.searchAddresses() {
				calls.Go(func() { d.call(ctx, addr) }) // bounded by its own timeout
			}
			calls.Wait()
		}
		advice := d.moveAdvice()
		if advice == before && advice != told { // log only advice that has lasted for two rounds
			if told = advice; advice != "" {
				d.cfg.Logger.Warn("addresses have changed: " + advice)
			}
		}
		before = advice
	})
}

// searchAddresses returns the addresses at which a silent node may be.
func (d *Door) searchAddresses() []string {
	var addrs []string
	taken, missing := []string{"", d.cluster.Addr()}, false
	for _, info := range d.knownNodes() {
		switch {
		case info.Name == d.cfg.Name:
			addrs = append(addrs, info.Address) // another node may have it now
		case d.cluster.Alive(info.Name):
			taken = append(taken, info.Address)
		case info.Joined():
			missing = true
			addrs = append(addrs, info.Address, d.movedTo(info.Name), d.orderFor(&info).Address)
		}
	}
	if !missing {
		return nil
	}
	d.book.mu.Lock()
	for _, m := range d.book.met {
		addrs = append(append(addrs, m.Own), m.Others...)
	}
	d.book.mu.Unlock()
	slices.Sort(addrs)
	return slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return slices.Contains(taken, addr) })
}

// call exchanges addresses with the node at addr. If that node is sealed, call only tells it where to
// ask for the keys.
func (d *Door) call(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, 2*answerTimeout)
	defer cancel()
	body, who, err := d.cluster.AskKeyHolder(ctx, addr, wire.ExchangeAddresses, d.knownAddresses())
	if err == nil {
		err = d.noteMeeting(who, body)
	} else if errors.Is(err, cluster.ErrRefused) {
		_, _, err = d.cluster.AskAt(ctx, addr, wire.OfferKeys, (&wire.Addresses{Own: d.cluster.Addr()}).Append(nil))
	}
	if err != nil {
		d.cfg.Logger.Debug("no node found", "at", addr, "error", err)
	}
}

// knownAddresses returns the body of a Meet message: this node's address and those of the other nodes.
func (d *Door) knownAddresses() []byte {
	nodes := slices.Clone(d.knownNodes())
	for i := range nodes {
		if addr := d.metAt(&nodes[i]); addr != "" {
			nodes[i].Address = addr
		}
	}
	others := d.addresses(nodes)
	return (&wire.Addresses{Own: d.cluster.Addr(), Others: others[:min(len(others), wire.MaxPeers)]}).Append(nil)
}

// serveMeet exchanges addresses with a node that has proven that it has the cluster's keys.
func (d *Door) serveMeet(_ context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	if d.cfg.Stage.Unsealed() != nil {
		return nil, cloakroom.ErrUnavailable
	}
	if err := d.noteMeeting(from, body); err != nil {
		return nil, err
	}
	return d.knownAddresses(), nil
}

func (d *Door) noteMeeting(with cluster.Peer, body []byte) error {
	m := meeting{boot: with.Boot, key: with.Key}
	if err := m.Decode(body); err != nil {
		return err
	}
	if d.notPeer(with.Node) {
		return cloakroom.ErrDenied
	}
	d.book.mu.Lock()
	defer d.book.mu.Unlock()
	maps.DeleteFunc(d.book.met, func(name string, _ meeting) bool { return d.notPeer(name) })
	d.book.met[with.Node] = m
	return nil
}

// notPeer reports whether name is this node's own, or is no member's. While the member list is
// unknown, every other name passes.
func (d *Door) notPeer(name string) bool {
	nodes := d.knownNodes()
	return name == d.cfg.Name || len(nodes) > 0 && !slices.ContainsFunc(nodes, func(info directory.NodeInfo) bool { return info.Name == name && info.Joined() })
}

// metAt returns the address at which a node was met with a higher boot number than its registered
// one, or "".
func (d *Door) metAt(info *directory.NodeInfo) string {
	d.book.mu.Lock()
	defer d.book.mu.Unlock()
	if m := d.book.met[info.Name]; m.boot > info.Boot && m.key == info.Key {
		return m.Own
	}
	return ""
}

// foundAt returns the address at which to dial a node until the directory has its new one, or "".
func (d *Door) foundAt(name string) string {
	info, _ := d.cluster.Known().Node(name)
	if addr := d.metAt(&info); addr != "" {
		return addr
	}
	return d.movedTo(name)
}

// metAddresses returns the addresses at which nodes with the keys were met.
func (d *Door) metAddresses() (addrs []string) {
	d.book.mu.Lock()
	defer d.book.mu.Unlock()
	for _, m := range d.book.met {
		addrs = append(addrs, m.Own)
	}
	return addrs
}

// serveBeckon records the address at which another member offers to be asked for the keys.
func (d *Door) serveBeckon(_ context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	var said wire.Addresses
	if err := said.Decode(body); err != nil {
		return nil, err
	}
	if d.notPeer(from.Node) {
		return nil, cloakroom.ErrDenied // a removed node must not unseal the cluster
	}
	if d.keyState.Load() == nil && !from.Waiting {
		d.noteClaim(from.Node, said.Own)
	}
	return nil, nil
}

func (d *Door) noteClaim(name, address string) {
	if name == d.cfg.Name || !directory.ValidAddress(address) {
		return
	}
	d.book.mu.Lock()
	defer d.book.mu.Unlock()
	if len(d.book.claims) >= maxTrackedNodes {
		clear(d.book.claims)
	}
	d.book.claims[name] = claim{address: address, at: d.cfg.Uptime()}
}

// claimed returns the recent claims, by node.
func (d *Door) claimed() map[string]string {
	d.book.mu.Lock()
	defer d.book.mu.Unlock()
	recent := map[string]string{}
	for name, c := range d.book.claims {
		if d.cfg.Uptime()-c.at < claimLife {
			recent[name] = c.address
		}
	}
	return recent
}
