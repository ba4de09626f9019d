package node_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"cloakroom/client"
	"cloakroom/internal/ui/health"
	"cloakroom/internal/ui/probe"
)

// obedientOperator does what `health` and the nodes' exit messages advise first. Beside those texts, the operator knows only
// what anybody sees in the machine room: which machines have power, which processes run, and which folders are on a disk.
type obedientOperator struct {
	*site
	app    *application
	checks *lossChecks
	rand   *rand.Rand

	patience   time.Duration // after this time without power, a machine is gone for good
	hesitation time.Duration // the time for "restore what you can", in which machines may return
	exitsFirst bool          // the operator reads exit messages before health

	removed  map[string]bool     // machines that were removed or left out of a recovery, and have got no token since
	givenUp  map[string]bool     // machines that were ever taken for gone
	searched map[diskFolder]bool // where `recover` has looked in vain
	followed map[string]int      // by kind of advice
	lossSeen time.Time           // when health first advised accepting the present loss
	rejoined time.Time           // when a node last got a token for its old folder
	lastSaid string

	whenWell func(at *siteMachine) // called after each report without a problem; may be nil
}

// message is a finding of health, or an exit message.
type message struct {
	health.Finding
	from   *siteMachine // the node that was asked, or that has exited
	report health.Report
}

const (
	operatorPause = time.Second
	repairLimit   = 5 * time.Minute
)

func newObedientOperator(s *site, app *application, checks *lossChecks) *obedientOperator {
	o := &obedientOperator{
		site: s, app: app, checks: checks, rand: s.random(2),
		removed: map[string]bool{}, givenUp: map[string]bool{}, searched: map[diskFolder]bool{}, followed: map[string]int{},
	}
	o.patience = time.Duration(15+o.rand.IntN(15)) * time.Second
	o.exitsFirst = o.rand.IntN(2) == 0
	if s.seed%5 < 3 {
		o.hesitation = 20 * time.Second
	}
	s.note("the operator waits %v for a machine, hesitates for %v, and reads exit messages first: %v", o.patience, o.hesitation, o.exitsFirst)
	return o
}

// formCluster joins nodes until the cluster has its size.
func (o *obedientOperator) formCluster() {
	for len(o.machines) < o.size {
		m := o.addMachine()
		o.startWithToken(m)
		await(o.t, m.name+" is ready", m.ready)
	}
	o.repair()
	o.app.rush()
	o.pass(time.Second)
	clear(o.followed)
}

// repair follows advice until nothing more will happen, and health has nothing left to advise.
func (o *obedientOperator) repair() {
	for end := time.Now().Add(repairLimit); !o.step() || len(o.events) > 0; o.pass(operatorPause) {
		if time.Now().After(end) {
			for _, m := range o.where((*siteMachine).ready) {
				o.note("%s sees the shards %+v", m, m.run.node.DirectoryView().Shards)
			}
			o.t.Fatalf("the cluster is not well after %v", repairLimit)
		}
	}
	o.note("the cluster is well")
}

// step follows one piece of advice. It reports whether all is well.
func (o *obedientOperator) step() (well bool) {
	if o.exitsFirst {
		o.followFirst(o.exitMessages())
	}
	findings := o.askHealth(0)
	if len(findings) == 0 {
		findings = o.askHealth(uint(o.size))
	}
	exits := o.exitMessages()
	if o.followFirst(findings) || o.followFirst(exits) {
		return false
	}
	strays := o.askStrays()
	o.followFirst(strays)
	return len(findings)+len(exits)+len(strays) == 0
}

// followFirst takes the first way that is open, and reports whether there was one.
func (o *obedientOperator) followFirst(messages []message) bool {
	for _, m := range messages {
		for _, way := range o.understand(m) {
			if way.follow == nil {
				continue
			}
			if act := way.follow(o, m); act != nil {
				o.say(m, way.text)
				act()
				return true
			}
		}
	}
	if len(messages) > 0 {
		o.say(messages[0], "no way is open")
	}
	return false
}

// say notes a message, unless it repeats the last advice.
func (o *obedientOperator) say(m message, way string) {
	if o.lastSaid != m.Node+m.Action+way {
		o.note("%s says: %s\n\t=> %s", m.from, strings.ReplaceAll(m.String(), "\n", " "), way)
	}
	o.lastSaid = m.Node + m.Action + way
}

