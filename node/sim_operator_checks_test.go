package node_test

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"cloakroom/client"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/health"
	"cloakroom/node"
)

// lossChecks decides at the end of a run whether the missing people were allowed to go. It keeps images of all disks from each
// moment at which people may be lost, because only a ready node has the keys to read them.
type lossChecks struct {
	*site
	app          *application
	destructions []destruction
	acceptances  []acceptance
	reported     []string
}

// diskImages has the durable files of each machine, by its name.
type diskImages map[string]*disktest.FS

// destruction is the moment before a disk was destroyed.
type destruction struct {
	disks   diskImages
	machine string
}

// acceptance is the moment before the operator accepted a loss.
type acceptance struct {
	at      time.Time
	disks   diskImages
	losses  []client.Loss
	report  health.Report
	givenUp map[string]bool // the machines for which the operator had stopped waiting
}

// diskFolder is a folder on the disk of a machine.
type diskFolder struct{ machine, dir string }

func (c *lossChecks) images() diskImages {
	images := diskImages{}
	for _, m := range c.machines {
		images[m.name] = m.disk.Crash(len(m.disk.Ops()), disktest.Nothing())
	}
	return images
}

func (c *lossChecks) beforeDestruction(m *siteMachine) {
	c.destructions = append(c.destructions, destruction{c.images(), m.name})
}

func (c *lossChecks) beforeAcceptance(losses []client.Loss, report health.Report, givenUp map[string]bool) {
	c.acceptances = append(c.acceptances, acceptance{time.Now(), c.images(), losses, report, maps.Clone(givenUp)})
}

// checkAdvice compares a report with the status from which it was made. No finding may advise removing a node that has a vote
// in a shard without a majority, or wiping a disk while a shard lacks voters.
//
// In memory, no return gives a stopped shard its majority back, and shards that wait for a backup may need the removal.
func (c *lossChecks) checkAdvice(status *health.Cluster, report health.Report) {
	for _, f := range slices.Concat(report.Problems, report.Warnings) {
		removes := strings.Contains(f.Action, "nodes remove "+f.Node+" --dead")
		wipes := f.Code == "unwiped" && !strings.HasPrefix(f.Action, "keep it")
		for _, shard := range status.Shards {
			voters := votingMembers(status, shard)
			stopped := slices.ContainsFunc(status.Losses, func(l sysapi.Loss) bool { return l.Stopped && l.Shard == shard.Shard })
			exempt := c.backups != nil && stopped || f.Is(healthcode.AwaitsBackup)
			if removes && !shard.Majority && !exempt && canVote(shard, f.Node) {
				c.failOnce("shard %d needs %s, and health says: %s\nthe shard: %+v", shard.Shard, f.Node, f, shard)
			}
			if wipes && len(status.Nodes) >= 3 && len(voters) < 3 {
				c.failOnce("shard %d has voters only on %v, and health says: %s", shard.Shard, voters, f)
			}
		}
	}
}

// checkSteps fails if a problem advises an admission that nobody can decide, or the start of a node that is no member.
func (c *lossChecks) checkSteps(status *health.Cluster, report health.Report) {
	for _, f := range report.Problems {
		if f.Is(healthcode.NodeWaits) && strings.Contains(f.Action, "nodes admit") && !status.Directory.Majority {
			c.failOnce("the directory has no majority, and health says: %s", f)
		}
		for _, m := range c.named(advisedStart.FindString(f.Action)) {
			if !slices.ContainsFunc(status.Nodes, func(n sysapi.NodeStatus) bool { return n.Name == m.name }) {
				c.failOnce("%s is no member, and health says: %s", m, f)
			}
		}
	}
}

// votingMembers returns the members that have a vote in a shard.
func votingMembers(status *health.Cluster, shard sysapi.ShardStatus) (names []string) {
	for _, replica := range shard.Members {
		member := slices.ContainsFunc(status.Nodes, func(n sysapi.NodeStatus) bool { return n.Name == replica.Node })
		if member && replica.State != "preparing" {
			names = append(names, replica.Node)
		}
	}
	return names
}

// canVote reports whether a node has a vote in a shard, or would have one if it ran. A replica whose log is lost never votes again.
func canVote(shard sysapi.ShardStatus, name string) bool {
	return slices.ContainsFunc(shard.Members, func(replica sysapi.MemberStatus) bool {
		return replica.Node == name && replica.State != "preparing" && !replica.Lost
	})
}

