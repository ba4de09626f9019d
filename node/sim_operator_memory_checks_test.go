package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
	"cloakroom/internal/backup"
	"cloakroom/node"
)

// memoryChecks decides whether a cluster that keeps people only in memory was allowed to lose those who are missing.
type memoryChecks struct {
	*lossChecks
	stoppedClean bool      // in the present outage, all nodes have stopped in order, and none has reported unsaved writes
	savedAll     time.Time // when they have done so as the manual says; otherwise zero
}

// healthDelay is how long health may take to notice that a shard does not answer.
const healthDelay = 10 * time.Second

// afterFullStop reads how the nodes have exited. A stop as in the manual must save everybody.
func (c *memoryChecks) afterFullStop(plan stopPlan, runs []*siteRun) {
	c.stoppedClean = true
	asInManual := (plan.together || plan.loaderLast) && !plan.writesGoOn && !plan.diskAway
	if asInManual {
		c.savedAll = time.Now()
	}
	for _, r := range runs {
		if r.unsaved == nil {
			continue
		}
		c.stoppedClean = false
		if asInManual || !errors.Is(r.unsaved, node.ErrUnsavedWrites) {
			c.failOnce("the stop %+v has failed: %v", plan, r.unsaved)
		}
	}
}

// checkWell reads everybody at a node at which health has just found no problem. No event happens meanwhile.
func (c *memoryChecks) checkWell(m *siteMachine) {
	for end := time.Now().Add(healthDelay); !c.judgeAt(m) && c.isWell(m); <-time.After(time.Second) {
		if time.Now().After(end) {
			c.failOnce("health is well at %s, which does not answer for everybody", m)
			return
		}
	}
}

func (c *memoryChecks) isWell(m *siteMachine) bool {
	ctx, cancel := context.WithTimeout(c.t.Context(), 4*time.Second)
	defer cancel()
	result, err := m.probe.Once(ctx)
	return err == nil && len(result.Report.Problems) == 0
}

// checkRepaired reads everybody at each node of a cluster that is well, and searches all disks.
func (c *memoryChecks) checkRepaired() {
	for _, m := range c.where((*siteMachine).ready) {
		awaitSlowly(c.t, m.name+" answers for everybody", func() bool { return c.judgeAt(m) })
	}
	acceptedSince := func(a acceptance) bool { return a.at.After(c.savedAll) }
	if !c.savedAll.IsZero() && slices.ContainsFunc(c.acceptances, acceptedSince) {
		c.failOnce("all nodes have stopped as the manual says, and yet the operator had to accept a loss")
	}
	c.stoppedClean = false
	c.savedAll = time.Time{}
	for _, m := range c.machines {
		c.checkDisk(m)
	}
}

// judgeAt judges the people whom a node does not know, and then forgets them. It reports whether it has answered for everybody.
func (c *memoryChecks) judgeAt(m *siteMachine) bool {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Second)
	defer cancel()
	people := c.app.everybody()
	answer, err := c.app.read(ctx, m.api)
	if err != nil || len(answer.Unavailable) > 0 {
		return false
	}
	faults := map[string]int{}
	for _, person := range people {
		now := c.app.lookAt(person)
		if len(answer.Subjects[person.id]) > 0 || now.leaving {
			continue
		}
		faults[c.judgeMissing(int(m.run.node.ShardOf(person.id.String())), &now)]++
		c.app.forget(person)
	}
	for fault, count := range faults {
		c.note("%d of %d people are missing at %s. %s", count, len(people), m, fault)
		if fault != "" {
			c.t.Errorf("%d people are lost: %s", count, fault)
		}
	}
	return true
}

// judgeMissing says why a person must not be missing, or returns "".
func (c *memoryChecks) judgeMissing(shard int, person *ackedPerson) string {
	var accepted, inPeriod bool
	for _, a := range c.acceptances {
		loss := a.lossOf(shard)
		if loss == nil || !a.at.After(person.seen) {
			continue
		}
		accepted = true
		inPeriod = inPeriod || loss.Until.IsZero() || !loss.From.After(person.acked) && !loss.Until.Before(person.sent)
	}
	switch {
	case !accepted:
		return fmt.Sprintf("nobody has accepted a loss of shard %d since they were last seen", shard)
	case c.stoppedClean:
		return "all nodes have stopped in order, and none has reported unsaved writes"
	case !c.backups.mayLack(person):
		return "they were in the newest backup"
	case !inPeriod:
		return fmt.Sprintf("they were not written between the times that the loss of shard %d names", shard)
	}
	return ""
}

// checkDisk fails if a machine has the log of a shard, a backup, or a name.
func (c *memoryChecks) checkDisk(m *siteMachine) {
	image := m.disk.Clone()
	for _, file := range image.Files() {
		data := image.Peek(file)
		_, err := backup.ReadHeader(data)
		if err == nil || bytes.Contains(data, []byte(siteName)) {
			c.failOnce("%s has people in %s", m, file)
		}
		if path.Base(file) != "identity.json" {
			continue
		}
		if log, err := wal.ReadIdentity(image, path.Dir(file)); err == nil && log.Group != directory.DirectoryGroup.String() {
			c.failOnce("%s has the log of a shard in %s", m, path.Dir(file))
		}
	}
}
