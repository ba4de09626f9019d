package node_test

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"cloakroom/node"
)

// way is one part of a piece of advice. Its function returns what the operator does, or nil if that way is not open now.
type way struct {
	text   string
	follow func(*obedientOperator, message) (act func()) // nil: the part only explains, or the operator leaves its cause to pass
}

// ways has every part of advice that the operator understands. "…" stands for any text.
var ways = []way{
	// Nodes that do not run.
	{"start it", startIt},
	{"start it, or repair the network", startIt},
	{"start it, unless it is restarting", startIt},
	{"start it again when it has ended", startIt},
	{"start the node, or name another operator port with --addr", startMembers},
	{"start the other nodes, or repair the network", startMembers},
	{"bring the other nodes back", startMembers},
	{"it needs most nodes, so start them", startMembers},
	{"start that machine, or open its cluster port in the firewalls", startNamed},
	{"start that node", startNamed},
	{"if it runs, check its cluster.listen and the firewalls", nil},
	{"if it is gone for good, run `cloakroom nodes remove … --dead`", removeIfGone},
	{"if they are gone for good, see `cloakroom recover --help`", recoverIfGone},
	{"if most nodes are gone for good, see `cloakroom recover --help`", recoverIfGone},
	{"if most are gone for good, see `cloakroom recover --help`", recoverIfGone},
	{"start the missing nodes, each with a join token", joinOneMore},
	{"join nodes until there are three", joinOneMore},
	{"the cluster makes them once enough nodes run", joinOneMore},

	// Nodes that wait.
	{"custodians must run `cloakroom unseal`", unsealIt},
	{"running nodes give it the keys", nil},
	{"run `cloakroom nodes admit … FINGERPRINT` at another node, with the fingerprint from the log of …", admitIt},
	{"if most nodes have stopped, run `cloakroom unseal`", nil},
	{"it needs an unseal only if all other nodes are stopped or sealed, or if none of them becomes ready", unsealIfNobodyHasKeys},
	{"if `cloakroom nodes list` at a running node shows … as removed, stop it, or start it with a new join token", stopIfRemoved},
	{"the present members must run and be reachable", startMembers},
	{"stop it", stopIt},
	{"to bring it back, start it with a new token from `cloakroom join-token create`", nil},
	{"run `cloakroom health` at the node that says so, and follow its advice", nil},
	{"ask another node", waitABit},

	// Faults that pass.
	{"wait", waitABit},
	{"wait for the election", waitABit},
	{"`cloakroom shards list` shows them", nil},
	{"if this lasts, …", nil},
	{"check that this is its cluster port, compare the clocks, and read its log", nil},
	{"open that port in the firewalls between them", nil},
	{"if the address is wrong, correct cluster.advertise", nil},
	{"if both are right, check the load of these machines", nil},
	{"one of these nodes is too slow, or the network is: …", nil},
	{"check that machine's load, swap, disk and network, or …", nil},
	{"give that disk more IOPS or less other work, or …", nil},
	{"repair the disk, or replace the node as …", nil},
	{"the other nodes have all data but its audit log", nil},
	{"keep … running, because its memory may hold the last copy", waitABit},
	{"run `cloakroom backup save FILE` with its own --addr …", nil},
	{"synchronize them", nil}, // for a moment after a recovery, a lone node doubts its clock
	{"repair that", nil},
	{"make room in the node.data of …, or repair that disk", nil},
	{"the node then starts the replica again within about a minute", nil},

	// Drains.
	{"run `cloakroom nodes remove …`, or start it", removeDrained},
	{"remove it when it is empty, or run `cloakroom nodes drain … --cancel`", finishDrain},

	// Stopped shards and losses.
	{"run `cloakroom recover`", recoverFromMembers},
	{"run `cloakroom recover`, with --from if you have a backup", recoverFromMembers},
	{"if it finds no copy, run it with --from for each old folder of … and each backup", recoverFromOldFolder},
	{"record a disk that is destroyed with `cloakroom nodes wiped NAME`", recordDestroyedDisk},
	{"only if it finds no copy anywhere, run `cloakroom shards accept-loss`", acceptIfNoCopy},
	{"join … again, which loses nothing: start a removed node with its old folder and a new token from `cloakroom join-token create`", joinNamedAgain},
	{"if a node has just joined again with its folder, wait a minute", waitAfterRejoin},
	{"only if no node can come back", awaitNamed},
	{"see `cloakroom recover --help`", recoverFromMembers},
	{"see to the stopped shards first", nil},
	{"restore what you can (docs/operate/recovery.md), then run `cloakroom shards accept-loss`", acceptInTheEnd},

	// Old disks.
	{"keep it until …", nil},
	{"before you accept a loss, which deletes them, get the missing people back: …", nil}, // needs a second cluster; internal/test/hosts follows it
	{"wipe it, then run `cloakroom nodes wiped …`", wipeIt},
	{"do not wipe the disk that … uses now", nil},
	{"wipe the earlier one if there is one and no cluster still runs on it, then run `cloakroom nodes wiped …`", wipeEarlierDisk},
	{"before you wipe, copy its audit log into …", nil},

	// Exit messages.
	{"Correct what this message names, then start the node again. The log above says how far it got.", correctAndStart},
	{"Make a token on a node of the cluster with `cloakroom join-token create`, and start this one again with --join-token-file.", startItWithToken},
	{"Repeat the erasures and revocations that only this node has seen. Move its folder away, and keep it until `cloakroom health` … says to wipe it. " +
		"Then make a token with `cloakroom join-token create`, and start this node with --join-token-file.", moveAwayAndJoin},
	{"A node that ran here before has its folder elsewhere: … it joins a cluster with --join-token-file, or founds one with `cloakroom node init`.", startItWithToken},
	{"If this node was in the cluster before, its folder is elsewhere: … and start this one with --join-token-file.", startItWithToken},
}

