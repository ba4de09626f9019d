package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/client"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/internal/ui/health"
)

// The kinds of advice that are counted.
const (
	didStart       = "start"
	didUnseal      = "unseal"
	didRemove      = "remove"
	didRejoin      = "rejoin"
	didJoin        = "join"
	didRecover     = "recover"
	didRecoverFrom = "recover --from"
	didRecoverAll  = "recover the directory"
	didWipe        = "wipe"
	didSetAside    = "accept-loss of set-aside logs"
	didAcceptLoss  = "accept-loss"
)

const (
	borrowedFolder = "/borrowed" // holds a copy of another machine's folder during a recovery
	movedFolder    = "/moved-"   // begins the names of folders that the operator has moved away
)

const commandTimeout = 10 * time.Second

// command runs one command, and reports whether it has succeeded. After a failure the operator asks health again.
func (o *obedientOperator) command(text string, call func(context.Context) error) bool {
	err := o.call(commandTimeout, call)
	if err != nil {
		o.note("$ %s: %v", text, err)
	} else {
		o.note("$ %s", text)
	}
	return err == nil
}

func (o *obedientOperator) startNode(m *siteMachine) {
	o.note("$ start %s", m)
	o.start(m)
	o.followed[didStart]++
}

// startWithToken makes a join token at any node that gives one, and starts a node with it.
func (o *obedientOperator) startWithToken(m *siteMachine) {
	ready := slices.DeleteFunc(o.members(), func(other *siteMachine) bool { return other == m || !other.ready() })
	if len(ready) == 0 {
		return
	}
	at := ready[o.rand.IntN(len(ready))]
	var tokens [][]byte
	made := o.command(fmt.Sprintf("join-token create at %s, and start %s", at, m), func(ctx context.Context) (err error) {
		tokens, err = at.probe.Operator.CreateJoinTokens(ctx, time.Hour, 1)
		return err
	})
	if !made || !m.powered() {
		return
	}
	o.stop(m)
	if m.hasJoined() {
		o.followed[didRejoin]++
		o.rejoined = time.Now()
	} else {
		o.followed[didJoin]++
	}
	m.token = tokens[0]
	clear(o.searched)
	o.start(m)
	m.run.newMember = o.removed[m.name]
	delete(o.removed, m.name)
}

func (o *obedientOperator) share(i int) []byte { return []byte(secretText(o.made.Shares[i])) }

func (o *obedientOperator) unseal(m *siteMachine) {
	o.command("unseal at "+m.name, func(ctx context.Context) error {
		_, first := m.probe.Public.Unseal(ctx, o.share(0))
		_, second := m.probe.Public.Unseal(ctx, o.share(1))
		return errors.Join(first, second)
	})
	o.followed[didUnseal]++
}

func (o *obedientOperator) admit(m, at *siteMachine) {
	fingerprint := m.run.node.Fingerprint()
	o.command(fmt.Sprintf("nodes admit %s at %s", m, at), func(ctx context.Context) error {
		return at.probe.Operator.AdmitNode(ctx, m.name, fingerprint)
	})
}

func (o *obedientOperator) drain(m, at *siteMachine) {
	o.command("nodes drain "+m.name, func(ctx context.Context) error { return at.probe.Operator.DrainNode(ctx, m.name, false, false) })
}

func (o *obedientOperator) cancelDrain(m, at *siteMachine) {
	o.command("nodes drain --cancel "+m.name, func(ctx context.Context) error { return at.probe.Operator.DrainNode(ctx, m.name, false, true) })
}

func (o *obedientOperator) remove(m, at *siteMachine, dead bool) bool {
	text := fmt.Sprintf("nodes remove %s --dead=%v", m, dead)
	removed := o.command(text, func(ctx context.Context) error { return at.probe.Operator.RemoveNode(ctx, m.name, dead) })
	if removed {
		o.removed[m.name] = true
	}
	return removed
}

func (o *obedientOperator) removeDead(m, at *siteMachine) {
	if o.remove(m, at, true) {
		o.followed[didRemove]++
	}
}

