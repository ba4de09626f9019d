package clustercmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
)

// shardRows returns a table of the groups, with the directory first. It has a column for read replicas only if there
// are any.
func shardRows(document []byte) ([][]string, error) {
	var s nodeStatus
	var public client.Public
	if err := errors.Join(json.Unmarshal(document, &s), json.Unmarshal(document, &public)); err != nil {
		return nil, err
	}
	if public.Sealed {
		return nil, cloakroom.ErrSealed // a sealed node knows no shards
	}
	hasReadReplicas := slices.ContainsFunc(s.Shards, func(g sysapi.ShardStatus) bool { return len(g.ReadReplicas) > 0 })
	var rows [][]string
	add := func(cells []string, readReplicas, note string) {
		if hasReadReplicas {
			cells = append(cells, readReplicas)
		}
		rows = append(rows, append(cells, note))
	}
	add([]string{"shard", "leader", "role here", "tolerates", "lag", "subjects", "replicas"}, "read replicas", "")
	add(s.groupCells("directory", s.role(&s.Directory), "", &s.Directory), "", s.Directory.Parked)
	for i := range s.Shards {
		shard := &s.Shards[i]
		if shard.Unloaded {
			add([]string{fmt.Sprint(i), "", "", "", "", "not loaded yet", ""}, "", "")
			continue
		}
		subjects := "not known here"
		if s.holds(shard) {
			subjects = fmt.Sprint(shard.Subjects)
		}
		role := s.role(&shard.GroupStatus)
		if role == roleAbsent && s.holds(shard) {
			role = "read replica"
		}
		add(s.groupCells(fmt.Sprint(i), role, subjects, &shard.GroupStatus), readReplicasText(shard), shard.Parked)
	}
	return rows, nil
}

// holds reports whether this node has a replica or a read replica of a shard.
func (s *nodeStatus) holds(shard *sysapi.ShardStatus) bool {
	here := func(r sysapi.ReadReplicaStatus) bool { return r.Node == s.Node && !r.Leaving }
	return shard.Role != roleAbsent || slices.ContainsFunc(shard.ReadReplicas, here)
}

// role returns the role of this node's replica in g.
func (s *nodeStatus) role(g *sysapi.GroupStatus) string {
	completeHere := func(m sysapi.MemberStatus) bool { return m.Complete && m.Node == s.Node }
	if slices.ContainsFunc(g.Members, completeHere) {
		return "non-voter"
	}
	return g.Role
}

// groupCells returns the cells that the directory and the shards have in common.
func (s *nodeStatus) groupCells(name, role, subjects string, g *sysapi.GroupStatus) []string {
	var members []string
	for _, m := range g.Members {
		members = append(members, s.memberText(m))
	}
	losses := nodesWord(g.Tolerates)
	switch {
	case !g.Majority:
		losses = "no majority"
	case g.Leader == "":
		losses = "not known"
	}
	leader := cmp.Or(g.Leader, "unknown")
	return []string{name, leader, role, losses, fmt.Sprint(g.Lag), subjects, strings.Join(members, ", ")}
}

func (s *nodeStatus) memberText(m sysapi.MemberStatus) string {
	text := m.Node
	if m.Complete {
		text += " non-voter"
	} else if m.State != "voter" {
		text += " " + m.State
	}
	diskFailed := func(n sysapi.NodeStatus) bool { return n.Name == m.Node && n.DiskFailed() }
	switch {
	case slices.ContainsFunc(s.Nodes, diskFailed):
		text += " (disk failed)"
	case !m.Alive:
		text += " (not heard of)"
	case m.NotWorking:
		text += " (not working)"
	}
	return text
}

// readReplicasText names the nodes of a shard's read replicas, in order, and says which do not answer reads.
func readReplicasText(shard *sysapi.ShardStatus) string {
	var all []string
	for _, r := range shard.ReadReplicas {
		text := r.Node
		switch {
		case r.Leaving:
			text += " leaving"
		case !r.Alive:
			text += " (not heard of)"
		case !r.Ready:
			text += " (not ready)"
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}
