package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/topology"
)

// Wiping a disk and accepting a loss cannot be undone. The functions here advise neither while
// a folder may hold the last copy of a shard. `cloakroom status` prints the same advice.

func (r *Report) addRestored(since time.Time, earlier *sysapi.EarlierRestore) {
	text := "the cluster was restored, and shows no value because erasures from " + since.Format(time.RFC3339) + " on are unknown"
	if earlier != nil {
		text += "; " + strings.TrimSuffix(earlier.String(), ".")
	}
	r.addFinding(healthcode.Restored, "", text,
		"repeat the later erasures, revocations and flags, then let custodians run `cloakroom recover --accept-unknown-erasures`, or restart `up` with that flag")
}

func (c *Cluster) judgeDuplicates(r *Report) {
	for _, d := range c.Duplicates {
		if d.Counted {
			r.addFinding(healthcode.Duplicates, "", DuplicatesText(d),
				"list them with `cloakroom duplicates`, which needs the action rights; then change or erase the field of all but one, which needs the action update")
		} else {
			r.addFinding(healthcode.Uncounted, "", DuplicatesText(d), "ask again; the count needs every shard")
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
		switch {
		case c.waitsForBackup(l.Shard): // judgeLoader reports it
		case l.Stopped:
			stopped.add(l.Shard)
		default:
			lost.add(l.Shard)
		}
	}
	if stopped.some() && c.revivesItself() {
		text := "most replicas of " + stopped.String() + " are lost, and the cluster continues from the newest copy once all nodes run"
		r.addFinding(healthcode.ShardStopped, "", text, awaitRevival)
	} else if stopped.some() {
		text := "the majority of " + stopped.String() + " is lost for good"
		if a := c.assess(""); len(a.Start)+len(a.Rejoin) > 0 {
			text = "the majority of " + stopped.String() + " is lost without " + joinNames(slices.Concat(a.Start, a.Rejoin))
		}
		r.addFinding(healthcode.ShardStopped, "", text+c.damagedFiles(), c.recoveryAdvice())
	}
	if lost.some() {
		what := "subjects"
		if sum := sysapi.SummarizeLosses(c.Losses); sum.HasPeriod() {
			what = sum.Period()
		}
		r.addFinding(healthcode.Loss, "", lost.String()+" may have lost "+what+c.oldCopies()+refusedMeanwhile, LossAdvice(c.Losses))
	}
}

// revivesItself reports whether stopped shards restart without an operator.
func (c *Cluster) revivesItself() bool { return c.Recovery == "none" && !c.belowFloor() }

const awaitRevival = "keep the nodes running, because their memory may have the only copy; start any node that is down; " +
	"if this lasts for a minute while all nodes run, see `cloakroom recover --help`"

const refusedMeanwhile = "; meanwhile, unknown ids, new logins and every sign-up with a unique value get 503"

// oldCopies says where lost subjects may still be, as the end of a sentence.
func (c *Cluster) oldCopies() string {
	nodes := slices.Clone(c.Unwiped)
	isSetAside := func(w sysapi.Warning) bool { return w.Is(healthcode.SetAside) }
	for _, n := range c.Nodes {
		if slices.ContainsFunc(n.Warnings, isSetAside) {
			nodes = append(nodes, n.Name)
		}
	}
	if len(nodes) == 0 {
		return ""
	}
	slices.Sort(nodes)
	return ", which old logs of " + joinNames(slices.Compact(nodes)) + " may have until you accept the loss"
}

// damagedFiles returns what the nodes report about damaged files, as the end of a sentence.
func (c *Cluster) damagedFiles() (text string) {
	for _, n := range c.Nodes {
		for _, w := range n.Warnings {
			if w.Is(healthcode.FileDamaged) {
				text += ", and " + w.Text
			}
		}
	}
	return text
}

// refusesForLoss reports whether a node refuses requests only because its shards need nodes that were
// removed, or are all stopped. Starting other nodes does not help then, and the shards' findings give the advice.
func (c *Cluster) refusesForLoss(refusal string) bool {
	if refusal != "unavailable" {
		return false
	}
	if len(c.assess("").Rejoin) > 0 {
		return true
	}
	return len(c.Losses) == len(c.Shards) && !slices.ContainsFunc(c.Losses, func(l sysapi.Loss) bool { return !l.Stopped })
}

// StoppedShardsAdvice says what to do about the stopped shards. The ways that lose nothing come first.
func (c *Cluster) StoppedShardsAdvice() string {
	if c.Loader != nil && len(c.Loader.Waiting) > 0 {
		return c.waitingAdvice()
	}
	if c.revivesItself() {
		return awaitRevival
	}
	return c.recoveryAdvice()
}

// recoveryAdvice is for stopped shards that do not wait for a backup.
func (c *Cluster) recoveryAdvice() string {
	a := c.assess("")
	if len(a.MayElect) > 0 && c.damagedFiles() == "" {
		return "if a node has just joined again with its folder, wait a minute; otherwise " + c.returnAdvice(&a)
	}
	return c.returnAdvice(&a)
}

// returnAdvice names the nodes that should come back, or a recovery if there are none.
func (c *Cluster) returnAdvice(a *topology.Assessment) string {
	switch {
	case len(a.Rejoin) > 0:
		return rejoinAdvice(a.Rejoin) + "; only if no node can come back, " + StoppedShardAdvice(c.Unwiped)
	case len(a.Start) > 0:
		return noMajorityAdvice(a)
	}
	return StoppedShardAdvice(c.Unwiped)
}

// rejoinAdvice says how to undo the removal of nodes whose replicas can still vote.
func rejoinAdvice(nodes []string) string {
	return "join " + joinNames(nodes) + " again, which loses nothing: start a removed node with its old folder and a new token from `cloakroom join-token create`"
}

// StoppedShardAdvice says what to do about a stopped shard whose nodes cannot come back. unwiped names the
// nodes whose old disks may hold a copy.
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
	const restore = "restore what you can (docs/operate/recovery.md), then run `cloakroom shards accept-loss`"
	sum := sysapi.SummarizeLosses(losses)
	if !sum.HasPeriod() {
		return restore
	}
	list := "with auditor.token, list the people who were written then with `" + sum.AuditCommand() + "`; "
	if sum.From.IsZero() { // no backup was loaded, but one may exist
		return list + restore
	}
	return list + "repeat those writes if you can, then run `cloakroom shards accept-loss`"
}