// removeSilent is a clean-up job that follows no advice.
func (o *obedientOperator) removeSilent(at *siteMachine) {
	var nodes []client.Node
	o.command("clean-up job: nodes list at "+at.name, func(ctx context.Context) (err error) {
		nodes, err = at.probe.Operator.Nodes(ctx)
		return err
	})
	for _, n := range nodes {
		if !n.Alive && n.State != "removed" {
			o.remove(o.named(n.Name)[0], at, true)
		}
	}
}

// wipe wipes the whole disk of a machine, even of one without power.
func (o *obedientOperator) wipe(m, at *siteMachine) {
	o.stop(m)
	o.note("$ wipe the disk of %s", m)
	m.disk, m.token = disktest.New(), nil
	o.removed[m.name] = true
	o.followed[didWipe]++
	o.recordWipe(m, at)
}

// wipeMovedFolders deletes the folders that the operator has moved away on a machine.
func (o *obedientOperator) wipeMovedFolders(m, at *siteMachine) {
	m.endStall()
	for _, dir := range m.movedFolders() {
		o.note("$ wipe %s on %s", dir, m)
		o.must(errors.Join(m.disk.RemoveAll(dir), m.disk.SyncDir("/")))
		o.followed[didWipe]++
	}
	o.recordWipe(m, at)
}

func (o *obedientOperator) recordWipe(m, at *siteMachine) {
	o.command("nodes wiped "+m.name, func(ctx context.Context) error { return at.probe.Operator.NoteWiped(ctx, m.name) })
}

func (o *obedientOperator) moveFolderAway(m *siteMachine) {
	if !m.hasJoined() {
		return
	}
	dir := fmt.Sprint(movedFolder, time.Now().Unix())
	o.note("$ move the folder of %s to %s", m, dir)
	o.must(errors.Join(m.disk.Rename(siteFolder, dir), m.disk.SyncDir("/")))
}

