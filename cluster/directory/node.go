package directory

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cloakroom"
)

// MaxNodes bounds the nodes of a cluster, dead ones included, removed ones not.
const MaxNodes = 64

// NodeInfo describes one node: the details that it registered, and its membership state.
type NodeInfo struct {
	Name string `json:"name"` // same syntax as a principal's name
	// Incarnation is the ID of the node's incarnation: 32 lower-case hex digits, drawn at random at every start.
	// State that the node keeps only in memory ends with the incarnation. Incarnation is empty before a joining
	// node has the keys, and after a node was removed.
	Incarnation string `json:"life,omitempty"`
	// Address is host:port of the node's cluster port. It may be empty only in a cluster of one node.
	Address string `json:"address"`
	Zone    string `json:"zone,omitempty"` // failure domain: nodes of one zone may fail together
	API     string `json:"api,omitempty"`  // host:port of the API server, for listings
	// Key is the SHA-256 of the SPKI of the node's TLS key. It is zero if the certificate alone
	// authenticates the node, as in a cluster that runs in one process.
	Key Digest `json:"key,omitzero"`
	// Boot is the highest registered boot number of the node's data folder, or 0 if it has no folder.
	// It grows at each start, and from cluster level 1 on also while the node runs; see [RaiseBoot].
	Boot uint64 `json:"boot,omitempty"`
	// Starts is how often the node has started from its folder; 0 means the same as Boot.
	Starts uint64 `json:"starts,omitempty"`

	State       NodeState `json:"state,omitempty"`
	LeadersOnly bool      `json:"leaders_only,omitempty"` // while draining: leaders move away, replicas stay
	// Admitted is when a person last allowed the node to receive the keys, in Unix milliseconds.
	// Registering a new incarnation resets it to 0. See [AdmitNode].
	Admitted int64  `json:"admitted_ms,omitempty"`
	Last     string `json:"last,omitempty"`    // the node's incarnation when it was removed
	Removed  uint64 `json:"removed,omitempty"` // epoch of its removal
}

// PutNode registers a node, or a new incarnation of a node. The in-memory replicas of the previous
// incarnation become leaving, except the last voter of a group; see DESIGN.md. Node must not set the
// fields that the cluster decides, such as State and Admitted.
type PutNode struct {
	Node NodeInfo `json:"node"`
	// Replaces is the node's [NodeInfo.LastIncarnation], or "" if it never had an incarnation. Of two starts that
	// replace the same incarnation, only one succeeds.
	Replaces string `json:"replaces,omitempty"`
	// Level is the newest level that the node's program supports, if the node was asked.
	Level uint32 `json:"level,omitempty"`
}

// Node returns the node of that name. It does not allocate.
func (v *View) Node(name string) (NodeInfo, bool) {
	if at, there := v.nodeAt(name); there {
		return v.Nodes[at], true
	}
	return NodeInfo{}, false
}

// nodeAt returns the index of name in Nodes, or its insertion index, and whether it was found.
func (v *View) nodeAt(name string) (int, bool) {
	return slices.BinarySearchFunc(v.Nodes, name, func(n NodeInfo, name string) int {
		return strings.Compare(n.Name, name)
	})
}

// LogSurvives reports whether the log of r can still exist: r's node has joined, and the log is durable or
// belongs to the node's current incarnation.
func (v *View) LogSurvives(r *ReplicaInfo) bool {
	at, there := v.nodeAt(r.Node)
	if !there {
		return false
	}
	n := &v.Nodes[at]
	hasLog := r.Durable || n.Incarnation == r.Incarnation
	return hasLog && n.Joined()
}

// LogLost reports whether the log of r can never be used again, even if its node joins again with its folder. The log
// was in the memory of an earlier incarnation, or the directory was recovered without that node.
func (v *View) LogLost(r *ReplicaInfo) bool {
	n, _ := v.Node(r.Node)
	hasLog := r.Durable || n.Incarnation == r.Incarnation
	earlierLineage := n.State == Removed && n.Removed <= v.Lineage.Epoch
	return !hasLog || earlierLineage
}