func (o *obedientOperator) exitMessages() (messages []message) {
	for _, m := range o.where((*siteMachine).exited) {
		exit := health.Finding{Code: "exit", Node: m.name, Text: m.run.why, Action: m.run.hint}
		messages = append(messages, message{Finding: exit, from: m})
	}
	return messages
}

// askHealth runs `health --nodes` at one member after the other, until one tells of the whole cluster. If none does, it returns
// what the first has said about itself.
func (o *obedientOperator) askHealth(nodes uint) (messages []message) {
	members := o.members()
	o.rand.Shuffle(len(members), func(i, k int) { members[i], members[k] = members[k], members[i] })
	for _, m := range members {
		if !m.runs() {
			continue
		}
		said, wholeCluster := o.healthAt(m, nodes)
		if wholeCluster {
			return said
		}
		if messages == nil {
			messages = said
		}
	}
	if messages == nil {
		return messagesOf(members[0], health.Unreachable(members[0].name, "no node runs"))
	}
	return messages
}

// askStrays asks the removed nodes that run, and have not been turned away yet.
func (o *obedientOperator) askStrays() (messages []message) {
	for _, m := range o.where(func(m *siteMachine) bool { return o.removed[m.name] && m.runs() }) {
		said, _ := o.healthAt(m, 0)
		messages = append(messages, said...)
	}
	return messages
}

func (o *obedientOperator) healthAt(m *siteMachine, nodes uint) (messages []message, wholeCluster bool) {
	var result probe.Result
	m.probe.MinNodes = nodes
	err := o.call(4*time.Second, func(ctx context.Context) (err error) {
		result, err = m.probe.Once(ctx)
		return err
	})
	if err != nil {
		return messagesOf(m, health.Unreachable(m.name, err.Error())), false
	}
	if result.Cluster != nil && result.Cluster.Directory.Majority {
		o.checks.checkAdvice(result.Cluster, result.Report)
		o.readNodeList(result.Cluster.List)
	}
	if result.Cluster != nil {
		o.checks.checkSteps(result.Cluster, result.Report)
	}
	if len(result.Report.Problems) == 0 && o.whenWell != nil {
		o.whenWell(m)
	}
	return messagesOf(m, result.Report), result.Cluster != nil
}

// readNodeList learns of the removals and joins whose outcome was unknown.
func (o *obedientOperator) readNodeList(list []client.Node) {
	for _, n := range list {
		m := o.named(n.Name)[0]
		switch {
		case n.State == "removed" && !m.runs():
			o.removed[n.Name] = true
		case n.State != "removed" && m.ready():
			delete(o.removed, n.Name)
		}
	}
}

// messagesOf returns the problems, and then the warnings that ask for action.
func messagesOf(from *siteMachine, report health.Report) (messages []message) {
	for _, f := range slices.Concat(report.Problems, report.Warnings) {
		if !f.Note && !isAboutTheRig(f) {
			messages = append(messages, message{f, from, report})
		}
	}
	return messages
}

// isAboutTheRig reports whether a warning is true of every node in a test, whatever the operator does.
func isAboutTheRig(f health.Finding) bool {
	return f.Code == "memory-protection" || f.Code == "unsafe-tokens"
}

// members returns the machines that the operator counts as the cluster.
func (o *obedientOperator) members() []*siteMachine {
	return o.where(func(m *siteMachine) bool { return !o.removed[m.name] })
}

// isGone reports whether the operator takes a machine, or the node that it had, for gone for good.
func (o *obedientOperator) isGone(m *siteMachine) bool {
	if m.powered() {
		joining := m.runs() && m.run.newMember && time.Since(m.run.began) < o.patience
		return !m.hasJoined() && !joining
	}
	if time.Since(m.offSince) < o.patience {
		return false
	}
	o.givenUp[m.name] = true
	return true
}

// hasJoined reports whether the machine's folder has been in a cluster.
func (m *siteMachine) hasJoined() bool {
	_, err := m.disk.Stat(siteFolder + "/members.json")
	return err == nil
}