// WhyKeepOldDisks describes the needed data that a removed node's disk may still hold. It returns ""
// if the disk can be wiped.
func (c *Cluster) WhyKeepOldDisks() string {
	if needed := WhyKeepOldDisks(c.Losses, &c.GroupsStatus); needed != "" {
		return needed
	}
	isShard := func(g directory.GroupID) bool { return g != directory.DirectoryGroup }
	if slices.ContainsFunc(c.assess("").Incomplete, isShard) {
		return "replicas that are not rebuilt yet"
	}
	return ""
}

// WhyKeepOldDisks is the part of [Cluster.WhyKeepOldDisks] that is about losses.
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
	needed := c.WhyKeepOldDisks()
	for _, name := range c.Unwiped {
		disk, member := "the disk of the removed node "+name, slices.ContainsFunc(c.Nodes, func(n sysapi.NodeStatus) bool { return n.Name == name })
		if member {
			disk = "an earlier disk of " + name + ", from before its recovery or replacement,"
		}
		switch {
		case needed != "":
			r.addFinding(healthcode.Unwiped, name, disk+" may hold "+needed, "keep it until every shard has all its replicas, and none has a loss")
		case member:
			r.addFinding(healthcode.Unwiped, name, disk+" may still hold files",
				"do not wipe the disk that "+name+" uses now; wipe the earlier one if there is one and no cluster still runs on it, then run `cloakroom nodes wiped "+name+"`"+saveAuditLog)
		default:
			r.addFinding(healthcode.Unwiped, name, disk+" may still hold files", "wipe it, then run `cloakroom nodes wiped "+name+"`"+saveAuditLog)
		}
	}
}

const saveAuditLog = "; before you wipe, copy its audit log into audit-removed/NAME/ beside another node's log, and its own audit-removed too"