func putNode(next *View, cmd *PutNode) Result {
	n := cmd.Node
	if fault := n.registrationFault(); fault != "" {
		return invalid(fault)
	}
	at, there := next.nodeAt(n.Name)
	var old NodeInfo
	if there {
		old = next.Nodes[at]
		n = old.mergeRegistration(n)
	}
	switch {
	case there && old == n:
		return already()
	case old.State == Removed:
		return conflict("the node was removed from the cluster: it needs a new join token")
	case old.State == Pending:
		return conflict("the node is pending: it must be admitted first")
	case n.Key != old.Key && old.Key != Digest{}:
		return conflict("another key is registered for the node")
	case cmd.Level < next.Settings.Level:
		return conflict(fmt.Sprintf("the cluster is at level %d, and the node was not asked whether it knows it",
			next.Settings.Level))
	case cmd.Replaces != old.LastIncarnation():
		return conflict("another life of the node is registered than the one to replace")
	case next.knowsIncarnation(n.Incarnation):
		return conflict("that life was registered before")
	case n.Boot <= old.Boot && old.Boot > 0:
		return conflict("the boot number is not above the registered one: the folder was copied or rolled back")
	case !there && next.countNotRemoved() >= MaxNodes:
		return Result{Code: Exhausted, Detail: "more than " + strconv.Itoa(MaxNodes) + " nodes"}
	case !there && next.Nodes[0].Address == "":
		return conflict("the first node has no address, so nobody can join it")
	}
	next.setNode(n)
	next.recordStart(n.Incarnation)
	next.retireAll()
	return Result{}
}

// mergeRegistration returns the new registration n, completed with the fields that carry over from old.
func (old *NodeInfo) mergeRegistration(n NodeInfo) NodeInfo {
	n.State = old.State
	n.LeadersOnly = old.LeadersOnly
	if n.Key == (Digest{}) {
		n.Key = old.Key
	}
	n.Starts = old.Starts
	switch {
	case n.Incarnation == old.Incarnation:
		n.Admitted = old.Admitted // the admission is meant for the next incarnation
	case n.Starts > 0:
		n.Starts++
	}
	return n
}

// Started returns how often the node has started from its data folder.
func (n *NodeInfo) Started() uint64 {
	if n.Starts > 0 {
		return n.Starts
	}
	return n.Boot
}

// RaiseBoot raises the boot number of a running node. The node writes the number to its disk first.
// A disk that is restored from a copy therefore has a lower number than the directory, even if the node
// has not restarted since the copy was made.
type RaiseBoot struct {
	Node        string `json:"node"`
	Incarnation string `json:"life"`
	Boot        uint64 `json:"boot"`
}

// countOn applies a [RaiseBoot] to next.
func countOn(next *View, cmd *RaiseBoot) Result {
	n, there := next.Node(cmd.Node)
	switch {
	case !there:
		return notFound("no such node")
	case n.Incarnation != cmd.Incarnation || !n.Active():
		return conflict("another life of the node is registered")
	case n.Boot == 0:
		return conflict("the node has no folder")
	case n.Boot == cmd.Boot:
		return already()
	case n.Boot > cmd.Boot:
		return conflict("the boot number never goes back")
	}
	n.Starts = n.Started() // before Boot changes, because Started may return it
	n.Boot = cmd.Boot
	next.setNode(n)
	return Result{}
}

// setNode inserts n into Nodes, or replaces the node with the same name.
func (v *View) setNode(n NodeInfo) {
	at, there := v.nodeAt(n.Name)
	v.Nodes = slices.Clone(v.Nodes)
	if there {
		v.Nodes[at] = n
	} else {
		v.Nodes = slices.Insert(v.Nodes, at, n)
	}
}

// knowsIncarnation reports whether any node or replica refers to the incarnation.
func (v *View) knowsIncarnation(incarnation string) bool {
	refersToIt := func(n NodeInfo) bool { return n.Incarnation == incarnation || n.Last == incarnation }
	if slices.ContainsFunc(v.Nodes, refersToIt) {
		return true
	}
	for g := range v.Groups() {
		group, _ := v.Group(g)
		if group.contains(func(r ReplicaInfo) bool { return r.Incarnation == incarnation }) {
			return true
		}
	}
	return false
}