// understand splits the advice of a message into its ways, in their order. It fails the test if one is unknown.
func (o *obedientOperator) understand(m message) (found []way) {
	action := strings.ReplaceAll(m.Action, "can come back, ", "can come back; ") // that condition governs all that follows
	known := slices.Concat(ways, memoryWays)
	for part := range strings.SplitSeq(action, "; ") {
		part = strings.TrimPrefix(part, "otherwise ")
		i := slices.IndexFunc(known, func(w way) bool { return w.matches(part) })
		if i < 0 {
			o.t.Fatalf("the operator does not understand %q, where %s says: %s", part, m.from, m.String())
		}
		found = append(found, way{part, known[i].follow})
	}
	return found
}

func (w way) matches(text string) bool {
	if !strings.Contains(w.text, "…") {
		return text == w.text
	}
	start, _, _ := strings.Cut(w.text, "…")
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(w.text), "…", ".+") + "$"
	return strings.HasPrefix(text, start) && regexp.MustCompile(pattern).MatchString(text)
}

// it returns the machine that a message is about.
func (o *obedientOperator) it(m message) *siteMachine {
	if about := o.named(m.Node); len(about) > 0 {
		return about[0]
	}
	return m.from
}

// when returns act if a way is open.
func when(open bool, act func()) func() {
	if !open {
		return nil
	}
	return act
}

func waitABit(*obedientOperator, message) func() { return func() {} }

// startAny starts the first of these machines that has power, and whose node has not been started since.
func (o *obedientOperator) startAny(machines ...*siteMachine) func() {
	i := slices.IndexFunc(machines, func(m *siteMachine) bool { return m.powered() && m.run == nil })
	return when(i >= 0, func() { o.startNode(machines[i]) })
}

func startIt(o *obedientOperator, m message) func()    { return o.startAny(o.it(m)) }
func startNamed(o *obedientOperator, m message) func() { return o.startAny(o.named(m.Text)...) }

// startMembers begins with the node that was asked, because the first of the list may be one that has to stop again.
func startMembers(o *obedientOperator, m message) func() {
	if start := o.startAny(m.from); start != nil && !o.removed[m.from.name] {
		return start
	}
	return o.startAny(o.members()...)
}

func stopIt(o *obedientOperator, m message) func() { return func() { o.stop(o.it(m)) } }

func stopIfRemoved(o *obedientOperator, m message) func() {
	return when(o.removed[o.it(m).name], stopIt(o, m))
}

func startItWithToken(o *obedientOperator, m message) func() {
	return when(slices.ContainsFunc(o.members(), (*siteMachine).ready), func() { o.startWithToken(o.it(m)) })
}

func moveAwayAndJoin(o *obedientOperator, m message) func() {
	join := startItWithToken(o, m)
	return when(join != nil, func() {
		o.moveFolderAway(o.it(m))
		join()
	})
}

// joinOneMore joins a spare machine, or else a new one. It waits for the members that are on their way,
// and leaves a node that has exited to its exit message.
func joinOneMore(o *obedientOperator, _ message) func() {
	spare := o.where(func(m *siteMachine) bool { return o.removed[m.name] && m.powered() && m.run == nil })
	if start := o.startAny(o.members()...); start != nil {
		return start
	}
	unread := slices.ContainsFunc(o.machines, (*siteMachine).exited)
	return when(len(o.members()) < o.size && !unread, func() {
		if len(spare) == 0 {
			spare = append(spare, o.addMachine())
			o.removed[spare[0].name] = true
		}
		o.startWithToken(spare[0])
	})
}

func unsealIt(o *obedientOperator, m message) func() { return func() { o.unseal(o.it(m)) } }

func admitIt(o *obedientOperator, m message) func() {
	withKeys := slices.DeleteFunc(o.members(), func(other *siteMachine) bool { return !other.runs() || other.run.node.Stage() < node.Starting })
	return when(o.it(m).runs() && len(withKeys) > 0, func() { o.admit(o.it(m), withKeys[o.rand.IntN(len(withKeys))]) })
}

