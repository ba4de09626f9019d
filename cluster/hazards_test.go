package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/reconcile"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
)

// hazards names the rules that a test leaves out, to show that each is needed. The product
// knows nothing of them: rewire puts a faulty step in the place of a sound one.
type hazards struct {
	readBeforeOwnTerm bool               // a replica acts as the leader as soon as it is elected
	beforeStore       func(group string) // called before each write to a log, to simulate a slow disk

	commitBeforeSync         bool // a leader counts its own copy of an entry before the sync has ended
	earlyAnswerForAnyEntries bool // the answer to an early request counts for raft's next request, whatever its entries

	oneMoreWaits bool // a surplus replica gets no vote, so that a scenario has a learner
	membersStay  bool // nobody is removed from a group
	leadsStay    bool // no lead is moved for balance

	noConfirm bool // a replica that believes that it leads answers without confirming that

	leaseUnentered  bool // a lease is granted without an entry in the table
	leaseIndexFirst bool // the index is taken a round before the entry, not with it
	leaseNoRound    bool // a lease is granted without confirming the leadership
	leaseByAddress  bool // any replica on the holder's node answers for the holder
	leaseFullTerm   bool // a holder uses its lease for 1.25 times the length
	leaseFromAnswer bool // a holder counts from the answer, not from its request
	leaseUnapplied  bool // a holder does not wait for the index
	leaseNoRecheck  bool // the clock is read before the records are copied, not after
	leaseWallClock  bool // leases are measured by the wall clock

	settleNone        bool // the barrier waits for nobody
	settleOnlyMembers bool // it does not wait for former members
	settleVotersOnly  bool // it does not wait for replicas without a vote
	settleNewLeader   bool // a new leader does not wait for its predecessor's grants
	settleOnce        bool // the simulation's clients skip the barrier of a repeated erasure

	settleNoReadReplicas bool // the barrier does not wait for read replicas

	viewNoRound   bool // as leaseNoRound, for leases of views
	viewByNode    bool // as leaseByAddress
	viewUnsettled bool // as settleNone
	viewNewLeader bool // as settleNewLeader
}

// nodeConfig is a Config, and a function that replaces parts of the cluster before anything runs.
type nodeConfig struct {
	Config
	rewire func(*Cluster) // may be nil
}

// open is Open, with rewire called before the port opens.
func (cfg nodeConfig) open() (*Cluster, error) {
	c, err := Assemble(cfg.Config)
	if err != nil {
		return nil, err
	}
	if cfg.rewire != nil {
		cfg.rewire(c)
	}
	return c, c.Listen()
}

// enter is open and Enter.
func (cfg nodeConfig) enter(ctx context.Context) (*Cluster, error) {
	c, err := cfg.open()
	if err != nil {
		return nil, err
	}
	if err := c.Enter(ctx); err != nil {
		c.Kill()
		return nil, err
	}
	return c, nil
}

// rewire is for nodeConfig.rewire.
func (h hazards) rewire(c *Cluster) {
	c.replicas.NewReplica = func(conf replica.Config) (*replica.Replica, error) {
		conf.Intercept = func(steps *replica.Steps) {
			if h.readBeforeOwnTerm {
				steps.AwaitOwnEntry = func() error { return nil }
			}
			if h.beforeStore != nil {
				steps.BeforeStore = func() { h.beforeStore(conf.Group) }
			}
			if h.earlyAnswerForAnyEntries {
				steps.SameEntries = func(_, _ replica.EntryRange) bool { return true }
			}
		}
		if h.commitBeforeSync {
			conf.Store = hastyStore{conf.Store, make(chan struct{}, 1)}
		}
		return replica.New(conf)
	}
	h.rewireReconciler(c.reconciler)
	h.rewireReader(c.reader)
	h.rewireLeases(c.readLeases)
	if h.viewNoRound {
		c.viewLeases.quorum = alwaysConfirmed{}
	}
	faultyBarrier{none: h.settleNone, young: h.settleNewLeader, byNode: h.leaseByAddress,
		onlyMembers: h.settleOnlyMembers, onlyVoters: h.settleVotersOnly, noReaders: h.settleNoReadReplicas}.into(&c.readLeases.barrier)
	faultyBarrier{none: h.viewUnsettled, young: h.viewNewLeader, byNode: h.viewByNode}.into(&c.viewLeases.barrier)
}

// brokenDirectories holds the IDs of the directory replicas whose state machines fail.
type brokenDirectories struct{ ids sync.Map }

// change is the change function of a cluster in which directory replicas can be broken.
func (b *brokenDirectories) change(_ string, cfg *nodeConfig) {
	rewire := cfg.rewire
	cfg.rewire = func(c *Cluster) {
		rewire(c)
		newReplica := c.replicas.NewReplica
		c.replicas.NewReplica = func(conf replica.Config) (*replica.Replica, error) {
			if conf.Group == directory.DirectoryGroup.String() {
				conf.Machine = breakableMachine{conf.Machine, conf.Identity.ID, b}
			}
			return newReplica(conf)
		}
	}
}

// add breaks m.
func (b *brokenDirectories) add(m *groups.Member) { b.ids.Store(m.Self.ID, true) }

type breakableMachine struct {
	replica.Machine
	id     string
	broken *brokenDirectories
}

func (m breakableMachine) Apply(index uint64, data []byte) (any, error) {
	if _, broken := m.broken.ids.Load(m.id); broken {
		return nil, errors.New("broken on purpose")
	}
	return m.Machine.Apply(index, data)
}

