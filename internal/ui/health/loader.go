package health

import (
	"slices"
	"strings"
	"time"

	"cloakroom/internal/healthcode"
)

// The findings here are about clusters that keep people only in memory, so a backup may be their only copy. Advice that
// ends the wait for a backup comes last, and says what it gives up.

// moveLoader says how another node comes to load the backups.
const moveLoader = "give another node the backups or a copy, and restart it with that folder in recovery.backups " +
	"(for `up`, put backup.token into its folder, and give --share-file, --memory-only and --backup-to FOLDER)"

// restartSafely follows the advice to restart a node that may have the only copy of the latest writes.
const restartSafely = "restart it only while `cloakroom nodes safe-to-stop` agrees, or after a new backup there"

// waitsForBackup reports whether a shard stays stopped until a backup is loaded.
func (c *Cluster) waitsForBackup(shard int) bool {
	return c.Loader != nil && slices.Contains(c.Loader.Waiting, shard)
}

// loaderIsDown reports whether the loader is a member that does not answer, or is sealed.
func (c *Cluster) loaderIsDown() bool {
	return !c.Loader.Removed && (c.Down(c.Loader.Node) || c.checkup(c.Loader.Node).Refusal == "sealed")
}

// loaderFault says why the loader cannot load a backup, as the end of a sentence. It returns "" if nothing is known against that.
func (c *Cluster) loaderFault() string {
	switch l := c.Loader; {
	case l.Removed:
		return l.Node + " was removed"
	case c.loaderIsDown():
		return l.Node + " is down or sealed"
	case l.Failure != "":
		return l.Node + " cannot use them (" + l.Failure + ")"
	}
	return ""
}

// othersAbsent names the nodes besides the loader that must restart before a backup is loaded.
func (c *Cluster) othersAbsent() []string {
	return slices.DeleteFunc(slices.Clone(c.Loader.Absent), func(name string) bool { return name == c.Loader.Node })
}

// judgeLoader reports shards that wait for a backup, or else what would keep the cluster from loading one.
func (c *Cluster) judgeLoader(r *Report) {
	switch {
	case c.Loader == nil:
		c.warnOfNoLoader(r)
	case len(c.Loader.Waiting) > 0:
		r.addFinding(healthcode.AwaitsBackup, c.Loader.Node, c.waitingText(), c.waitingAdvice())
	case c.loaderFault() != "":
		text := "if all nodes stop, nobody loads the people from the backups in " + c.Loader.Folder + ", because " + c.loaderFault()
		r.addFinding(healthcode.LoaderFailed, c.Loader.Node, text, c.loaderAdvice())
	}
}

func (c *Cluster) waitingText() string {
	var waiting groups
	for _, shard := range c.Loader.Waiting {
		waiting.add(shard)
	}
	text := "the people of " + waiting.String() + " must be loaded from the backups in " + c.Loader.Folder
	if !c.Loader.Backup.IsZero() {
		text += ", last saved at " + c.Loader.Backup.Format(time.RFC3339)
	}
	var obstacles []string
	if fault := c.loaderFault(); fault != "" {
		obstacles = append(obstacles, fault)
	}
	if absent := c.othersAbsent(); len(absent) > 0 {
		obstacles = append(obstacles, "the memory of "+joinNames(absent)+" may still have newer writes")
	}
	if len(obstacles) > 0 {
		text += ", but " + strings.Join(obstacles, ", and ")
	}
	return text
}

// waitingAdvice says what the shards need that wait for a backup.
func (c *Cluster) waitingAdvice() string {
	switch l, absent := c.Loader, c.othersAbsent(); {
	case len(absent) > 0:
		return "start " + joinNames(absent) + ", or repair the network; for a node that is gone for good, run `cloakroom nodes remove NAME --dead`, " +
			"which gives up the writes that only its memory has"
	case l.Removed:
		return c.loaderAdvice() + "; only if all backups are lost for good, run `cloakroom backup forget` for each of their folders, " +
			"which gives up everybody in these shards"
	case c.loaderIsDown():
		return c.loaderAdvice()
	case l.Failure != "":
		return "mount that folder or remove the cause, and " + l.Node + " tries again by itself; only if the backups are lost for good, " +
			"restart it without recovery.backups (for `up`, with --backup-to none), which gives up everybody in these shards"
	}
	return "wait while " + c.Loader.Node + " loads them; after a removal, that can take a minute longer; if this lasts, read its log"
}

// loaderAdvice says how to mend a [Cluster.loaderFault].
func (c *Cluster) loaderAdvice() string {
	l := c.Loader
	start := "start " + l.Node + ", and unseal it if it asks"
	switch {
	case l.Removed && len(l.Waiting) == 0:
		return "before all nodes stop, " + moveLoader + "; " + restartSafely
	case l.Removed:
		return moveLoader
	case c.loaderIsDown() && len(l.Waiting) == 0 && slices.Contains(c.assess("").Start, l.Node):
		return start // a shard needs it for its majority
	case c.loaderIsDown():
		return start + "; if its machine is gone for good, " + moveLoader +
			", and run `cloakroom nodes remove " + l.Node + " --dead`"
	}
	return "keep the nodes running; mount that folder or remove the cause, and save a backup there"
}

// warnOfNoLoader warns a restored cluster, which has not inherited the loader of its original.
func (c *Cluster) warnOfNoLoader(r *Report) {
	if c.Recovery == "none" && c.Restore != nil && c.Restore.Accepted && !c.belowFloor() {
		r.addFinding(healthcode.NoLoader, "", "no node loads the backups since the restore, so the cluster starts without people if all nodes stop",
			"name their folder in recovery.backups of one node (for `up`, with --memory-only --backup-to FOLDER); "+
				restartSafely)
	}
}

// noteMemoryOnly says what a stop of all nodes does to a cluster that keeps people only in memory.
func (c *Cluster) noteMemoryOnly(r *Report) {
	const text = "recovery.mode is none, so a stop of all nodes loses every subject that no backup has"
	switch {
	case c.Recovery != "none" || c.Stage == "":
	case c.Loader != nil:
		r.addFinding(healthcode.MemoryOnly, "", text, "docs/start/memory-only.md says how to stop the cluster without a loss")
	default:
		r.addFinding(healthcode.MemoryOnly, "", text,
			"see docs/start/memory-only.md; only if people may be stored on disks, see docs/operate/upgrade.md")
	}
}

// LoaderWarning says what the cluster loses with the named node if that loads the backups, and returns "" otherwise.
func (c *Cluster) LoaderWarning(name string) string {
	if c.Loader == nil || c.Loader.Node != name || c.Loader.Removed {
		return ""
	}
	return name + " loads the people from the backups in " + c.Loader.Folder + " after all nodes have stopped, so keep those backups. " +
		"To move that task, " + moveLoader + ". That node takes over once " + name + " is removed."
}