func unsealIfNobodyHasKeys(o *obedientOperator, m message) func() {
	unsealed := slices.ContainsFunc(o.members(), func(other *siteMachine) bool { return other.runs() && !o.isSealed(other) })
	waitedLong := o.isSealed(m.from) && time.Since(m.from.run.began) > 2*time.Minute
	stuck := waitedLong && !slices.ContainsFunc(o.members(), (*siteMachine).ready)
	return when((!unsealed || stuck) && !o.removed[m.from.name], unsealIt(o, m))
}

func removeIfGone(o *obedientOperator, m message) func() {
	return when(o.isGone(o.it(m)), func() { o.removeDead(o.it(m), m.from) })
}

func removeDrained(o *obedientOperator, m message) func() {
	return func() { o.remove(o.it(m), m.from, false) }
}

func finishDrain(o *obedientOperator, m message) func() {
	if strings.Contains(m.Text, "is empty") {
		return removeDrained(o, m)
	}
	return when(strings.Contains(m.Text, "keeps replicas"), func() { o.cancelDrain(o.it(m), m.from) })
}

// correctAndStart knows two causes: a removal that was refused, and a disk of backups that is away.
func correctAndStart(o *obedientOperator, m message) func() {
	if strings.Contains(m.Text, errDiskAway.Error()) {
		if o.backups.isAway() {
			return mountBackups(o, m)
		}
		return func() { o.startNode(o.it(m)) }
	}
	return when(strings.Contains(m.Text, "is still a member: start it again"), func() { o.startNode(o.it(m)) })
}

// recoverIfGone is open if some members are gone for good, and all others have been running for a while.
func recoverIfGone(o *obedientOperator, m message) func() {
	awaited := slices.ContainsFunc(o.members(), func(other *siteMachine) bool {
		return !o.isGone(other) && (!other.runs() || time.Since(other.run.began) < 10*time.Second)
	})
	open := slices.ContainsFunc(o.members(), o.isGone) && !awaited && !o.removed[m.from.name]
	return when(open, func() { o.recoverAt(m.from, membersOnly) })
}

func recoverFromMembers(o *obedientOperator, m message) func() {
	return when(!o.searched[membersOnly], func() { o.recoverAt(m.from, membersOnly) })
}

// oldFolders returns the folders of a machine that no member uses.
func (o *obedientOperator) oldFolders(m *siteMachine) []string {
	dirs := m.movedFolders()
	if o.removed[m.name] && m.hasJoined() {
		dirs = append(dirs, siteFolder)
	}
	return dirs
}

func recoverFromOldFolder(o *obedientOperator, m message) func() {
	for _, machine := range o.named(m.Action) {
		for _, dir := range o.oldFolders(machine) {
			if from := (diskFolder{machine.name, dir}); !o.searched[from] {
				return func() { o.recoverAt(m.from, from) }
			}
		}
	}
	return nil
}

// recordDestroyedDisk records a disk of which no folder is left.
func recordDestroyedDisk(o *obedientOperator, m message) func() {
	named := o.named(m.Action)
	i := slices.IndexFunc(named, func(machine *siteMachine) bool { return len(o.oldFolders(machine)) == 0 })
	return when(i >= 0, func() { o.recordWipe(named[i], m.from) })
}

func acceptIfNoCopy(o *obedientOperator, m message) func() {
	return when(o.searched[membersOnly], func() { o.acceptLoss(m) })
}

// acceptInTheEnd accepts a loss after the operator's hesitation. The operator has no backup, so nothing is restored meanwhile.
func acceptInTheEnd(o *obedientOperator, m message) func() {
	if o.lossSeen.IsZero() {
		o.lossSeen = time.Now()
	}
	return when(time.Since(o.lossSeen) >= o.hesitation, func() { o.acceptLoss(m) })
}

// toJoinAgain returns the machines that the advice wants to join again.
func (o *obedientOperator) toJoinAgain(m message) []*siteMachine {
	names, _, _ := strings.Cut(m.Action, " again, which loses nothing")
	return o.named(names)
}

func waitAfterRejoin(o *obedientOperator, m message) func() {
	return when(time.Since(o.rejoined) < time.Minute, waitABit(o, m))
}

func joinNamedAgain(o *obedientOperator, m message) func() {
	for _, machine := range o.toJoinAgain(m) {
		if o.removed[machine.name] && machine.powered() && machine.hasJoined() {
			return func() { o.startWithToken(machine) }
		}
	}
	return nil
}

// awaitNamed waits, unless all machines that should join again are gone.
func awaitNamed(o *obedientOperator, m message) func() {
	mayReturn := func(machine *siteMachine) bool { return !o.isGone(machine) }
	return when(slices.ContainsFunc(o.toJoinAgain(m), mayReturn), waitABit(o, m))
}

func wipeIt(o *obedientOperator, m message) func() { return func() { o.wipe(o.it(m), m.from) } }

func wipeEarlierDisk(o *obedientOperator, m message) func() {
	return func() { o.wipeMovedFolders(o.it(m), m.from) }
}
