package entry

import (
	"cmp"
	"fmt"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/node/stage"
)

const setAddress = "cloakroom nodes set-address "

// Advice returns the reason why this node, or a node that has moved, is not in the cluster, together with
// the command that helps. It returns "" if it knows no such reason.
func (d *Door) Advice() string {
	if advice := d.moveAdvice(); advice != "" {
		return "addresses have changed: " + advice
	}
	if r := d.refusal.Load(); r != nil && d.keyState.Load() == nil {
		return r.Error()
	}
	if at := d.cfg.Stage.Get(); at == stage.Sealed || at == stage.Pending {
		if old := d.cluster.OldFolders(); old != nil {
			return fmt.Sprintf("there is an old copy of node.data on %s. %s has newer data, so ask there what to do: cloakroom health", old.Nodes[0], old.Witness)
		}
	}
	return ""
}

// moveAdvice returns advice about nodes that are not at their registered addresses and need a person's
// consent, or "".
func (d *Door) moveAdvice() string {
	at := d.cfg.Stage.Get()
	if at < stage.Sealed || at == stage.Removed {
		return ""
	}
	var facts, pairs []string
	left, own := d.leftAddress(), d.cluster.Addr()
	if left != "" {
		facts = append(facts, fmt.Sprintf("this node is registered at %s and runs at %s", left, own))
	}
	if at < stage.Starting {
		if left == "" {
			return ""
		}
		return facts[0] + ". Put cluster.advertise back, or run this at a node that has the keys (unseal one if none has): " + setAddress + d.cfg.Name + "=" + own
	}
	claimed := d.claimed()
	for _, info := range d.knownNodes() {
		if info.Name == d.cfg.Name || !info.Joined() {
			continue
		}
		if now := d.AsksFrom(&info); now != "" {
			facts = append(facts, fmt.Sprintf("%s is registered at %s and asks for the keys from %s", info.Name, info.Address, now))
			pairs = append(pairs, info.Name+"="+now)
			if needs := d.MoveNeeds(&info); needs != "" {
				facts = append(facts, "only the "+needs+" has yet to agree")
			}
		} else if left != "" && claimed[info.Name] == "" && !d.hasMet(info.Name) {
			facts = append(facts, fmt.Sprintf("%s is not found at %s", info.Name, cmp.Or(d.orderFor(&info).Address, info.Address)))
			pairs = append(pairs, info.Name+"=HOST:PORT")
		}
	}
	if len(pairs) == 0 {
		return ""
	}
	who := "an operator and a custodian each run"
	if d.cluster.Known().Settings.SinglePerson {
		who = "run"
	}
	return fmt.Sprintf("%s. If you moved these nodes, %s this at %s: %s%s", strings.Join(facts, "; "), who, d.cfg.Name, setAddress, strings.Join(pairs, " "))
}

// AsksFrom returns the address from which a silent node asks for the keys. It returns "" if that address
// is the registered one, or is already agreed or known.
func (d *Door) AsksFrom(info *directory.NodeInfo) string {
	now := d.claimed()[info.Name]
	if now == info.Address || !info.Joined() || d.cluster.Alive(info.Name) || d.agreed(info, now) || now == d.foundAt(info.Name) {
		return ""
	}
	return now
}

// MoveNeeds returns the role that must still agree to the address from which a node asks for the keys:
// "operator" or "custodian". It returns "" if neither has agreed yet, or both have.
func (d *Door) MoveNeeds(info *directory.NodeInfo) string {
	if o := d.orderFor(info); o.Address != "" && o.Address == d.AsksFrom(info) {
		return o.lacks()
	}
	return ""
}

// Unreached returns the silent members that have not proven to this node, since it started, that they
// have the keys.
func (d *Door) Unreached() (names []string) {
	for _, info := range d.knownNodes() {
		if info.Name != d.cfg.Name && info.Joined() && !d.cluster.Alive(info.Name) && !d.hasMet(info.Name) {
			names = append(names, info.Name)
		}
	}
	return names
}

// OnlyMember reports whether this node knows of no other member of its cluster.
func (d *Door) OnlyMember() bool {
	if nodes := d.knownNodes(); len(nodes) > 0 {
		return len(d.addresses(nodes)) == 0
	}
	return len(d.Others()) == 0
}

// leftAddress returns this node's registered address, if it runs at another one.
func (d *Door) leftAddress() string {
	for _, info := range d.knownNodes() {
		if info.Name == d.cfg.Name && info.Joined() && info.Address != d.cluster.Addr() {
			return info.Address
		}
	}
	return ""
}

func (d *Door) hasMet(name string) bool {
	d.book.mu.Lock()
	defer d.book.mu.Unlock()
	return d.book.met[name].Own != ""
}
