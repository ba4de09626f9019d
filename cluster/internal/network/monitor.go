package network

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/wire"
)

// Monitor polls the state of the other nodes, and confirms this node's leaderships.
type Monitor struct {
	local   *local.Node
	groups  *groups.Table
	tracker *Tracker
	net     *Network
	router  *Router

	rounds *confirm.Rounds
	report *Question[struct{}, State]
	sizes  *Question[struct{}, placement.Usage]
	links  *Question[linksRequest, linksReply]
	speed  *Question[struct{}, speed]

	platforms *Question[struct{}, local.PlatformReport]

	ownSpeed speedState

	shutdowns sync.Map // :: node → shutdownNotice

	outvoted atomic.Bool // most nodes agree on another time than this one

	oldPrograms oldPrograms
}

// Close ends the confirm rounds, and waits for them.
func (mo *Monitor) Close() { mo.rounds.Close() }

// Clocks returns the last clock reading of every node that has ever answered.
func (mo *Monitor) Clocks() []confirm.Reading { return mo.rounds.Clocks() }

// PollPeers runs one confirm round for all groups that this node leads, which also collects the
// other nodes' clocks and free memory. Then it pings the nodes that the round did not reach. It pings
// all nodes if this one leads the directory or does not know the leader of every shard.
func (mo *Monitor) PollPeers(ctx context.Context) {
	var others sync.WaitGroup
	tick := mo.local.Ticks()
	allKnown := mo.router.NoteLocalLeaders()
	if want := mo.groups.LedGroups(nil); len(want) > 0 {
		mo.rounds.Confirm(ctx, want, make([]bool, len(want)))
	}
	deciding, _ := mo.groups.Dir.Lead()
	for _, info := range mo.local.Directory().Nodes {
		if info.Name != mo.local.Name && info.Active() && info.Address != "" && (deciding != nil || !allKnown || !mo.tracker.HeardSince(info.Name, tick)) {
			others.Go(func() { mo.poll(ctx, info.Name) }) // ends with ctx or its timeout
		}
	}
	others.Wait()
	mo.router.ChooseSources(tick)
}

// poll polls a node with a confirm request that has no questions.
func (mo *Monitor) poll(ctx context.Context, node string) {
	ctx, cancel := context.WithTimeout(ctx, local.TickInterval/2)
	defer cancel()
	sent := mo.local.Config.Clock.Now()
	if answer, err := mo.askToConfirm(ctx, node, nil); err == nil {
		mo.rounds.RecordClock(node, sent, &answer)
	}
}

// askToConfirm sends the questions of a confirm round to a node, and records its reply in the tracker.
func (mo *Monitor) askToConfirm(ctx context.Context, node string, questions []confirm.Question) (confirm.Answer, error) {
	asked := mo.tracker.Usage() // taken before the other node reads its own memory
	request := wire.BeginConfirm(nil)
	for i := range questions {
		q := &questions[i]
		request = wire.AppendQuestion(request, q.Group, q.Replica, q.Term)
	}
	wire.EndConfirm(request, len(questions))
	var reply wire.ConfirmReply
	if err := mo.net.Invoke(ctx, node, wire.Confirm, request, &reply); err != nil {
		return confirm.Answer{}, err
	}
	mo.tracker.RecordReply(node, asked, questions, &reply)
	if len(questions) == 0 {
		mo.tracker.RecordLeads(node, reply.Leads)
		mo.router.NoteRemoteLeader(node, reply.Leads)
	}
	return confirm.Answer{Yes: reply.Yes, Now: time.UnixMilli(reply.Now)}, nil
}

// leadInfo returns the term and the voters of a group that this node leads, for a confirm round.
func (mo *Monitor) leadInfo(number uint32) (confirm.Lead, bool) {
	g := mo.groups.Group(directory.GroupID(number))
	if g == nil {
		return confirm.Lead{}, false
	}
	m, term := g.Lead()
	if m == nil {
		return confirm.Lead{}, false
	}
	voters, ok := mo.votersOf(m)
	return confirm.Lead{Term: term, Self: m.Self.ID, Voters: voters}, ok
}

// votersOf returns the voters of the latest configuration of m's group.
func (mo *Monitor) votersOf(m *groups.Member) ([]confirm.Voter, bool) {
	return m.Voters(mo.local.Directory().Epoch, mo.router.NodeOf)
}

// answerQuestion answers a confirm round's question about a local replica.
func (mo *Monitor) answerQuestion(q confirm.Question) bool {
	return mo.replicaInTerm(q.Group, []byte(q.Replica), q.Term)
}

// replicaInTerm reports whether the named replica runs on this node, is in service, and has seen
// no term after term.
func (mo *Monitor) replicaInTerm(number uint32, replica []byte, term uint64) bool {
	g := mo.groups.Group(directory.GroupID(number))
	if g == nil {
		return false
	}
	m := g.Member()
	return m != nil && m.Self.ID == string(replica) && m.InService() && m.Replica.Term() <= term
}

// Ping polls a node over the existing connection, and reports whether it answered.
func (mo *Monitor) Ping(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, local.PingTimeout)
	defer cancel()
	_, err := mo.askToConfirm(ctx, node, nil)
	return err == nil
}

// ServeConfirm answers each question of a confirm round with replicaInTerm. The reply also has
// this node's clock and free memory and, if there are no questions, the groups that it leads.
func (mo *Monitor) ServeConfirm(from string, body []byte) ([]byte, error) {
	questions, err := wire.OpenConfirm(body)
	if err != nil {
		return nil, err
	}
	mo.tracker.updateLink(from, func(l *link) { l.calledAt = mo.local.Ticks() })
	free, limit := mo.local.Config.RecordMemory()
	reply := wire.ConfirmReply{
		Yes:      make([]bool, 0, questions.Len()),
		Free:     max(free, 0),
		Limit:    max(limit, 0),
		DiskFull: mo.groups.DiskNearlyFull(),
	}
	for q, more := questions.Next(); more; q, more = questions.Next() {
		reply.Yes = append(reply.Yes, mo.replicaInTerm(q.Group, q.Replica, q.Term))
	}
	if len(reply.Yes) == 0 {
		reply.Leads = mo.groups.LedGroupIDs()
	}
	reply.Now = mo.local.Config.Clock.Now().UnixMilli()
	return reply.Append(nil), nil
}
