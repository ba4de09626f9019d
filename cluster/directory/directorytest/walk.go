// Package directorytest generates random histories of directory commands, so that tests can check
// invariants in every reachable state. Create a [Walk] with [New], and then repeatedly pass the
// result of [Walk.Draw] to [Walk.Feed].
package directorytest

import (
	"bytes"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// Walk is one history of commands, applied to its own machine. It is not safe for concurrent use.
type Walk struct {
	Machine *directory.Machine
	Choose  func(n int) int // returns a number from 0 to n-1
	Fed     [][]byte        // every command, in order

	lastID        int      // number of replica and incarnation IDs generated so far
	registrations [][]byte // the accepted commands in Fed that registered a node or a replica
}

// New returns a walk over a cluster of one node with the given number of shards. The walk takes all
// its random choices from choose.
func New(shards, replication int, choose func(n int) int) *Walk {
	w := &Walk{Machine: directory.New(), Choose: choose}
	n1 := directory.NodeInfo{Name: "n1", Incarnation: w.Incarnation(), Address: "n1.test:7100"}
	group := func() directory.GroupInfo {
		r := w.replica(n1)
		r.State = directory.Voter
		return directory.GroupInfo{Generation: 1, Replicas: []directory.ReplicaInfo{r}}
	}
	init := &directory.Init{ClusterID: directory.ID{1}, Nodes: []directory.NodeInfo{n1}, Directory: group(),
		Settings: directory.Settings{Replication: replication, RecoveryMode: "none", LeaseMillis: 3000}}
	for i := range shards {
		init.Shards = append(init.Shards, directory.ShardInfo{ID: cloakroom.ShardID(i), GroupInfo: group()})
	}
	if got := w.Apply(&directory.Command{Init: init}); got.Code != directory.Done {
		panic("directorytest: init refused: " + got.Detail)
	}
	return w
}

// View returns the newest view.
func (w *Walk) View() *directory.View { return w.Machine.Load() }

// Apply encodes a command and applies it.
func (w *Walk) Apply(cmd *directory.Command) directory.Result {
	data, err := cmd.Append(nil)
	if err != nil {
		panic("directorytest: " + err.Error())
	}
	return w.Feed(data)
}

// Feed applies an encoded command.
func (w *Walk) Feed(data []byte) directory.Result {
	w.Fed = append(w.Fed, data)
	result := w.Machine.Apply(uint64(len(w.Fed)), data)
	registers := bytes.Contains(data, []byte(`"add_replica"`)) || bytes.Contains(data, []byte(`"put_node"`)) ||
		bytes.Contains(data, []byte(`"use_join_token"`)) || bytes.Contains(data, []byte(`"refound_group"`))
	if registers && result.Code == directory.Done {
		w.registrations = append(w.registrations, data)
	}
	return result
}

// Incarnation returns a new, unused incarnation ID.
func (w *Walk) Incarnation() string {
	w.lastID++
	return fmt.Sprintf("%032x", w.lastID)
}

// replica returns a replica on n with a new identity, in the state Preparing.
func (w *Walk) replica(n directory.NodeInfo) directory.ReplicaInfo {
	w.lastID++
	return directory.ReplicaInfo{ID: fmt.Sprintf("r-%d", w.lastID), Address: fmt.Sprintf("at-%d", w.lastID),
		Node: n.Name, Incarnation: n.Incarnation, State: directory.Preparing}
}

// Join returns the command that registers a new incarnation of the named node, based on view v.
func (w *Walk) Join(v *directory.View, name string) *directory.Command {
	old, _ := v.Node(name)
	n := directory.NodeInfo{Name: name, Incarnation: w.Incarnation(), Address: name + ".test:7100", Boot: old.Boot}
	if old.Boot > 0 || name == "n2" || name == "n4" {
		n.Boot++ // it has a folder
	}
	return &directory.Command{PutNode: &directory.PutNode{Replaces: old.LastIncarnation(), Node: n}}
}

// Add returns the command that adds a replica of g on node n, with a new identity.
func (w *Walk) Add(v *directory.View, g directory.GroupID, n directory.NodeInfo) *directory.Command {
	return &directory.Command{AddReplica: &directory.AddReplica{Group: g, Seen: v.Epoch, Replica: w.replica(n)}}
}

// Set returns the command that moves a replica to a state.
func Set(g directory.GroupID, id string, state directory.ReplicaState) *directory.Command {
	return &directory.Command{SetReplica: &directory.SetReplica{Group: g, ID: id, State: state}}
}

// Drop returns the command that forgets a replica.
func Drop(g directory.GroupID, id string) *directory.Command {
	return &directory.Command{DropReplica: &directory.DropReplica{Group: g, ID: id}}
}

// Draw returns a random encoded command from a node whose view is v, which may be stale.
// The command may be valid, invalid, or a repeat of an earlier one.
func (w *Walk) Draw(v *directory.View) []byte {
	switch {
	case w.Choose(8) == 0:
		return w.Fed[w.Choose(len(w.Fed))]
	case len(w.registrations) > 0 && w.Choose(8) == 0:
		return w.registrations[w.Choose(len(w.registrations))] // a long-delayed duplicate
	}
	g := directory.GroupID(w.Choose(len(v.Shards) + 2)) // one more than there are
	var cmd *directory.Command
	switch w.Choose(12) {
	case 0:
		cmd = w.Join(v, fmt.Sprintf("n%d", 1+w.Choose(5)))
	case 1:
		cmd = w.inconsistent(v)
	case 2, 3:
		cmd = w.Add(v, g, v.Nodes[w.Choose(len(v.Nodes))])
	case 4, 5:
		states := []directory.ReplicaState{directory.Voter, directory.Leaving, directory.Voter, directory.Preparing}
		cmd = Set(g, w.anyID(v, g), states[w.Choose(len(states))])
	case 6:
		cmd = Drop(w.leaving(v, g))
	case 7:
		cmd = w.Erasures(v)
	case 8, 9:
		cmd = w.membership(v)
	case 10:
		n := v.Nodes[w.Choose(len(v.Nodes))]
		r := w.replica(n)
		r.State = directory.Voter
		cmd = &directory.Command{RefoundGroup: &directory.RefoundGroup{Group: g, Seen: v.Epoch, Replica: r}}
	default:
		cmd = &directory.Command{NextSealing: &directory.NextSealing{}}
	}
	data, err := cmd.Append(nil)
	if err != nil {
		panic("directorytest: " + err.Error())
	}
	return data
}

// membership returns a random command about join tokens or node membership. It draws from few
// names and tokens, so that commands often collide.
func (w *Walk) membership(v *directory.View) *directory.Command {
	name := fmt.Sprintf("n%d", 1+w.Choose(5))
	key := directory.Digest{name[1], byte(w.Choose(2))}
	hash, at := directory.Digest{byte(1 + w.Choose(20))}, int64(1000+50*w.Choose(20))
	switch w.Choose(10) {
	case 0, 1:
		return &directory.Command{PutJoinToken: &directory.PutJoinToken{At: at,
			Token: directory.JoinToken{Hash: hash, Expires: at + 500, By: "operator"}}}
	case 2, 3, 4:
		return &directory.Command{UseJoinToken: &directory.UseJoinToken{Hash: w.anyToken(v, hash), At: at,
			Node: directory.NodeInfo{Name: name, Address: name + ".test:7100", Key: key}}}
	case 5, 6:
		if keyed := slices.IndexFunc(v.Nodes, func(n directory.NodeInfo) bool { return n.Key != directory.Digest{} }); keyed >= 0 {
			name, key = v.Nodes[keyed].Name, v.Nodes[keyed].Key
		}
		return &directory.Command{AdmitNode: &directory.AdmitNode{Name: name, Key: key, At: at}}
	case 7, 8:
		return &directory.Command{DrainNode: &directory.DrainNode{Name: name, LeadersOnly: w.Choose(3) == 0, Cancel: w.Choose(3) == 0}}
	default:
		return &directory.Command{RemoveNode: &directory.RemoveNode{Name: name, Dead: w.Choose(2) == 0}}
	}
}

// anyToken usually returns the hash of one of v's join tokens, and sometimes other.
func (w *Walk) anyToken(v *directory.View, other directory.Digest) directory.Digest {
	if len(v.JoinTokens) == 0 || w.Choose(8) == 0 {
		return other
	}
	return v.JoinTokens[w.Choose(len(v.JoinTokens))].Hash
}

// Erasures returns a command that records a few erasures, each of declared fields or of a whole
// subject. It draws from few subjects, so that erasures often collide.
func (w *Walk) Erasures(v *directory.View) *directory.Command {
	cmd := &directory.RecordErasures{Entries: make([]directory.Erasure, 1+w.Choose(4))}
	for i := range cmd.Entries {
		e := &cmd.Entries[i]
		*e = directory.Erasure{Subject: cloakroom.RecordToken{byte(1 + w.Choose(6))}, Shard: cloakroom.ShardID(w.Choose(len(v.Shards))),
			Generation: 1, Index: uint64(1 + w.Choose(30)), At: int64(w.Choose(1000))}
		for _, f := range v.Schema.Fields {
			if w.Choose(2) == 0 {
				e.Fields = append(e.Fields, f.Number)
			}
		}
	}
	return &directory.Command{RecordErasures: cmd}
}

// inconsistent returns a command whose arguments contradict the state.
func (w *Walk) inconsistent(v *directory.View) *directory.Command {
	some, other := v.Nodes[w.Choose(len(v.Nodes))], v.Nodes[w.Choose(len(v.Nodes))]
	g := directory.GroupID(w.Choose(len(v.Shards) + 1))
	switch w.Choose(4) {
	case 0: // a new address within one incarnation
		return &directory.Command{PutNode: &directory.PutNode{Replaces: some.Incarnation,
			Node: directory.NodeInfo{Name: some.Name, Incarnation: some.Incarnation, Address: "b.test:1"}}}
	case 1: // replaces another node's incarnation
		cmd := w.Join(v, some.Name)
		cmd.PutNode.Replaces = other.Incarnation
		return cmd
	case 2: // a replica on an unknown node, or with another node's incarnation
		return w.Add(v, g, directory.NodeInfo{Name: fmt.Sprintf("n%d", 1+w.Choose(7)), Incarnation: other.Incarnation})
	default: // a replica with another replica's address
		cmd := w.Add(v, g, some)
		if _, r, ok := v.Replica(w.anyID(v, g)); ok {
			cmd.AddReplica.Replica.Address = r.Address
		}
		return cmd
	}
}

// leaving returns a random leaving replica of any group, or else falls back to anyID for g.
func (w *Walk) leaving(v *directory.View, g directory.GroupID) (directory.GroupID, string) {
	for h := range v.Groups() {
		group, _ := v.Group(h)
		for _, r := range group.Replicas {
			if r.State == directory.Leaving && w.Choose(2) == 0 {
				return h, r.ID
			}
		}
	}
	return g, w.anyID(v, g)
}

// anyID returns the server ID of a random replica of g, or sometimes an unknown ID.
func (w *Walk) anyID(v *directory.View, g directory.GroupID) string {
	group, _ := v.Group(g)
	if len(group.Replicas) == 0 || w.Choose(10) == 0 {
		return "r-nobody"
	}
	return group.Replicas[w.Choose(len(group.Replicas))].ID
}
