package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/notify"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// Comparer detects node folders that were restored from old copies, even if several were restored together. Two nodes each check
// that their folder's history has the start that the other's directory records for them. RECOVERY.md has the rules.
type Comparer struct {
	local  *local.Node
	groups *groups.Table
	net    *network.Network

	loaded     atomic.Bool     // see MarkLoaded
	compareNow notify.Notifier // requests a round
	roundDone  notify.Notifier // notified after each round
	verdicts   atomic.Pointer[map[string]verdict]
	// rejoinAbove is set once a working cluster can readmit this stopped node. The node's next boot
	// number must be above it.
	rejoinAbove atomic.Uint64
	// newerReply is the last reply that showed this node's folder to be an old copy.
	newerReply atomic.Pointer[comparison]

	mu      sync.Mutex
	callers map[string]string  // by node name: an address to call in the next round
	sealed  map[string]verdict // nodes that were refused the keys since the last round
}

// verdict is the result of the last comparison with a node.
type verdict struct {
	incarnation string
	old         bool // the node's folder is an old copy
	refused     bool // the node is on an old copy, has stopped, or its directory has registered a node that is on one
	empty       bool // the node has no usable log of the directory
}

const (
	// compareTimeout limits one call, and therefore a round.
	compareTimeout = 2 * time.Second
	// comparePause is the least time between two rounds.
	comparePause = 20 * time.Millisecond
)

// errNotCompared denies a node access to this node's log of the directory.
var errNotCompared = fmt.Errorf("its folder has yet to be compared with this one, or is an old copy: %w", cloakroom.ErrUnavailable)

// MarkLoaded lets the comparer answer other nodes. Call it once the history includes this
// incarnation and the directory's log was read.
func (cp *Comparer) MarkLoaded() { cp.loaded.Store(true) }

// allVerdicts returns the verdicts by node. The caller must not modify the map.
func (cp *Comparer) allVerdicts() map[string]verdict {
	if all := cp.verdicts.Load(); all != nil {
		return *all
	}
	return nil
}

// verdictOn returns the verdict on one incarnation of a node.
func (cp *Comparer) verdictOn(who peer.Peer) (v verdict, known bool) {
	v = cp.allVerdicts()[who.Node]
	return v, v.incarnation == who.Incarnation
}

// CheckPeer returns errNotCompared unless who may change this node's log of the directory: its
// incarnation is the registered one, or a comparison has cleared it.
func (cp *Comparer) CheckPeer(who peer.Peer) error {
	view := cp.local.LatestView()
	if info, _ := view.Node(who.Node); cp.local.Config.Disk == nil || view.Epoch == 0 || info.Incarnation == who.Incarnation {
		return nil
	}
	if v, known := cp.verdictOn(who); known && !v.refused {
		return nil
	}
	return errNotCompared
}

// CheckAnswerer is CheckPeer for a node that this one has called at addr. If the node was not compared
// yet, it requests a comparison.
func (cp *Comparer) CheckAnswerer(who peer.Peer, addr string) error {
	err := cp.CheckPeer(who)
	if _, known := cp.verdictOn(who); err != nil && !known {
		cp.callSoon(who.Node, addr)
	}
	return err
}

// CheckJoiner returns an error if this node has stopped because of an old copy, or if who was refused
// and wants to keep its log of the directory.
func (cp *Comparer) CheckJoiner(who peer.Peer, keepsLog bool) error {
	if v, known := cp.verdictOn(who); cp.local.RolledBack() || known && v.refused && keepsLog {
		return errNotCompared
	}
	return nil
}

// callSoon starts the next round now, and adds a node's address to it.
func (cp *Comparer) callSoon(node, addr string) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	cp.callers[node] = addr
	cp.compareNow.Notify()
}

// NoteOldFolder records that a sealed node runs on an old copy. Such a node lacks the keys that a comparison needs.
func (cp *Comparer) NoteOldFolder(who peer.Peer) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	cp.sealed[who.Node] = verdict{incarnation: who.Incarnation, old: true, refused: true}
}

// Run compares folders with other nodes once a second and on request, until the cluster closes.
func (cp *Comparer) Run(peerAddrs func() []string) {
	for {
		due := cp.compareNow.Wait()
		cp.round(cp.targets(peerAddrs()))
		if wait.For(cp.local.Ctx, comparePause) != nil || cp.local.Sleep(cp.local.Ctx, due, local.TickInterval) != nil {
			return
		}
	}
}

