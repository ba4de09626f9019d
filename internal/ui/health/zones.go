package health

import (
	"maps"
	"slices"
	"strings"

	"cloakroom/internal/healthcode"
)

// warnOfZones warns of the shards that the loss of one zone would stop, in a cluster with enough zones to avoid that.
func (c *Cluster) warnOfZones(r *Report) {
	zones := map[string]bool{}
	for _, n := range c.List {
		if n.Zone != "" && n.State != "pending" && n.State != "removed" {
			zones[n.Zone] = true
		}
	}
	if len(zones) < 3 {
		return
	}
	moving := c.assess("").Moving
	for _, zone := range slices.Sorted(maps.Keys(zones)) {
		c.warnOfDirectoryZone(r, zone)
		var weak groups
		var needRoom []string
		for i := range c.Shards {
			s := &c.Shards[i]
			all, count := voters(&s.GroupStatus), map[string]int{}
			for _, node := range all {
				count[c.listed(node).Zone]++
			}
			if len(all) < 3 || count[zone] <= len(all)/2 || slices.Contains(moving, groupID(s.Shard)) {
				continue
			}
			weak.add(s.Shard)
			unused := slices.DeleteFunc(slices.Sorted(maps.Keys(zones)), func(z string) bool { return count[z] > 0 })
			if choice := "zone " + strings.Join(unused, " or "); !slices.Contains(needRoom, choice) {
				needRoom = append(needRoom, choice)
			}
		}
		if weak.some() {
			r.addFinding(healthcode.ZoneMajority, "",
				"most replicas of "+weak.String()+" are in zone "+zone+", so the loss of that zone would make people unavailable",
				"if no replicas are moving, make room in "+strings.Join(needRoom, ", and in ")+": start or join a node there, or raise memory.limit there")
		}
	}
}

// warnOfDirectoryZone warns if a zone has two of the directory's three votes. Placement spreads five votes by itself, but not three.
func (c *Cluster) warnOfDirectoryZone(r *Report, zone string) {
	inZone := slices.DeleteFunc(voters(&c.Directory), func(node string) bool { return c.listed(node).Zone != zone })
	if len(voters(&c.Directory)) == 3 && c.topology().DirectoryVoters == 3 && len(inZone) > 1 {
		r.addFinding(healthcode.ZoneMajority, "", "most voters of the directory are in zone "+zone+", so the loss of that zone would stop the cluster",
			"while all nodes run, move a vote with `cloakroom nodes drain "+slices.Max(inZone)+"`, and then end that drain with --cancel")
	}
}
