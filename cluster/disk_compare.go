package cluster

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
	"cloakroom/cluster/bell"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// comparer detects old copies of node folders, even copies that agree with each other. It checks
// each node's directory against the other node's folder history. RECOVERY.md has the rules.
type comparer struct {
	*groups
	tracker *tracker
	net     *network

	loaded     atomic.Bool // the history includes this incarnation, and the directory's log was read
	compareNow bell.Bell   // requests a round
	roundDone  bell.Bell   // rings after each round
	verdicts   atomic.Pointer[map[string]verdict]
	// rejoinAbove is set once a working cluster can readmit this stopped node. The node's next boot
	// number must be above it.
	rejoinAbove atomic.Uint64

	mu      sync.Mutex
	callers map[string]string  // :: node → an address to call in the next round
	sealed  map[string]verdict // nodes that were refused the keys since the last round
}

// verdict is the result of the last comparison with a node.
type verdict struct {
	life    string
	old     bool // the node's folder is an old copy
	refused bool // the node is old, has stopped, or its directory has registered an old copy
	empty   bool // the node has no usable log of the directory
}

const (
	// compareTimeout limits one call, and therefore a round.
	compareTimeout = 2 * time.Second
	// comparePause is the least time between two rounds.
	comparePause = 20 * time.Millisecond
)

// errNotCompared denies a node access to this node's log of the directory.
var errNotCompared = fmt.Errorf("its folder has yet to be compared with this one, or is an old copy: %w", cloakroom.ErrUnavailable)

// allVerdicts returns the verdicts by node. The caller must not modify the map.
func (cp *comparer) allVerdicts() map[string]verdict {
	if all := cp.verdicts.Load(); all != nil {
		return *all
	}
	return nil
}

// verdictOn returns the verdict on one incarnation of a node.
func (cp *comparer) verdictOn(who peer.Peer) (v verdict, known bool) {
	v = cp.allVerdicts()[who.Node]
	return v, v.life == who.Incarnation
}

// checkPeer returns errNotCompared unless who may change this node's log of the directory: its
// incarnation is the registered one, or a comparison has cleared it.
func (cp *comparer) checkPeer(who peer.Peer) error {
	view := cp.latestView()
	if info, _ := view.Node(who.Node); cp.cfg.Disk == nil || view.Epoch == 0 || info.Incarnation == who.Incarnation {
		return nil
	}
	if v, known := cp.verdictOn(who); known && !v.refused {
		return nil
	}
	return errNotCompared
}

// callSoon starts the next round now, and adds a node's address to it.
func (cp *comparer) callSoon(node, addr string) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	cp.callers[node] = addr
	cp.compareNow.Ring()
}

// NoteOldFolder notes that a sealed node was refused the keys for its boot number. It cannot
// compare, and only [Cluster.OldFolders] reports it.
func (cp *comparer) NoteOldFolder(who Peer) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	cp.sealed[who.Node] = verdict{life: who.Incarnation, old: true, refused: true}
}

// compareLoop runs a round once a second and on request, until the cluster closes.
func (cp *comparer) compareLoop(peerAddrs func() []string) {
	for {
		due := cp.compareNow.Wait()
		cp.round(cp.targets(peerAddrs()))
		if wait.For(cp.ctx, comparePause) != nil || cp.sleep(cp.ctx, due, tickInterval) != nil {
			return
		}
	}
}