// targets returns the addresses to call. A serving node calls only the members that it does not
// hear, and the addresses from callSoon.
func (cp *Comparer) targets(addrs []string) []string {
	if cp.serving() {
		nodes := cp.local.Directory().Nodes
		addrs = slices.DeleteFunc(addrs, func(addr string) bool {
			return !slices.ContainsFunc(nodes, func(n directory.NodeInfo) bool { return n.Active() && n.Address == addr && !cp.net.Tracker.IsAlive(&n) })
		})
	}
	cp.mu.Lock()
	defer cp.mu.Unlock()
	addrs = slices.AppendSeq(addrs, maps.Values(cp.callers))
	clear(cp.callers)
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// serving reports whether this node is a member of a directory that has a leader.
func (cp *Comparer) serving() bool {
	_, led := cp.groups.Dir.Leader()
	behind := cp.local.Views.Current()
	return led && cp.local.IsRegisteredIn(behind.View) && behind.Until() > cp.local.Uptime()
}

// comparison is one node's reply.
type comparison struct {
	who peer.Peer
	wire.Comparison
}

// round compares this node with the nodes at addrs. It publishes its verdicts only after all calls have ended, because one reply
// may reveal an old copy that another node's directory has registered. That node must then be refused too.
func (cp *Comparer) round(addrs []string) {
	replies := make([]*comparison, len(addrs))
	var calls sync.WaitGroup
	for i, addr := range addrs {
		calls.Go(func() { replies[i] = cp.compareAt(addr) }) // ends within compareTimeout
	}
	calls.Wait()
	replies = slices.DeleteFunc(replies, func(r *comparison) bool { return r == nil })

	all := cp.carriedVerdicts()
	for _, r := range replies {
		old := r.Old || r.Stopped != nil && r.Stopped.Node == r.who.Node
		all[r.who.Node] = verdict{incarnation: r.who.Incarnation, old: old, refused: old || r.Stopped != nil, empty: r.Address != "" && r.Epoch == 0}
	}
	for _, r := range replies {
		v := all[r.who.Node]
		v.refused = v.refused || slices.ContainsFunc(r.Registered, func(s wire.Start) bool { return all[s.Node].old && all[s.Node].incarnation == s.Incarnation })
		all[r.who.Node] = v
	}
	cp.verdicts.Store(&all)
	cp.roundDone.Notify()
}

// carriedVerdicts returns a new map with the verdicts that the next round starts from. A serving
// node carries none over.
func (cp *Comparer) carriedVerdicts() map[string]verdict {
	all := map[string]verdict{}
	cp.mu.Lock()
	defer cp.mu.Unlock()
	if !cp.serving() {
		maps.Copy(all, cp.allVerdicts())
		maps.Copy(all, cp.sealed)
	}
	clear(cp.sealed)
	return all
}

// compareAt calls one address and acts on the reply. It returns nil if there is none.
func (cp *Comparer) compareAt(addr string) *comparison {
	ctx, cancel := context.WithTimeout(cp.local.Ctx, compareTimeout)
	defer cancel()
	request := cp.describe()
	body, who, err := cp.net.AskKeyHolder(ctx, addr, wire.Compare, request.Append(nil))
	r := &comparison{who: who}
	switch {
	case who.Node == "" || who.Node == cp.local.Name:
		return nil
	case errors.Is(err, cloakroom.ErrMalformed), errors.Is(err, cloakroom.ErrDenied):
		return r // an old member lacks the call; this node must still register, to find that out and exit
	case err != nil || r.Decode(body) != nil:
		return nil
	}
	cp.checkOwnFolder(r, request.Stopped)
	return r
}

// checkOwnFolder stops this node if the reply shows that this node's folder is an old copy. sent is the rollback that this node's
// request reported, or nil.
func (cp *Comparer) checkOwnFolder(r *comparison, sent *wire.Rollback) {
	if r.Stopped != nil {
		cp.stopIfFollowing(r.Stopped)
		return
	}
	if r.Old {
		return // each node's folder looks old to the other, so neither can tell which is right
	}
	own := r.Of(cp.local.Name)
	h := cp.local.History()
	behind := h.Lacks(own, r.Epoch)
	if behind {
		cp.newerReply.Store(r)
	}
	if behind && (h.Stopped == nil || h.Stopped.Witness != r.who.Node && cp.allVerdicts()[h.Stopped.Witness].refused) { // the earlier witness may itself be old
		cp.stop(func(h *local.History) *wire.Rollback {
			if !h.Lacks(own, r.Epoch) {
				return h.Stopped // the history was reset in the meantime
			}
			if h.Stopped != nil {
				return &wire.Rollback{Witness: r.who.Node, Start: h.Stopped.Start}
			}
			return &wire.Rollback{Witness: r.who.Node, Start: wire.Start{Node: cp.local.Name, Incarnation: cp.local.Incarnation, Boot: h.Boot()}}
		})
	}
	if r.Serving && (behind || sent != nil && (r.who.Node == sent.Witness || own.Incarnation == "")) {
		cp.rejoinAbove.Store(max(own.Boot, cp.local.History().Boot()))
		cp.roundDone.Notify()
	}
}

// ownFolderIsOld reports whether a reply has shown that this node's folder is an old copy. The history records only the first
// reason for a stop, and that can be another node's folder.
func (cp *Comparer) ownFolderIsOld() bool {
	r := cp.newerReply.Load()
	return r != nil && cp.local.History().Lacks(r.Of(cp.local.Name), r.Epoch)
}

// stopIfFollowing stops this node if its directory has registered the incarnation that rollback reports as running on an old
// copy. If the registered boot number is higher than rollback's, that incarnation has since discarded the copy.
func (cp *Comparer) stopIfFollowing(rollback *wire.Rollback) {
	if info, _ := cp.local.LatestView().Node(rollback.Node); info.Incarnation == rollback.Incarnation && info.Boot <= rollback.Boot && !cp.local.RolledBack() {
		cp.stop(func(h *local.History) *wire.Rollback { return cmp.Or(h.Stopped, rollback) })
	}
}

// stop stores the result of reason in the folder's history, as the rollback for which this node stops serving. That ends the view
// lease, and this node's participation in the directory.
func (cp *Comparer) stop(reason func(*local.History) *wire.Rollback) {
	cp.local.NoteInHistory(func(h *local.History) {
		h.Stopped = reason(h)
		if h.Stopped != nil {
			cp.local.Logger.Error("this node does not serve: 'cloakroom health' says what to do", "reason", h.Stopped.String())
		}
	})
	cp.roundDone.Notify()
	cp.compareNow.Notify()
}

// describe returns this node's side of a comparison.
func (cp *Comparer) describe() wire.Comparison {
	view := cp.local.LatestView()
	m := wire.Comparison{Address: cp.net.Addr(), Epoch: view.Epoch, Serving: cp.serving(), Stopped: cp.local.History().Stopped}
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Active() {
			m.Registered = append(m.Registered, wire.Start{Node: n.Name, Incarnation: n.Incarnation, Boot: n.Boot})
		}
	}
	return m
}