// failOnce reports the first fault of its kind, and lets the run go on.
func (c *lossChecks) failOnce(format string, args ...any) {
	if slices.Contains(c.reported, format) {
		return
	}
	c.reported = append(c.reported, format)
	c.note("FAULT: "+format, args...)
	c.t.Errorf(format, args...)
}

// checkPeople reads everybody at each node of a cluster that is well.
func (c *lossChecks) checkPeople() {
	c.app.stop()
	missing := map[*ackedPerson]bool{}
	for i, m := range c.machines {
		if !m.ready() {
			continue
		}
		var answer *client.Resolved
		awaitSlowly(c.t, m.name+" answers for everybody", func() bool {
			var err error
			answer, err = c.app.read(c.t.Context(), (*c.apis.Load())[i])
			return err == nil && len(answer.Unavailable) == 0
		})
		for _, person := range c.app.people {
			if !person.leaving && len(answer.Subjects[person.id]) == 0 {
				missing[person] = true
			}
		}
	}
	c.note("%d people were acknowledged, and %d are missing", len(c.app.people), len(missing))

	synctest.Wait()
	reader := c.where((*siteMachine).ready)[0].run.node
	faults := map[string]int{}
	for person := range missing {
		if fault := c.judgeLoss(reader, person); fault != "" {
			faults[fault]++
		}
	}
	for fault, count := range faults {
		c.t.Errorf("%d people are lost: %s", count, fault)
	}
}

// judgeLoss says why a person must not be missing, or returns "".
func (c *lossChecks) judgeLoss(reader *node.Node, person *ackedPerson) string {
	shard := int(reader.ShardOf(person.id.String()))
	first := slices.IndexFunc(c.acceptances, func(a acceptance) bool { return a.at.After(person.seen) && a.lossOf(shard) != nil })
	if first < 0 {
		return fmt.Sprintf("nobody has accepted a loss of shard %d since they were last seen", shard)
	}
	accepted := c.acceptances[first]
	copies := accepted.disks.copiesOf(reader, person)
	when := fmt.Sprintf("when the loss of shard %d was accepted at %s, ", shard, accepted.at.Format(time.TimeOnly))
	switch {
	case c.wasDestroyed(reader, person):
		return ""
	case len(copies) == 0:
		return when + "their last copy had been deleted or wiped"
	case !slices.ContainsFunc(copies, accepted.names):
		return when + fmt.Sprintf("they were in %v, which health did not name", copies)
	case !slices.ContainsFunc(copies, func(f diskFolder) bool { return accepted.givenUp[f.machine] }):
		return when + fmt.Sprintf("they were in %v, and the operator had not given up any of these machines", copies)
	}
	return ""
}

// wasDestroyed reports whether a disk was destroyed that had the only copy of a person.
func (c *lossChecks) wasDestroyed(reader *node.Node, person *ackedPerson) bool {
	return slices.ContainsFunc(c.destructions, func(d destruction) bool {
		copies := d.disks.copiesOf(reader, person)
		elsewhere := slices.ContainsFunc(copies, func(f diskFolder) bool { return f.machine != d.machine })
		return len(copies) > 0 && !elsewhere
	})
}

// copiesOf returns the readable folders that have a person, wherever they are on a disk.
func (images diskImages) copiesOf(reader *node.Node, person *ackedPerson) (copies []diskFolder) {
	for _, machine := range slices.Sorted(maps.Keys(images)) {
		for _, file := range images[machine].Files() {
			if path.Base(file) != "identity.json" || strings.HasPrefix(file, borrowedFolder) {
				continue
			}
			if found, err := reader.LogMentions(images[machine], path.Dir(file), person.id); found && err == nil {
				copies = append(copies, diskFolder{machine, path.Dir(file)})
			}
		}
	}
	return copies
}

// lossOf returns the accepted loss of a shard, or nil.
func (a acceptance) lossOf(shard int) *client.Loss {
	i := slices.IndexFunc(a.losses, func(l client.Loss) bool { return l.Shard == shard })
	if i < 0 {
		return nil
	}
	return &a.losses[i]
}

// names reports whether health told the operator to keep these files.
func (a acceptance) names(folder diskFolder) bool {
	return slices.ContainsFunc(a.report.Warnings, func(f health.Finding) bool {
		wholeDisk := f.Code == "unwiped" && strings.HasPrefix(f.Action, "keep it")
		thisFolder := strings.Contains(f.Text, " "+path.Dir(folder.dir)+",")
		return f.Node == folder.machine && (wholeDisk || thisFolder)
	})
}