// fault returns what is wrong with n by itself, or "".
func (n *NodeInfo) fault() string {
	switch {
	case !cloakroom.ValidName(n.Name):
		return "node: the name must be 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first"
	case n.Incarnation != "" && !validIncarnation(n.Incarnation), n.Last != "" && !validIncarnation(n.Last):
		return "node: the life must be 32 lower-case hex digits"
	case n.Address != "" && !ValidAddress(n.Address):
		return "node: the address must be host:port"
	case n.Zone != "" && !cloakroom.ValidName(n.Zone):
		return "node: malformed zone"
	case n.API != "" && !ValidAddress(n.API):
		return "node: the API's address must be host:port"
	}
	return n.stateFault()
}

// registrationFault returns what is wrong with n as the argument of a [PutNode], or "".
func (n *NodeInfo) registrationFault() string {
	fault := n.fault()
	switch {
	case fault != "":
		return fault
	case n.Incarnation == "":
		return "node: the life must be 32 lower-case hex digits"
	case n.Address == "":
		return "node: the address is missing"
	case n.hasMembershipState() || n.Starts != 0:
		return "node: its state is not for it to say"
	}
	return ""
}

// hasMembershipState reports whether n sets a field about its admission, drain or removal. Only the cluster decides
// those fields.
func (n *NodeInfo) hasMembershipState() bool {
	return n.State != Member || n.LeadersOnly || n.Admitted != 0 || n.Last != "" || n.Removed != 0
}

// nodesFault returns what is wrong with a list of nodes, or "".
func nodesFault(nodes []NodeInfo) string {
	if len(nodes) == 0 || len(nodes) > MaxNodes+MaxRemoved {
		return "nodes: want 1 to " + strconv.Itoa(MaxNodes)
	}
	incarnations := make(map[string]bool, len(nodes))
	notRemoved := 0
	for i := range nodes {
		n := &nodes[i]
		if fault := n.fault(); fault != "" {
			return fault
		}
		switch {
		case i > 0 && nodes[i-1].Name >= n.Name:
			return "nodes: names must ascend"
		case n.Incarnation != "" && incarnations[n.Incarnation], n.Last != "" && incarnations[n.Last]:
			return "nodes: two have one life"
		case n.Address == "" && len(nodes) > 1:
			return "nodes: only a node that is alone may have no address"
		}
		incarnations[n.Incarnation] = true
		incarnations[n.Last] = true
		if n.State != Removed {
			notRemoved++
		}
	}
	if notRemoved == 0 || notRemoved > MaxNodes {
		return "nodes: want 1 to " + strconv.Itoa(MaxNodes)
	}
	return ""
}

func validIncarnation(incarnation string) bool {
	return len(incarnation) == 32 && strings.Trim(incarnation, "0123456789abcdef") == ""
}

const maxAddressBytes = 261 // a host name of 255, ":65535"

// ValidAddress reports whether a is host:port, with a name, an IPv4 address or a bracketed IPv6 address,
// and a port from 1 to 65535. It does not use package net, so that every release gives the same answer.
func ValidAddress(address string) bool {
	at := strings.LastIndexByte(address, ':')
	if at <= 0 || len(address) > maxAddressBytes {
		return false
	}
	host := address[:at]
	port := address[at+1:]
	if inner, bracketed := strings.CutPrefix(host, "["); bracketed {
		inner, closed := strings.CutSuffix(inner, "]")
		if !closed || !strings.Contains(inner, ":") {
			return false
		}
		host = strings.NewReplacer(":", "", "%", "").Replace(inner)
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number > 0 && strconv.FormatUint(number, 10) == port && validHost(host)
}

// validHost reports whether host is made of letters, digits, '.', '-' and '_'.
func validHost(host string) bool {
	for _, c := range []byte(host) {
		lower := 'a' <= c && c <= 'z'
		upper := 'A' <= c && c <= 'Z'
		digit := '0' <= c && c <= '9'
		punctuation := c == '.' || c == '-' || c == '_'
		if !lower && !upper && !digit && !punctuation {
			return false
		}
	}
	return true
}
