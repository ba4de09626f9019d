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

// findEvery is how often a node with the keys looks for the nodes that it does not hear.
const findEvery = 2 * time.Second

// whereabouts is what this node knows of addresses beyond the directory, by node name.
// Only an order has a say in who gets the keys.
type whereabouts struct {
	mu     sync.Mutex
	claims map[string]claim
	met    map[string]meeting
	orders map[string]order
}

// claim is where a caller says that it is, which has proven only a node's TLS key.
type claim struct {
	address string
	at      time.Duration // of Config.Uptime
}

// claimLife is how long a claim counts. Its node repeats it, but may first wait for many dead addresses.
const claimLife = time.Minute

// meeting is what a node said that has proven the cluster's keys.
type meeting struct {
	wire.Addresses
	boot uint64
	key  directory.Digest
}

// roll returns the registered nodes. While this node is sealed, nothing proves the list.
func (d *Door) roll() []directory.NodeInfo {
	view := d.cluster.Known()
	if m := d.remembered.Load(); m != nil && m.Epoch > view.Epoch {
		return m.Nodes
	}
	return view.Nodes
}

// FindOthers looks for nodes that may have moved, and logs what people must do about
// them, until ctx ends.
func (d *Door) FindOthers(ctx context.Context) {
	var before, told string
	wait.Every(ctx, findEvery, func() {
		if d.keyed.Load() != nil {
			var calls sync.WaitGroup
			for _, addr := range d.placesToLook() {
				calls.Go(func() { d.call(ctx, addr) }) // ends with its time
			}
			calls.Wait()
		}
		advice := d.moveAdvice()
		if advice == before && advice != told { // what passes within a round needs nobody
			if told = advice; advice != "" {
				d.cfg.Logger.Warn("addresses have changed: " + advice)
			}
		}
		before = advice
	})
}

// placesToLook lists the addresses at which a node may be that this one does not hear.
func (d *Door) placesToLook() []string {
	var places []string
	taken, missing := []string{"", d.cluster.Addr()}, false
	for _, info := range d.roll() {
		switch {
		case info.Name == d.cfg.Name:
			places = append(places, info.Address) // another node may have it now
		case d.cluster.Alive(info.Name):
			taken = append(taken, info.Address)
		case info.Joined():
			missing = true
			places = append(places, info.Address, d.movedTo(info.Name), d.orderFor(&info).Address)
		}
	}
	if !missing {
		return nil
	}
	d.where.mu.Lock()
	for _, m := range d.where.met {
		places = append(append(places, m.Own), m.Others...)
	}
	d.where.mu.Unlock()
	slices.Sort(places)
	return slices.DeleteFunc(slices.Compact(places), func(addr string) bool { return slices.Contains(taken, addr) })
}

// call exchanges addresses with the node at addr. A sealed node only learns where to ask for the keys.
func (d *Door) call(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, 2*answerTime)
	defer cancel()
	body, who, err := d.cluster.AskKeyHolder(ctx, addr, wire.Meet, d.knownAddresses())
	if err == nil {
		err = d.noteMeeting(who, body)
	} else if errors.Is(err, cluster.ErrRefused) {
		_, _, err = d.cluster.AskAt(ctx, addr, wire.Beckon, (&wire.Addresses{Own: d.cluster.Addr()}).Append(nil))
	}
	if err != nil {
		d.cfg.Logger.Debug("no node found", "at", addr, "error", err)
	}
}

// knownAddresses is what this node says in a meeting.
func (d *Door) knownAddresses() []byte {
	nodes := slices.Clone(d.roll())
	for i := range nodes {
		if addr := d.metAt(&nodes[i]); addr != "" {
			nodes[i].Address = addr
		}
	}
	others := d.addresses(nodes)
	return (&wire.Addresses{Own: d.cluster.Addr(), Others: others[:min(len(others), wire.MaxPeers)]}).Append(nil)
}

// serveMeet answers a node that has proven the cluster's keys.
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
	if d.foreign(with.Node) {
		return cloakroom.ErrDenied
	}
	d.where.mu.Lock()
	defer d.where.mu.Unlock()
	maps.DeleteFunc(d.where.met, func(name string, _ meeting) bool { return d.foreign(name) })
	d.where.met[with.Node] = m
	return nil
}

// foreign reports whether this node knows the members, and no other one has that name.
func (d *Door) foreign(name string) bool {
	nodes := d.roll()
	return name == d.cfg.Name || len(nodes) > 0 && !slices.ContainsFunc(nodes, func(info directory.NodeInfo) bool { return info.Name == name && info.Joined() })
}

// metAt returns where a node was met in a later start than the registered one, or "".
func (d *Door) metAt(info *directory.NodeInfo) string {
	d.where.mu.Lock()
	defer d.where.mu.Unlock()
	if m := d.where.met[info.Name]; m.boot > info.Boot && m.key == info.Key {
		return m.Own
	}
	return ""
}

// foundAt returns where a node is to be dialled until the directory has its new address, or "".
func (d *Door) foundAt(name string) string {
	info, _ := d.cluster.Known().Node(name)
	if addr := d.metAt(&info); addr != "" {
		return addr
	}
	return d.movedTo(name)
}

// metAddresses lists where nodes with the keys were met.
func (d *Door) metAddresses() (addrs []string) {
	d.where.mu.Lock()
	defer d.where.mu.Unlock()
	for _, m := range d.where.met {
		addrs = append(addrs, m.Own)
	}
	return addrs
}

// serveBeckon notes where another member says that it can be asked for the keys.
func (d *Door) serveBeckon(_ context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	var said wire.Addresses
	if err := said.Decode(body); err != nil {
		return nil, err
	}
	if d.foreign(from.Node) {
		return nil, cloakroom.ErrDenied // a removed node must not unseal the cluster
	}
	if d.keyed.Load() == nil && !from.Waiting {
		d.noteClaim(from.Node, said.Own)
	}
	return nil, nil
}

func (d *Door) noteClaim(name, address string) {
	if name == d.cfg.Name || !directory.ValidAddress(address) {
		return
	}
	d.where.mu.Lock()
	defer d.where.mu.Unlock()
	if len(d.where.claims) >= maxTurned {
		clear(d.where.claims)
	}
	d.where.claims[name] = claim{address: address, at: d.cfg.Uptime()}
}

// claimed returns the recent claims, by node.
func (d *Door) claimed() map[string]string {
	d.where.mu.Lock()
	defer d.where.mu.Unlock()
	recent := map[string]string{}
	for name, c := range d.where.claims {
		if d.cfg.Uptime()-c.at < claimLife {
			recent[name] = c.address
		}
	}
	return recent
}
