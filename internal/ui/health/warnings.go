package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

const twoNodes = "the cluster is too small to lose a node, because two nodes are no safer than one"

// addWarnings adds the findings that need attention but must not hold up a rolling restart.
func (c *Cluster) addWarnings(r *Report) {
	if c.Unclaimed.ClaimsStopped {
		r.addFinding(healthcode.Unclaimed, "", "nearly none of the latest sign-ups was claimed; "+UnclaimedText(c.Unclaimed),
			"make your application claim each sign-up, and claim the people of its recent rows now")
	}
	c.warnOfRetention(r)
	switch members := c.topology().Members(); {
	case c.replication() == 1:
		r.addFinding(healthcode.NoRedundancy, "", "cluster.replication is 1, so each shard stops with its node", "drain a node before you stop it")
	case members == 2:
		r.addFinding(healthcode.NoRedundancy, "", twoNodes, "join nodes until there are three")
	case members < 3:
		r.addFinding(healthcode.NoRedundancy, "", "the cluster is too small to lose a node", "join nodes until there are three")
	}
	c.noteMemoryOnly(r)
	if c.LedgerLimit > 0 && c.Ledger > c.LedgerLimit/5*4 {
		r.addFinding(healthcode.Ledger, "", "the ledger of erasures is more than 80% full", "see CloakroomLedgerNearlyFull in docs/operate/alerts.md")
	}
	if c.ClockSkew {
		r.addFinding(healthcode.Clock, "", "the clocks disagree, so nothing expires", "synchronize them")
	}
	for _, n := range c.Nodes {
		for _, w := range n.Warnings {
			repeated := slices.ContainsFunc(r.Warnings, func(f Finding) bool { return f.Is(healthcode.Budget) && f.Text == w.Text })
			if !c.isReportedAsProblem(r, n.Name, w) && !repeated {
				r.addWarning(Finding{Code: w.Kind, Node: n.Name, Text: w.Text, Action: w.Action})
			}
		}
	}
	c.warnOfVersions(r)
	for _, n := range c.List {
		if n.Drain != nil && n.Drain.LeadersOnly {
			r.addFinding(healthcode.Draining, n.Name, n.Name+" is set to drain its leaders",
				"to let it lead again, run `cloakroom nodes drain "+n.Name+" --cancel`")
		} else if n.Drain != nil {
			text := n.Name + " is set to drain"
			if n.Drain.Done && n.Drain.Left == 0 {
				text += ", and is empty"
			} else if n.Drain.Nowhere && n.Drain.Shortage == nil {
				text += ", but keeps replicas until another node joins or returns"
			}
			r.addFinding(healthcode.Draining, n.Name, text, "remove it when it is empty, or run `cloakroom nodes drain "+n.Name+" --cancel`")
		}
	}
	c.warnOfOldDisks(r)
	// The console shows only the first few warnings, and this one may mean that data is being destroyed.
	if at := slices.IndexFunc(r.Warnings, func(f Finding) bool { return f.Is(healthcode.UnusualWrites) }); at > 0 {
		r.Warnings = slices.Concat(r.Warnings[at:at+1], r.Warnings[:at], r.Warnings[at+1:])
	}
}

// isReportedAsProblem reports whether a problem takes the place of a node's warning.
func (c *Cluster) isReportedAsProblem(r *Report, node string, w sysapi.Warning) bool {
	switch {
	case w.Is(healthcode.FileDamaged):
		return r.HasProblem(healthcode.ShardStopped)
	case w.Is(healthcode.Audit):
		return c.checkup(node).Refusal == "audit-unavailable"
	}
	return w.Is(healthcode.MemoryFull, healthcode.ReplicaStopped, healthcode.WritesRefused)
}

// warnOfRetention reports the values that expire within 30 days because of a change of the schema.
func (c *Cluster) warnOfRetention(r *Report) {
	if c.Expiring == nil {
		return
	}
	for _, f := range c.Expiring.Fields {
		if f.Outdated > 0 {
			text := fmt.Sprintf("values of %s that expire within 30 days, because they were written before its retention became longer: %d", f.Field, f.Outdated)
			r.addFinding(healthcode.Retention, "", text,
				`to keep them, write them again with export and import --update, as "Lengthen a retention" in docs/govern/retention.md says`)
		}
		if f.Shortened > 0 {
			text := fmt.Sprintf("the shorter retention of %s applies from %s, and ends %d of its values within 30 days", f.Field, f.From.Format(time.RFC3339), f.Shortened)
			r.addFinding(healthcode.Retention, "", text,
				"to keep them, apply the retention with which they were written, using `cloakroom schema sync` before that time")
		}
	}
}

// UnclaimedText says how many people wait for a claim.
func UnclaimedText(u sysapi.Unclaimed) string {
	return fmt.Sprintf("provisional people who expire without a claim: %d, the first at %s", u.People, u.First.Format(time.RFC3339))
}

func (c *Cluster) warnOfVersions(r *Report) {
	var others []string
	for _, n := range c.Nodes {
		if n.Version != "" && n.Version != c.Version {
			others = append(others, n.Name+" runs "+n.Version)
		}
	}
	if len(others) > 0 {
		r.addFinding(healthcode.MixedVersions, "", c.Node+" runs "+c.Version+", but "+strings.Join(others, ", "), "finish the upgrade")
	}
	if c.Level < c.NewestLevel {
		text := fmt.Sprintf("the cluster is still at level %d, so it lacks the newer fixes and features", c.Level)
		if c.Checkup != nil && len(c.Checkup.LevelHolds) > 0 {
			text += ". The level rises by itself, but " + strings.Join(c.Checkup.LevelHolds, ", and ")
		}
		r.addFinding(healthcode.OldLevel, "", text,
			"upgrade any node or backup job that runs an older program, and wait; if there is none, to give up the way back now, run `cloakroom settings set level "+fmt.Sprint(c.NewestLevel)+"`")
	}
}
