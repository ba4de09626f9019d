package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/internal/sysapi"
)

// Wiping a disk and accepting a loss cannot be undone. The functions here advise neither while
// a folder may hold the last copy of a shard. `cloakroom status` prints the same advice.

func (r *Report) addRestored(since time.Time) {
	r.problem("restored", "", "the cluster was restored, and shows no value because erasures from "+since.Format(time.RFC3339)+" on are unknown",
		"repeat the later erasures, revocations and flags, then let custodians run `cloakroom recover --accept-unknown-erasures`, or restart `up` with that flag")
}

func (c *Cluster) judgeDuplicates(r *Report) {
	for _, d := range c.Duplicates {
		if d.Counted {
			r.problem("duplicates", "", DuplicatesText(d), "list them with `cloakroom duplicates`, which needs the action rights; then change or erase the field of all but one, which needs the action update")
		} else {
			r.warn("uncounted", "", DuplicatesText(d), "ask again; the count needs every shard")
		}
	}
}

// DuplicatesText says how many values of a unique field are shared after a restore or a recovery, or that it is not checked yet.
func DuplicatesText(d sysapi.Duplicates) string {
	if !d.Counted {
		return "after a restore or a recovery, the unique field " + d.Field + " is not checked yet"
	}
	return fmt.Sprintf("after a restore or a recovery, the unique field %s has duplicates (shared values: %d, people who have them: %d)", d.Field, d.Values, d.People)
}

// Counting reports whether the node still counts duplicates, and nothing keeps it from finishing.
func (c *Cluster) Counting() bool {
	return slices.ContainsFunc(c.Duplicates, func(d sysapi.Duplicates) bool { return !d.Counted }) &&
		!slices.ContainsFunc(c.Shards, func(s sysapi.ShardStatus) bool { return !s.Majority })
}

func (c *Cluster) judgeLosses(r *Report) {
	var stopped, lost groups
	for _, l := range c.Losses {
		if l.Stopped {
			stopped.add(l.Shard)
		} else {
			lost.add(l.Shard)
		}
	}
	if stopped.some() {
		r.problem("shard-stopped", "", "the majority of "+stopped.String()+" is lost for good"+c.damagedFiles(), StoppedShardAdvice(c.Unwiped))
	}
	if lost.some() {
		r.problem("loss", "", lost.String()+" may have lost subjects", LossAdvice(c.Losses))
	}
}

// damagedFiles returns what the nodes report about damaged files, as the end of a sentence.
func (c *Cluster) damagedFiles() (text string) {
	for _, n := range c.Nodes {
		for _, w := range n.Warnings {
			if w.Kind == sysapi.WarnFileDamaged {
				text += ", and " + w.Text
			}
		}
	}
	return text
}

// refusesForLoss reports whether a node refuses requests only because every shard is stopped.
// Starting other nodes does not help then.
func (c *Cluster) refusesForLoss(refusal string) bool {
	return refusal == "unavailable" && len(c.Losses) == len(c.Shards) && !slices.ContainsFunc(c.Losses, func(l sysapi.Loss) bool { return !l.Stopped })
}

// StoppedShardAdvice says what to do about a stopped shard. unwiped names the nodes whose old
// disks may hold a copy.
func StoppedShardAdvice(unwiped []string) string {
	if len(unwiped) > 0 {
		return "run `cloakroom recover`; if it finds no copy, run it with --from for each old folder of " + strings.Join(unwiped, ", ") +
			" and each backup; record a disk that is destroyed with `cloakroom nodes wiped NAME`"
	}
	return "run `cloakroom recover`, with --from if you have a backup; only if it finds no copy anywhere, run `cloakroom shards accept-loss`"
}

// LossAdvice says what to do about a shard that serves again and may lack subjects.
func LossAdvice(losses []sysapi.Loss) string {
	if anyStopped(losses) {
		return "see to the stopped shards first" // accept-loss would give them up too
	}
	return "restore what you can (docs/operate/recovery.md), then run `cloakroom shards accept-loss`"
}

// WhyKeepOldDisks describes the needed data that a removed node's disk may still hold. It returns ""
// if the disk can be wiped.
func WhyKeepOldDisks(losses []sysapi.Loss, all *sysapi.GroupsStatus) string {
	switch {
	case anyStopped(losses), !all.Directory.Majority, slices.ContainsFunc(all.Shards, func(s sysapi.ShardStatus) bool { return !s.Majority }):
		return "the last copy of a shard"
	case len(losses) > 0:
		return "writes that the recovery lacks"
	}
	return ""
}

func anyStopped(losses []sysapi.Loss) bool {
	return slices.ContainsFunc(losses, func(l sysapi.Loss) bool { return l.Stopped })
}

// warnOfOldDisks names the disks that removed or replaced nodes have left behind.
func (c *Cluster) warnOfOldDisks(r *Report) {
	needed := WhyKeepOldDisks(c.Losses, &c.GroupsStatus)
	for _, name := range c.Unwiped {
		disk, member := "the disk of the removed node "+name, slices.ContainsFunc(c.Nodes, func(n sysapi.NodeStatus) bool { return n.Name == name })
		if member {
			disk = "an earlier disk of " + name + ", from before its recovery or replacement,"
		}
		switch {
		case needed != "":
			r.warn("unwiped", name, disk+" may hold "+needed, "keep it until no shard is stopped or has a loss")
		case member:
			r.warn("unwiped", name, disk+" may still hold files",
				"do not wipe the disk that "+name+" uses now; wipe the earlier one if there is one and no cluster still runs on it, then run `cloakroom nodes wiped "+name+"`"+saveAuditLog)
		default:
			r.warn("unwiped", name, disk+" may still hold files", "wipe it, then run `cloakroom nodes wiped "+name+"`"+saveAuditLog)
		}
	}
}

const saveAuditLog = "; before you wipe, copy its audit log into audit-removed/NAME/ beside another node's log, and its own audit-removed too"
