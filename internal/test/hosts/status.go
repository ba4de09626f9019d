//go:build linux

package hosts

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"
)

// page fetches a path from the node's operator port. It bypasses the command line, which takes
// longer to start than the node takes to answer, because tests poll often.
func (n *Node) page(path string) ([]byte, error) {
	token, err := os.ReadFile(n.fleet.token("operator"))
	if err != nil {
		return nil, err
	}
	a := send(n.fleet.operators, strings.TrimSpace(string(token)), n.Name, "GET", "https://"+n.Place.Address(Operator)+path, "")
	if a.err != nil || a.code != http.StatusOK {
		return nil, fmt.Errorf("%s: %v", path, a)
	}
	return a.body, nil
}

// getJSON fetches a path from the operator port and decodes it.
func (n *Node) getJSON(path string, into any) error {
	body, err := n.page(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// Group is the entry of `shards list` for the directory or a shard.
type Group struct {
	Shard     int
	Leader    string
	Role      string
	Majority  bool
	Tolerates int
	Members   []struct {
		Node, State string
		Alive       bool
	}
}

// Groups is the state of all Raft groups as one node sees it.
type Groups struct {
	Directory Group
	Shards    []Group
}

// all are the directory and the shards.
func (s *Groups) all() []Group { return append([]Group{s.Directory}, s.Shards...) }

// Groups fetches the state of all Raft groups from the node.
func (n *Node) Groups() (*Groups, error) {
	var s Groups
	err := n.getJSON("/v1/sys/shards", &s)
	if err == nil && len(s.Shards) == 0 {
		err = fmt.Errorf("%s names no shard", n.Name)
	}
	return &s, err
}

// NodeInfo is the entry of `nodes list` for one node.
type NodeInfo struct {
	Name, State, Fingerprint string
	Alive                    bool
	Replicas, Leads          int
	Drain                    *struct {
		Done, Nowhere bool
		Left          int
	}
}

// ListNodes asks a node which nodes there are.
func (n *Node) ListNodes() (map[string]NodeInfo, error) {
	var list struct{ Nodes []NodeInfo }
	if err := n.getJSON("/v1/sys/nodes", &list); err != nil {
		return nil, err
	}
	byName := map[string]NodeInfo{}
	for _, l := range list.Nodes {
		byName[l.Name] = l
	}
	return byName, nil
}

// Settled returns nil if, as the node sees it, every group has a leader and exactly that many
// members, all of them live voters.
func (n *Node) Settled(voters int) error {
	s, err := n.Groups()
	if err != nil {
		return err
	}
	var faults []string
	for i, g := range s.all() {
		sound := 0
		for _, m := range g.Members {
			if m.State == "voter" && m.Alive {
				sound++
			}
		}
		if sound != voters || len(g.Members) != voters || g.Leader == "" || !g.Majority {
			faults = append(faults, fmt.Sprintf("group %d led by %q has %v", i, g.Leader, g.Members))
		}
	}
	if len(faults) > 0 {
		return errors.New(strings.Join(faults, "\n"))
	}
	return nil
}

// Balanced returns nil if, as the node sees it, the shards' replicas and leaders are all on the
// named nodes, and their numbers per node differ by at most one replica and two leaders.
func (n *Node) Balanced(nodes ...string) error {
	s, err := n.Groups()
	if err != nil {
		return err
	}
	replicas, leads := map[string]int{}, map[string]int{}
	for _, g := range s.Shards {
		leads[g.Leader]++
		for _, m := range g.Members {
			replicas[m.Node]++
		}
	}
	if even(replicas, nodes, 1) && even(leads, nodes, 2) {
		return nil
	}
	return fmt.Errorf("replicas %v, leads %v", replicas, leads)
}

// even reports whether the counts of the names differ by at most by, and all other counts are zero.
func even(counts map[string]int, names []string, by int) bool {
	least, most, all := 1<<30, 0, 0
	for _, name := range names {
		least, most, all = min(least, counts[name]), max(most, counts[name]), all+counts[name]
	}
	total := 0
	for _, n := range counts {
		total += n
	}
	return most-least <= by && all == total
}

// AwaitSettled waits until every node that runs sees everything settled, and
// returns how long that took.
func (f *Fleet) AwaitSettled(voters int, timeout time.Duration) time.Duration {
	f.t.Helper()
	return Await(f.t, timeout, func() error {
		for _, name := range f.Names() {
			if err := f.Node(name).Settled(voters); err != nil {
				return fmt.Errorf("at %s: %w", name, err)
			}
		}
		return nil
	})
}
