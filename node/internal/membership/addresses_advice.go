package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/node/internal/stage"
)

// SetAddressCommand is the start of the command that names new addresses. NAME=HOST:PORT follows.
const SetAddressCommand = "cloakroom nodes set-address "

// Advice tells the operator which nodes seem to run at other addresses than the registered ones, and gives the command
// with which people agree to the move. It returns "" if no move waits for that.
func (b *AddressBook) Advice() string {
	at := b.node.Stage.Get()
	if at < stage.Sealed || at == stage.Removed { // it has not joined yet, or is no longer a member
		return ""
	}
	registered := b.LeftAddress()
	hasMoved := registered != ""
	own := b.node.Cluster.Addr()
	ownMove := fmt.Sprintf("this node is registered at %s and runs at %s", registered, own)

	// Without its keys, a node cannot take the command, and reports only its own move.
	if hasKeys := at >= stage.Starting; !hasKeys {
		if !hasMoved {
			return ""
		}
		command := SetAddressCommand + b.node.Name + "=" + own
		return ownMove + ". Put cluster.advertise back, or run this at a node that has the keys " +
			"(unseal one if none has): " + command
	}

	facts, args := b.otherMoves(hasMoved)
	if len(args) == 0 {
		return ""
	}
	if hasMoved {
		facts = slices.Insert(facts, 0, ownMove)
	}
	who := "an operator and a custodian each run"
	if b.node.Cluster.Known().Settings.SinglePerson {
		who = "run"
	}
	command := SetAddressCommand + strings.Join(args, " ")
	seen := strings.Join(facts, "; ")
	return fmt.Sprintf("%s. If you moved these nodes, %s this at %s: %s", seen, who, b.node.Name, command)
}

// otherMoves describes the other members that seem to have moved, and returns their arguments for [SetAddressCommand].
// A member has moved if it asks for the keys from a new address. If this node has moved itself, a member
// that it has not heard from may have moved too, to an address that only the operator knows.
func (b *AddressBook) otherMoves(selfHasMoved bool) (facts, args []string) {
	announced := b.announced()
	for _, info := range b.members.Known() {
		if info.Name == b.node.Name || !info.Joined() {
			continue
		}
		if now := b.AsksFrom(&info); now != "" {
			facts = append(facts, fmt.Sprintf("%s is registered at %s and asks for the keys from %s", info.Name, info.Address, now))
			args = append(args, info.Name+"="+now)
			if needs := b.MoveNeeds(&info); needs != "" {
				facts = append(facts, "only the "+needs+" has yet to agree")
			}
			continue
		}
		heardFrom := announced[info.Name] != "" || b.hasContact(info.Name)
		if selfHasMoved && !heardFrom {
			triedAt := cmp.Or(b.orderFor(&info).Address, info.Address)
			facts = append(facts, fmt.Sprintf("%s is not found at %s", info.Name, triedAt))
			args = append(args, info.Name+"=HOST:PORT")
		}
	}
	return facts, args
}

// AsksFrom returns the address from which a silent node asks for the keys. It returns "" if that address
// is the registered one, or is already agreed or known.
func (b *AddressBook) AsksFrom(info *directory.NodeInfo) string {
	now := b.announced()[info.Name]
	if now == info.Address || !info.Joined() || b.node.Cluster.Alive(info.Name) || b.Agreed(info, now) || now == b.FoundAt(info.Name) {
		return ""
	}
	return now
}

// MoveNeeds returns the role that must still agree to the address from which a node asks for the keys:
// "operator" or "custodian". It returns "" if neither has agreed yet, or both have.
func (b *AddressBook) MoveNeeds(info *directory.NodeInfo) string {
	if o := b.orderFor(info); o.Address != "" && o.Address == b.AsksFrom(info) {
		return o.lacks()
	}
	return ""
}

// Unreached returns the silent members that have not proven to this node, since it started, that they
// have the keys.
func (b *AddressBook) Unreached() (names []string) {
	for _, info := range b.members.Known() {
		if info.Name != b.node.Name && info.Joined() && !b.node.Cluster.Alive(info.Name) && !b.hasContact(info.Name) {
			names = append(names, info.Name)
		}
	}
	return names
}

// OnlyMember reports whether this node knows of no other member of its cluster.
func (b *AddressBook) OnlyMember() bool {
	if nodes := b.members.Known(); len(nodes) > 0 {
		return len(b.members.Addresses(nodes)) == 0
	}
	return len(b.Others()) == 0
}

func (b *AddressBook) hasContact(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.contacts[name].Own != ""
}