// slowStores returns a nodeConfig.rewire that calls the function before ahead of each log write. Leadership is not rebalanced.
func slowStores(before func(group string)) func(*Cluster) {
	return hazards{leadsStay: true, beforeStore: before}.rewire
}

func (h hazards) rewireReconciler(rec *reconcile.Reconciler) {
	if h.oneMoreWaits {
		rec.Policy.Votes = func(view *directory.View, health placement.Health, g directory.GroupID) (int, reconcile.VoteRank) {
			_, fits := placement.Votes(view, health, g)
			return view.Wanted(), fits
		}
	}
	if h.membersStay {
		moves := rec.Policy.Moves
		rec.Policy.Moves = func(info *directory.GroupInfo, members []replica.Member, committed bool, voters int, fits reconcile.VoteRank) []reconcile.Move {
			return slices.DeleteFunc(moves(info, members, committed, voters, fits), func(m reconcile.Move) bool { return m.Kind == reconcile.MoveRemove })
		}
	}
	if h.leadsStay {
		rec.Policy.NextLead = func(*directory.View, placement.Health, map[directory.GroupID]string, map[directory.GroupID]bool) (placement.Transfer, bool) {
			return placement.Transfer{}, false
		}
	}
}

func (h hazards) rewireReader(rd *reader) {
	if h.noConfirm {
		rd.quorum = alwaysConfirmed{}
	}
	if h.leaseNoRecheck {
		rd.timedCopy = func(r *readOp, set partSet) time.Duration {
			now := rd.local.Uptime()
			r.copyOut(set)
			return now
		}
	}
}

func (h hazards) rewireLeases(rl *readLeases) {
	switch {
	case h.leaseUnentered:
		rl.onGrant = func(m *groups.Member, _ uint64, _, _ string) uint64 { return m.GrantIndex() }
	case h.leaseIndexFirst:
		rl.onGrant = func(m *groups.Member, term uint64, id, node string) uint64 {
			index := m.GrantIndex()
			ctx, cancel := context.WithTimeout(rl.local.Ctx, rl.local.LeaseLength()/renewalsPerLease)
			defer cancel()
			g, _, _ := rl.local.Directory().Replica(m.Self.ID)
			rl.quorum.Confirm(ctx, []confirm.Want{{Group: uint32(g), Term: term}}, make([]bool, 1))
			return m.Granted.Record(term, id, node, rl.local.Uptime(), rl.local.LeaseLength(), func() uint64 { return index })
		}
	case h.leaseNoRound:
		rl.quorum = alwaysConfirmed{}
	case h.leaseFullTerm:
		rl.onLease = func(m *groups.Member, index uint64, start, length time.Duration) {
			rl.acceptLease(m, index, start+length*5/4-lease.Usable(length), length)
		}
	case h.leaseFromAnswer:
		rl.onLease = func(m *groups.Member, index uint64, _, length time.Duration) {
			rl.acceptLease(m, index, rl.local.Uptime(), length)
		}
	case h.leaseUnapplied:
		rl.onLease = func(m *groups.Member, _ uint64, start, length time.Duration) { rl.acceptLease(m, 0, start, length) }
	case h.leaseWallClock:
		rl.local.Config.Uptime = func() time.Duration { return time.Duration(rl.local.Config.Clock.Now().UnixNano()) }
	}
}

// alwaysConfirmed confirms every leader without asking the voters.
type alwaysConfirmed struct{ quorum }

func (alwaysConfirmed) HasMajority(*groups.Member, uint64, network.Vote) bool { return true }

// faultyBarrier waits for too few holders, or asks the wrong ones.
type faultyBarrier struct {
	leaseKind
	local                                        *local.Node
	none, young, byNode, onlyMembers, onlyVoters bool
	noReaders                                    bool
}

func (f faultyBarrier) into(b *barrier) {
	if f != (faultyBarrier{}) {
		f.leaseKind, f.local = b.leases, b.local
		b.leases = f
	}
}

func (f faultyBarrier) holders(ctx context.Context, m *groups.Member, term, at uint64) ([]lease.Grant, time.Duration, error) {
	ask, rest, err := f.leaseKind.holders(ctx, m, term, at)
	switch {
	case f.none:
		return nil, 0, nil
	case f.young:
		own := m.Granted.Before(at, f.local.Uptime(), nil)
		ask, rest = slices.DeleteFunc(own, func(who lease.Grant) bool { return who.Node == f.local.Config.Node }), 0
	case f.noReaders:
		ask = slices.DeleteFunc(ask, func(who lease.Grant) bool {
			_, r, _ := f.local.Directory().Replica(who.Replica)
			return r.State == directory.ReadOnly
		})
	case f.onlyMembers, f.onlyVoters:
		_, members, _ := m.Replica.Members()
		ask = slices.DeleteFunc(ask, func(who lease.Grant) bool {
			return !slices.ContainsFunc(members, func(o replica.Member) bool { return o.ID == who.Replica && (o.Voter || !f.onlyVoters) })
		})
	}
	return ask, rest, err
}

func (f faultyBarrier) pollHolder(ctx context.Context, g *groups.Group, who *lease.Grant, at uint64) bool {
	if !f.byNode {
		return f.leaseKind.pollHolder(ctx, g, who, at)
	}
	node, _ := f.local.Directory().Node(who.Node)
	info, _ := f.local.Directory().Group(g.ID)
	successor := lease.Grant{Replica: node.Incarnation, Node: who.Node}
	for _, r := range info.Replicas {
		if g.ID != directory.DirectoryGroup && r.Incarnation == node.Incarnation {
			successor.Replica = r.ID
		}
	}
	return f.leaseKind.pollHolder(ctx, g, &successor, at)
}