func (m *siteMachine) movedFolders() (dirs []string) {
	entries, _ := m.disk.ReadDir("/") // the root exists
	for _, entry := range entries {
		if dir := "/" + entry.Name(); strings.HasPrefix(dir, movedFolder) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// acceptLoss does what `shards accept-loss --yes` does.
func (o *obedientOperator) acceptLoss(m message) {
	var shards []int
	var losses []client.Loss
	o.command("shards accept-loss at "+m.from.name, func(ctx context.Context) (err error) {
		losses, err = m.from.probe.Operator.Losses(ctx)
		for _, loss := range losses {
			shards = append(shards, loss.Shard)
		}
		return err
	})
	if len(shards) == 0 {
		return
	}
	if slices.ContainsFunc(m.report.Warnings, func(f health.Finding) bool { return f.Code == "set-aside" }) {
		o.followed[didSetAside]++
	}
	o.checks.beforeAcceptance(losses, m.report, o.givenUp)
	accepted := o.command(fmt.Sprint("yes, for the shards ", shards), func(ctx context.Context) error {
		_, err := m.from.probe.Operator.AcceptLoss(ctx, shards...)
		return err
	})
	if accepted {
		o.lossSeen = time.Time{}
		o.followed[didAcceptLoss]++
		clear(o.searched)
	}
}

// membersOnly stands for a recovery without --from.
var membersOnly diskFolder

// recoverAt runs `recover`, and names the members that are gone.
//
// The directory continues from one survivor. If others answer and do not come up, the operator stops them, names them too, and
// supplies the folder of one, as docs/operate/recovery.md says.
func (o *obedientOperator) recoverAt(at *siteMachine, from diskFolder) {
	gone := slices.DeleteFunc(o.members(), func(m *siteMachine) bool { return m == at || !o.isGone(m) })
	err := o.recover(at, gone, from)
	if err == nil || !strings.Contains(err.Error(), "stop it and name it with --gone") {
		return
	}
	mayComeUp := func(m *siteMachine) bool { return !m.runs() || time.Since(m.run.began) < 40*time.Second }
	others := o.named(err.Error())
	if slices.ContainsFunc(others, mayComeUp) {
		return
	}
	for _, m := range others {
		o.note("$ stop %s", m)
		o.stop(m)
		o.givenUp[m.name] = true
		gone = append(gone, m)
		if m.hasJoined() {
			from = diskFolder{m.name, siteFolder}
		}
	}
	_ = o.recover(at, gone, from) // the steps have the error, and health says what is next
}

// recover does what `recover --yes` does, with the shares of two custodians.
func (o *obedientOperator) recover(at *siteMachine, gone []*siteMachine, from diskFolder) (err error) {
	order := client.RecoveryOrder{From: from.dir}
	for _, m := range gone {
		order.Gone = append(order.Gone, m.name)
	}
	if from.dir != "" && from.machine != at.name {
		at.endStall()
		order.From = borrowedFolder
		o.copyFolder(o.named(from.machine)[0].disk, from.dir, at.disk, borrowedFolder)
		defer func() { at.endStall(); o.must(at.disk.RemoveAll(borrowedFolder)) }()
	}
	o.note("$ recover at %s --gone %v --from %v", at, gone, from)
	defer func() { o.note("recover ends: %v", err) }()

	ticket, plan, err := o.planRecovery(at, order)
	if err != nil {
		return err
	}
	o.note("the plan: %+v", *plan)
	if plan.Alone {
		defer o.app.closeAPI(plan.Newest)()
	}
	if _, err := o.followRecovery(at, ticket, true); err != nil {
		return err
	}
	o.noteRecovery(plan, gone, from)
	return nil
}

func (o *obedientOperator) planRecovery(at *siteMachine, order client.RecoveryOrder) (ticket string, _ *client.RecoveryPlan, _ error) {
	for i := 0; i < 2 && ticket == ""; i++ {
		err := o.call(commandTimeout, func(ctx context.Context) error {
			given, err := at.probe.Public.OrderRecovery(ctx, order, o.share(i))
			ticket = given.Ticket
			return err
		})
		if err != nil {
			return "", nil, err
		}
	}
	plan, err := o.followRecovery(at, ticket, false)
	return ticket, plan, err
}

// followRecovery polls until the plan is ready, or the recovery has ended. Faults go on meanwhile.
func (o *obedientOperator) followRecovery(at *siteMachine, ticket string, confirm bool) (*client.RecoveryPlan, error) {
	for end := time.Now().Add(90 * time.Second); time.Now().Before(end); o.pass(operatorPause / 2) {
		var progress client.RecoveryProgress
		err := o.call(commandTimeout, func(ctx context.Context) (err error) {
			progress, err = at.probe.Public.FollowRecovery(ctx, ticket, confirm)
			return err
		})
		switch {
		case err != nil:
			return nil, err
		case progress.State == "failed":
			return nil, errors.New(progress.Error)
		case progress.Plan != nil && progress.State != "recovering":
			return progress.Plan, nil
		}
	}
	return nil, errors.New("the operator has interrupted the command")
}

// noteRecovery remembers what a recovery has changed, and where it has found no copy.
func (o *obedientOperator) noteRecovery(plan *client.RecoveryPlan, gone []*siteMachine, from diskFolder) {
	for _, m := range gone {
		o.removed[m.name] = true
	}
	o.followed[didRecover]++
	if plan.Alone {
		o.followed[didRecoverAll]++
	}
	if slices.ContainsFunc(plan.Shards, func(s client.ShardPlan) bool { return s.Backup }) {
		o.followed[didRecoverFrom]++
	}
	if !slices.ContainsFunc(plan.Shards, func(s client.ShardPlan) bool { return s.Node == "" }) {
		clear(o.searched)
		return
	}
	o.searched[membersOnly] = true
	o.searched[from] = true
}

// isSealed asks a node whether it lacks the keys.
func (o *obedientOperator) isSealed(m *siteMachine) bool {
	ctx, cancel := context.WithTimeout(o.t.Context(), time.Second)
	defer cancel()
	status, err := m.probe.Public.PublicStatus(ctx)
	return err == nil && (status.Sealed || status.Stage == "joining")
}
