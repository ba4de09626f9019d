package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/internal/sysapi"
)

const twoNodes = "the cluster is too small to lose a node, because two nodes are no safer than one"

// addWarnings adds the findings that need attention but must not hold up a rolling restart.
func (c *Cluster) addWarnings(r *Report) {
	if c.Unclaimed.ClaimsStopped {
		r.warn("unclaimed", "", "nearly none of the latest sign-ups was claimed; "+UnclaimedText(c.Unclaimed),
			"make your application claim each sign-up, and claim the people of its recent rows now")
	}
	switch members := c.topology().Members(); {
	case c.replication() == 1:
		r.warn("no-redundancy", "", "cluster.replication is 1, so each shard stops with its node", "drain a node before you stop it")
	case members == 2:
		r.warn("no-redundancy", "", twoNodes, "join nodes until there are three")
	case members < 3:
		r.warn("no-redundancy", "", "the cluster is too small to lose a node", "join nodes until there are three")
	}
	if c.Recovery == "none" && c.Stage != "" {
		r.warn("memory-only", "", "recovery.mode is none, so a stop of all nodes loses every subject", "if you did not choose that, see docs/operate/upgrade.md")
	}
	if c.LedgerLimit > 0 && c.Ledger > c.LedgerLimit/5*4 {
		r.warn("ledger", "", "the ledger of erasures is more than 80% full", "see CloakroomLedgerNearlyFull in docs/operate/alerts.md")
	}
	if c.ClockSkew {
		r.warn("clock", "", "the clocks disagree, so nothing expires", "synchronize them")
	}
	for _, n := range c.Nodes {
		for _, w := range n.Warnings {
			problem := w.Kind == sysapi.WarnMemoryFull || w.Kind == sysapi.WarnReplicaStopped || w.Kind == sysapi.WarnFileDamaged && r.Has("shard-stopped") ||
				w.Kind == sysapi.WarnAudit && c.checkup(n.Name).Refusal == "audit-unavailable"
			repeated := slices.ContainsFunc(r.Warnings, func(f Finding) bool { return f.Code == sysapi.WarnBudget && f.Text == w.Text })
			if !problem && !repeated {
				r.warn(w.Kind, n.Name, w.Text, w.Action)
			}
		}
	}
	c.warnOfVersions(r)
	for _, n := range c.List {
		if n.Drain != nil && n.Drain.LeadersOnly {
			r.warn("draining", n.Name, n.Name+" is set to drain its leaders",
				"to let it lead again, run `cloakroom nodes drain "+n.Name+" --cancel`")
		} else if n.Drain != nil {
			text := n.Name + " is set to drain"
			if n.Drain.Done && n.Drain.Left == 0 {
				text += ", and is empty"
			} else if n.Drain.Nowhere && n.Drain.Shortage == nil {
				text += ", but keeps replicas until another node joins or returns"
			}
			r.warn("draining", n.Name, text, "remove it when it is empty, or run `cloakroom nodes drain "+n.Name+" --cancel`")
		}
	}
	c.warnOfOldDisks(r)
	// The console shows only the first few warnings, and this one may mean that data is being destroyed.
	if at := slices.IndexFunc(r.Warnings, func(f Finding) bool { return f.Code == sysapi.WarnUnusualWrites }); at > 0 {
		r.Warnings = slices.Concat(r.Warnings[at:at+1], r.Warnings[:at], r.Warnings[at+1:])
	}
}

// UnclaimedText says how many people wait for a claim.
func UnclaimedText(u sysapi.Unclaimed) string {
	return fmt.Sprintf("provisional people who expire without a claim: %d, the first at %s", u.People, u.First.Format(time.RFC3339))
}

func (c *Cluster) warnOfVersions(r *Report) {
	if c.Checkup == nil && c.Stage != "" {
		r.warn("older-node", c.Node, c.Node+" runs an older release, which knows less about the other nodes", "ask an upgraded node for a full answer")
	}
	var others []string
	for _, n := range c.Nodes {
		if n.Version != "" && n.Version != c.Version {
			others = append(others, n.Name+" runs "+n.Version)
		}
	}
	if len(others) > 0 {
		r.warn("mixed-versions", "", c.Node+" runs "+c.Version+", but "+strings.Join(others, ", "), "finish the upgrade")
	} else if c.Level < c.NewestLevel {
		r.warn("old-level", "", fmt.Sprintf("the upgrade is not finished: the cluster is at level %d, so it lacks the newer fixes and features", c.Level),
			"once every node is upgraded and you will not go back, run `cloakroom settings set level "+fmt.Sprint(c.NewestLevel)+"`")
	}
}
