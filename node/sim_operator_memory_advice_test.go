package node_test

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	didMount      = "mount the backups"
	didMoveLoader = "move the loader"
)

// memoryWays is the advice of a cluster that loads its people from backups. The backups are never lost for good.
var memoryWays = []way{
	{"keep the nodes running, because their memory may have the only copy", nil},
	{"start any node that is down", startMembers},
	{"if this lasts for a minute while all nodes run, see `cloakroom recover --help`", nil}, // it must not last
	{"let custodians give their shares to …, with `cloakroom unseal`", unsealNamed},

	{"start …, or repair the network", startAdvised},
	{"start …, and unseal it if it asks", startIt}, // a sealed node has a finding of its own
	{"for a node that is gone for good, run `cloakroom nodes remove NAME --dead`, …", removeAbsent},
	{"wait while … loads them", waitABit},
	{"after a removal, that can take a minute longer", nil},

	{"keep the nodes running", nil},
	{"mount that folder or remove the cause, and …", mountBackups},
	{"take one with `cloakroom backup save`", mountBackups},
	{"if `up` or a timer should have, its log says why it has not", nil},
	{"save one where that node looks, …", mountBackups},
	{"only if the backups are lost for good, …", nil},
	{"only if all backups are lost for good, …", nil},

	{"give another node the backups or a copy, and restart it with …", moveLoader},
	{"before all nodes stop, give another node the backups or a copy, and restart it with …", moveLoader},
	{"restart it only while `cloakroom nodes safe-to-stop` agrees, or after a new backup there", nil}, // see moveLoader
	{"if its machine is gone for good, give another node the backups or a copy, and restart it with …, and run `cloakroom nodes remove … --dead`", replaceGoneLoader},

	{"with auditor.token, list the people who were written then with …", nil},
	{"repeat those writes if you can, then run `cloakroom shards accept-loss`", acceptInTheEnd},
}

var advisedStart = regexp.MustCompile(`^start [^;]*`)

// toStart returns the machines that the advice wants started.
func (o *obedientOperator) toStart(m message) []*siteMachine {
	return o.named(advisedStart.FindString(m.Action))
}

func startAdvised(o *obedientOperator, m message) func() { return o.startAny(o.toStart(m)...) }

func unsealNamed(o *obedientOperator, m message) func() {
	return func() { o.unseal(o.named(m.Action)[0]) }
}

func removeAbsent(o *obedientOperator, m message) func() {
	absent := o.toStart(m)
	i := slices.IndexFunc(absent, o.isGone)
	return when(i >= 0, func() { o.removeDead(absent[i], m.from) })
}

func mountBackups(o *obedientOperator, _ message) func() {
	return when(o.backups.isAway() && time.Now().After(o.backups.mountable), func() {
		o.note("$ mount the disk of the backups")
		o.backups.setAway(false)
		o.followed[didMount]++
	})
}

// moveLoader restarts a node with recovery.backups, unless a member has that setting already.
func moveLoader(o *obedientOperator, m message) func() {
	members := o.members()
	if strings.Contains(m.Action, "safe-to-stop") && len(members) < 3 {
		return nil
	}
	moved := slices.ContainsFunc(members, func(m *siteMachine) bool { return m.loads && !o.isGone(m) })
	i := slices.IndexFunc(members, func(m *siteMachine) bool { return m.ready() && !m.run.signaled })
	return when(!moved && i >= 0, func() {
		next := members[i]
		o.note("$ give %s recovery.backups", next)
		next.loads = true
		o.followed[didMoveLoader]++
		o.terminate(next, func() { o.startNode(next) })
	})
}

func replaceGoneLoader(o *obedientOperator, m message) func() {
	if !o.isGone(o.it(m)) {
		return nil
	}
	if move := moveLoader(o, m); move != nil {
		return move
	}
	return removeIfGone(o, m)
}
