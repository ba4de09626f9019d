package admin

import (
	"fmt"
	"slices"
	"strings"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/internal/sysapi"
)

const kindRestore = "restore"

// waitsForRestore says how many shards a restore has loaded, and what the others wait for.
func (m *Monitor) waitsForRestore(view *directory.View, peers []contact) *sysapi.Warning {
	text := fmt.Sprintf("the restore has loaded %d of %d shards", len(view.Shards)-view.Unloaded(), len(view.Shards))
	next := &view.Shards[slices.IndexFunc(view.Shards, func(s directory.ShardInfo) bool { return s.InBackup() })]
	source := ""
	if len(next.Replicas) > 0 && view.LogSurvives(&next.Replicas[0]) {
		source = next.Replicas[0].Node
	}
	at := slices.IndexFunc(peers, func(c contact) bool { return strings.HasPrefix(c.name, source+" at ") })
	switch {
	case source == m.cfg.Name:
		return m.waitsToLoad(view, text, peers)
	case source == "":
		return &sysapi.Warning{Kind: kindRestore, Text: text + ", and no node has the backup any more",
			Action: "copy the backup to a running node, and let custodians run `cloakroom recover --from BACKUP` there"}
	case at >= 0 && peers[at].err != nil:
		return &sysapi.Warning{Kind: kindRestore, Text: text + ", and " + source + ", which has the backup, does not answer",
			Action: "start " + source + "; if it is gone for good, copy the backup to another node, and let custodians run `cloakroom recover --gone " + source + " --from BACKUP` there"}
	case at >= 0 && peers[at].WaitsFor != nil && peers[at].WaitsFor.Kind == kindRestore:
		return peers[at].WaitsFor
	}
	return &sysapi.Warning{Kind: kindRestore, Text: text, Action: "run `cloakroom health` at " + source + ", which has the backup"}
}

// waitsToLoad is waitsForRestore on the node that has the backup.
func (m *Monitor) waitsToLoad(view *directory.View, text string, peers []contact) *sysapi.Warning {
	needs := m.cfg.Cluster.RestoreNeeds()
	if needs.ShardBytes > 0 {
		text += fmt.Sprintf(", which take %d MiB each", needs.ShardBytes>>20+1)
	}
	room := fmt.Sprintf("the smallest node has %d MiB for shards besides its reserve", needs.Smallest>>20)
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if n.Active() && slices.ContainsFunc(peers, func(c contact) bool { return c.err != nil && strings.HasPrefix(c.name, n.Name+" at ") }) {
			return &sysapi.Warning{Kind: kindRestore, Text: text + ", and " + n.Name + " does not answer",
				Action: "start " + n.Name + "; if it is gone for good, join another node in its place, and run `cloakroom nodes remove " + n.Name + " --dead`"}
		}
	}
	if slices.ContainsFunc(m.cfg.Cluster.Losses(), func(l cluster.Loss) bool { return l.Stopped && !view.Shards[l.Shard].InBackup() }) {
		return &sysapi.Warning{Kind: kindRestore, Text: text + ", and one of them has lost its majority",
			Action: "let custodians run `cloakroom recover --from BACKUP` at " + m.cfg.Name}
	}
	switch pending := slices.IndexFunc(view.Nodes, func(n directory.NodeInfo) bool { return n.State == directory.Pending }); {
	case needs.TooLarge:
		return &sysapi.Warning{Kind: kindRestore, Text: text + ", and " + room + ", which is too little for one", Action: "raise the memory.limit of that node, and restart it"}
	case needs.Running < needs.Nodes && pending >= 0:
		name := view.Nodes[pending].Name
		return &sysapi.Warning{Kind: kindRestore, Text: fmt.Sprintf("%s, and needs %d nodes, but %s is not admitted yet", text, needs.Nodes, name),
			Action: "let a custodian run `cloakroom nodes admit " + name + " FINGERPRINT`, and likewise for the other new nodes"}
	case needs.Running < needs.Nodes:
		text += fmt.Sprintf(", and needs %d nodes, but has %d running; %s", needs.Nodes, needs.Running, room)
		limit := placement.LimitFor(len(view.Shards), view.Settings.Replication, needs.Running, needs.ShardBytes)
		if limit-placement.Reserve(limit, len(view.Shards)) > needs.Smallest { // otherwise it waits only because of --nodes
			text += fmt.Sprintf(", and with no further node each needs a memory.limit of %d MiB", limit>>20+1)
		}
		return &sysapi.Warning{Kind: kindRestore, Text: text,
			Action: "join more nodes with `cloakroom join-token create`, or restart the running ones with a higher memory.limit"}
	}
	return &sysapi.Warning{Kind: kindRestore, Text: text, Action: "wait while " + m.cfg.Name + " loads them and hands them to the other nodes"}
}
