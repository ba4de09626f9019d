package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cloakroom/cluster/placement"
	"cloakroom/internal/sysapi"
)

// shortage describes the room that the cluster lacks, or returns nil. outgrown is [placement.Shortage.Outgrown].
func (m *Monitor) shortage(ctx context.Context) (_ *sysapi.Shortage, outgrown map[string]int64) {
	s, remedy := m.cfg.Cluster.Shortage(ctx)
	if len(s.Compacting) == 0 { // otherwise the shards are smaller than they seem
		outgrown = s.Outgrown
	}
	return shortageOf(&s, remedy()), outgrown
}

func shortageOf(s *placement.Shortage, remedy placement.Remedy) *sysapi.Shortage {
	if s.Bytes == 0 {
		return nil
	}
	doc := &sysapi.Shortage{Bytes: s.Bytes, Text: shortageText(s), Action: remedyText(s, remedy)}
	if len(s.Compacting) > 0 {
		doc.Action = sysapi.AwaitCompaction
	}
	for _, g := range s.Missing {
		if shard, _ := g.Shard(); s.Without == "" {
			doc.Shards = append(doc.Shards, int(shard))
		}
	}
	return doc
}

func shortageText(s *placement.Shortage) string {
	lacks := fmt.Sprintf("no room for %d MiB of replicas", mebibytes(s.Bytes))
	switch {
	case s.Without != "":
		return "if " + s.Without + " were lost, the other nodes would have " + lacks
	case len(s.Missing) > 0:
		return "the running nodes have " + lacks
	case len(s.Undrained) > 0:
		return "the drain of " + strings.Join(slices.Sorted(maps.Keys(s.Undrained)), ", ") + " cannot finish, because the other nodes have " + lacks
	}
	return "the record memory of " + strings.Join(s.Full, ", ") + " is nearly full, and no replica can move to a node with room"
}

func remedyText(s *placement.Shortage, r placement.Remedy) string {
	var ways []string
	if len(s.Disks) > 0 {
		ways = append(ways, "make room on the disk of "+strings.Join(s.Disks, ", "))
	}
	if len(r.Join) > 0 {
		nodes, zones := "1 more node", "zone "
		if len(r.Join) > 1 {
			nodes, zones = fmt.Sprint(len(r.Join), " more nodes"), "zones "
		}
		if !slices.Contains(r.Join, "") {
			nodes += " (in " + zones + strings.Join(r.Join, ", ") + ")"
		}
		ways = append(ways, "join "+nodes+" with as much memory as "+r.Like)
	}
	if len(r.Raise) > 0 {
		way := fmt.Sprintf("raise memory.limit to at least %dMiB on %s, and restart one node at a time", mebibytes(r.Limit), strings.Join(r.Raise, ", "))
		if slices.ContainsFunc(s.Full, func(node string) bool { return !slices.Contains(r.Raise, node) }) {
			way += ", so that replicas can move there"
		}
		ways = append(ways, way)
	}
	if len(ways) == 0 {
		ways = append(ways, "join nodes that have more memory than the present ones")
	}
	text := strings.Join(ways, "; or ")
	if len(s.Down) > 0 && s.Without == "" {
		return "start " + strings.Join(s.Down, ", ") + "; if you cannot, " + text
	}
	return text
}

// mebibytes rounds up.
func mebibytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }
