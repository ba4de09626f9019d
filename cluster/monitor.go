package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/confirm"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

// monitor polls the state of the other nodes, and confirms this node's leaderships.
type monitor struct {
	*groups
	tracker *tracker
	net     *network
	router  *router

	rounds *confirm.Rounds // nil if the node is alone

	farewells sync.Map // :: node → farewell

	outvoted atomic.Bool // most nodes agree on another time than this one
}

// openRounds prepares the confirm rounds. The caller closes them.
func (mo *monitor) openRounds() (err error) {
	mo.rounds, err = confirm.New(confirm.Config{Ask: mo.askToConfirm, Led: mo.leadInfo, Here: mo.answerQuestion, Now: mo.cfg.Clock.Now})
	return err
}

// pollPeers runs one confirm round for all groups that this node leads, which also collects the
// other nodes' clocks and free memory. Then it pings the nodes that the round did not reach. It pings
// all nodes if this one leads the directory or does not know the leader of every shard.
func (mo *monitor) pollPeers(ctx context.Context) {
	var others sync.WaitGroup
	tick := mo.tickCount.Load()
	allKnown := mo.router.noteLocalLeaders()
	if want := mo.ledGroups(nil); len(want) > 0 {
		mo.rounds.Confirm(ctx, want, make([]bool, len(want)))
	}
	deciding, _ := mo.dir.lead()
	for _, info := range mo.Directory().Nodes {
		if info.Name != mo.cfg.Node && info.Active() && info.Address != "" && (deciding != nil || !allKnown || !mo.tracker.heardSince(info.Name, tick)) {
			others.Go(func() { mo.ping(ctx, info.Name) }) // ends with ctx or its timeout
		}
	}
	others.Wait()
	mo.router.chooseSources(tick)
}

// ping polls a node with a confirm request that has no questions.
func (mo *monitor) ping(ctx context.Context, node string) {
	ctx, cancel := context.WithTimeout(ctx, tickInterval/2)
	defer cancel()
	sent := mo.cfg.Clock.Now()
	if answer, err := mo.askToConfirm(ctx, node, nil); err == nil {
		mo.rounds.RecordClock(node, sent, &answer)
	}
}

// askToConfirm sends the questions of a confirm round to a node, and records its reply in the tracker.
func (mo *monitor) askToConfirm(ctx context.Context, node string, questions []confirm.Question) (confirm.Answer, error) {
	asked := mo.tracker.usage() // taken before the other node reads its own memory
	request := wire.BeginConfirm(nil)
	for i := range questions {
		q := &questions[i]
		request = wire.AppendQuestion(request, q.Group, q.Replica, q.Term)
	}
	wire.EndConfirm(request, len(questions))
	var reply wire.ConfirmReply
	if err := mo.net.invoke(ctx, node, wire.Confirm, request, &reply); err != nil {
		return confirm.Answer{}, err
	}
	mo.tracker.recordReply(node, asked, questions, &reply)
	if len(questions) == 0 {
		mo.tracker.recordLeads(node, reply.Leads)
		mo.router.noteRemoteLeader(node, reply.Leads)
	}
	return confirm.Answer{Yes: reply.Yes, Now: time.UnixMilli(reply.Now)}, nil
}

// leadInfo returns the term and the voters of a group that this node leads, for a confirm round.
func (mo *monitor) leadInfo(number uint32) (confirm.Lead, bool) {
	g := mo.group(directory.GroupID(number))
	if g == nil {
		return confirm.Lead{}, false
	}
	m, term := g.lead()
	if m == nil {
		return confirm.Lead{}, false
	}
	voters, ok := mo.votersOf(m)
	return confirm.Lead{Term: term, Self: m.self.ID, Voters: voters}, ok
}

// votersOf returns the voters of the latest configuration of m's group.
func (mo *monitor) votersOf(m *member) ([]confirm.Voter, bool) {
	_, members, err := m.replica.Members()
	if err != nil {
		return nil, false
	}
	// The cache is not keyed by log index: a newer leader may put another configuration at that index.
	latest := firstMember(members)
	epoch := mo.Directory().Epoch
	if e := m.voters.Load(); e != nil && e.latest == latest && e.epoch == epoch {
		return e.voters, true
	}
	e := &voterCache{latest: latest, epoch: epoch}
	for i := range members {
		if members[i].Voter {
			e.voters = append(e.voters, confirm.Voter{Replica: members[i].ID, Node: mo.router.nodeOf(members[i].ID)})
		}
	}
	m.voters.Store(e)
	return e.voters, true
}

// firstMember returns a pointer to the first member, which identifies the slice, or nil.
func firstMember(members []replica.Member) *replica.Member {
	if len(members) == 0 {
		return nil
	}
	return &members[0]
}

// answerQuestion answers a confirm round's question about a local replica.
func (mo *monitor) answerQuestion(q confirm.Question) bool {
	return mo.replicaInTerm(q.Group, []byte(q.Replica), q.Term)
}

// replicaInTerm reports whether the named replica runs on this node, is in service, and has seen
// no term after term.
func (mo *monitor) replicaInTerm(number uint32, replica []byte, term uint64) bool {
	g := mo.group(directory.GroupID(number))
	if g == nil {
		return false
	}
	m := g.member.Load()
	return m != nil && m.self.ID == string(replica) && m.inService() && m.replica.Term() <= term
}

// Responds reports whether the registered incarnation of a node answers as a member. It uses the
// existing connection, so it works even if the node's address now leads to another node.
func (mo *monitor) Responds(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_, err := mo.askToConfirm(ctx, node, nil)
	return err == nil
}

// serveConfirm answers each question of a confirm round with replicaInTerm. The reply also has
// this node's clock and free memory and, if there are no questions, the groups that it leads.
func (mo *monitor) serveConfirm(body []byte) ([]byte, error) {
	questions, err := wire.OpenConfirm(body)
	if err != nil {
		return nil, err
	}
	free, limit := mo.cfg.RecordMemory()
	reply := wire.ConfirmReply{Yes: make([]bool, 0, questions.Len()), Free: max(free, 0), Limit: max(limit, 0), DiskFull: mo.diskNearlyFull() && mo.Directory().Settings.Level > 0}
	for q, more := questions.Next(); more; q, more = questions.Next() {
		reply.Yes = append(reply.Yes, mo.replicaInTerm(q.Group, q.Replica, q.Term))
	}
	if len(reply.Yes) == 0 {
		reply.Leads = mo.ledGroupIDs()
	}
	reply.Now = mo.cfg.Clock.Now().UnixMilli()
	return reply.Append(nil), nil
}