// targets returns the addresses to call. A serving node calls only the members that it does not
// hear, and the addresses from callSoon.
func (cp *comparer) targets(addrs []string) []string {
	if cp.serving() {
		nodes := cp.Directory().Nodes
		addrs = slices.DeleteFunc(addrs, func(addr string) bool {
			return !slices.ContainsFunc(nodes, func(n directory.NodeInfo) bool { return n.Active() && n.Address == addr && !cp.tracker.isAlive(&n) })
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
func (cp *comparer) serving() bool {
	_, led := cp.dir.leader()
	shown := cp.LeasedView()
	return led && cp.isRegisteredIn(shown.View) && shown.Until() > cp.uptime()
}

// comparison is one node's reply.
type comparison struct {
	who peer.Peer
	wire.Comparison
}

// round compares this node with the nodes at addrs. It publishes its verdicts only after all
// calls have ended, because one reply may show that another node follows an old copy.
func (cp *comparer) round(addrs []string) {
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
		all[r.who.Node] = verdict{life: r.who.Incarnation, old: old, refused: old || r.Stopped != nil, empty: r.Address != "" && r.Epoch == 0}
	}
	for _, r := range replies {
		v := all[r.who.Node]
		v.refused = v.refused || slices.ContainsFunc(r.Registered, func(s wire.Start) bool { return all[s.Node].old && all[s.Node].life == s.Incarnation })
		all[r.who.Node] = v
	}
	cp.verdicts.Store(&all)
	cp.roundDone.Ring()
}

// carriedVerdicts returns a new map with the verdicts that the next round starts from. A serving
// node carries none over.
func (cp *comparer) carriedVerdicts() map[string]verdict {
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
func (cp *comparer) compareAt(addr string) *comparison {
	ctx, cancel := context.WithTimeout(cp.ctx, compareTimeout)
	defer cancel()
	request := cp.describe()
	cp.net.calls.count(wire.Compare)
	body, who, err := cp.net.CallNew(ctx, addr, uint8(wire.Compare), request.Append(nil))
	r := &comparison{who: who}
	switch {
	case who.Node == "" || who.Node == cp.cfg.Node:
		return nil
	case errors.Is(err, cloakroom.ErrMalformed), errors.Is(err, cloakroom.ErrDenied):
		return r // an earlier release keeps no history, so only its boot number counts
	case err != nil || r.Decode(body) != nil:
		return nil
	}
	cp.checkOwnFolder(r, request.Stopped)
	return r
}

// checkOwnFolder stops this node if the reply shows that its folder is behind. sent is the
// rollback that this node's request reported, or nil.
func (cp *comparer) checkOwnFolder(r *comparison, sent *wire.Rollback) {
	if r.Stopped != nil {
		cp.stopIfFollowing(r.Stopped)
		return
	}
	if r.Old {
		return // each node lacks something of the other, so neither can tell which is right
	}
	own := r.Of(cp.cfg.Node)
	h := cp.history.Load()
	shown := h.lacks(own, r.Epoch)
	if shown && (h.Stopped == nil || h.Stopped.Witness != r.who.Node && cp.allVerdicts()[h.Stopped.Witness].refused) { // the earlier witness may itself be old
		cp.stop(func(h *folderHistory) *wire.Rollback {
			if !h.lacks(own, r.Epoch) {
				return h.Stopped // the history was reset in the meantime
			}
			if h.Stopped != nil {
				return &wire.Rollback{Witness: r.who.Node, Start: h.Stopped.Start}
			}
			return &wire.Rollback{Witness: r.who.Node, Start: wire.Start{Node: cp.cfg.Node, Incarnation: cp.life, Boot: h.boot()}}
		})
	}
	if r.Serving && (shown || sent != nil && (r.who.Node == sent.Witness || own.Incarnation == "")) {
		cp.rejoinAbove.Store(max(own.Boot, cp.history.Load().boot()))
		cp.roundDone.Ring()
	}
}

// stopIfFollowing stops this node if its directory has registered an incarnation that runs on an
// old copy. An incarnation that has discarded its copy has a higher boot number.
func (cp *comparer) stopIfFollowing(rollback *wire.Rollback) {
	if info, _ := cp.latestView().Node(rollback.Node); info.Incarnation == rollback.Incarnation && info.Boot <= rollback.Boot && !cp.rolledBack() {
		cp.stop(func(h *folderHistory) *wire.Rollback { return cmp.Or(h.Stopped, rollback) })
	}
}

// stop records the rollback that reason returns in the history. That ends the view lease, and
// this node's participation in the directory.
func (cp *comparer) stop(reason func(*folderHistory) *wire.Rollback) {
	cp.noteInHistory(func(h *folderHistory) {
		if h.Stopped = reason(h); h.Stopped != nil {
			cp.cfg.Logger.Error("this node does not serve: 'cloakroom health' says what to do", "reason", h.Stopped.String())
		}
	})
	cp.roundDone.Ring()
	cp.compareNow.Ring()
}

// describe returns this node's side of a comparison.
func (cp *comparer) describe() wire.Comparison {
	view := cp.latestView()
	m := wire.Comparison{Address: cp.net.Addr(), Epoch: view.Epoch, Serving: cp.serving(), Stopped: cp.history.Load().Stopped}
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Active() {
			m.Registered = append(m.Registered, wire.Start{Node: n.Name, Incarnation: n.Incarnation, Boot: n.Boot})
		}
	}
	return m
}

// serveCompare answers a comparison. Only the caller sees both results, so this node calls back
// if it needs them too.
func (cp *comparer) serveCompare(from peer.Peer, body []byte) ([]byte, error) {
	var request wire.Comparison
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	if cp.cfg.Disk != nil && !cp.loaded.Load() {
		return nil, cloakroom.ErrStarting
	}
	if request.Stopped != nil && cp.cfg.Disk != nil {
		cp.stopIfFollowing(request.Stopped)
	}
	reply := cp.describe()
	reply.Old = cp.history.Load().lacks(request.Of(cp.cfg.Node), request.Epoch)
	if v, known := cp.verdictOn(from); !known && cp.checkPeer(from) != nil || reply.Old && reply.Stopped == nil && !v.refused {
		cp.callSoon(from.Node, request.Address)
	}
	return reply.Append(nil), nil
}

// awaitFirstRound waits briefly for the first round, so that this node learns of a newer folder
// before it serves.
func (cp *comparer) awaitFirstRound(ctx context.Context) error {
	done := cp.roundDone.Wait()
	if cp.verdicts.Load() != nil || cp.rolledBack() {
		return nil
	}
	return cp.sleep(ctx, done, compareTimeout/4)
}

// awaitRejoin waits until a working cluster can readmit this stopped node. It returns the boot
// number that the node must exceed.
func (cp *comparer) awaitRejoin(ctx context.Context) (uint64, error) {
	for {
		done := cp.roundDone.Wait()
		if boot := cp.rejoinAbove.Load(); boot > 0 {
			return boot, nil
		}
		if err := cp.sleep(ctx, done, onNextEvent); err != nil {
			return 0, fmt.Errorf("wait for nodes with current folders: %w", err)
		}
	}
}