// ServeCompare answers a comparison. Only the caller learns for both folders whether they are old copies, so this node calls back
// if it needs to know that too.
func (cp *Comparer) ServeCompare(from peer.Peer, body []byte) ([]byte, error) {
	var request wire.Comparison
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	if cp.local.Config.Disk != nil && !cp.loaded.Load() {
		return nil, cloakroom.ErrStarting
	}
	if request.Stopped != nil && cp.local.Config.Disk != nil {
		cp.stopIfFollowing(request.Stopped)
	}
	reply := cp.describe()
	reply.Old = cp.local.History().Lacks(request.Of(cp.local.Name), request.Epoch) || reply.Stopped != nil && cp.ownFolderIsOld()
	if v, known := cp.verdictOn(from); !known && cp.CheckPeer(from) != nil || reply.Old && reply.Stopped == nil && !v.refused {
		cp.callSoon(from.Node, request.Address)
	}
	return reply.Append(nil), nil
}

// AwaitFirstRound waits briefly for the first round, so that this node learns of a newer folder
// before it serves.
func (cp *Comparer) AwaitFirstRound(ctx context.Context) error {
	done := cp.roundDone.Wait()
	if cp.verdicts.Load() != nil || cp.local.RolledBack() {
		return nil
	}
	return cp.local.Sleep(ctx, done, compareTimeout/4)
}

// AwaitRejoin waits until a working cluster can readmit this stopped node. It returns the boot
// number that the node must exceed.
func (cp *Comparer) AwaitRejoin(ctx context.Context) (uint64, error) {
	for {
		done := cp.roundDone.Wait()
		if boot := cp.rejoinAbove.Load(); boot > 0 {
			return boot, nil
		}
		if err := cp.local.Sleep(ctx, done, time.Hour); err != nil {
			return 0, fmt.Errorf("wait for nodes with current folders: %w", err)
		}
	}
}

// ResetRejoin forgets the result of AwaitRejoin. Call it once the old copy is discarded.
func (cp *Comparer) ResetRejoin() { cp.rejoinAbove.Store(0) }
