package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

var errNoStep = errors.New("no such step")

// step plays a step that concerns the whole cluster.
func (s *script) step(verb string, args []string) error {
	h := s.h
	switch verb {
	case "cluster": // nodes=N shards=N OPTIONS
		s.found(s.number(args[0]), s.number(args[1]), args[2:])
	case "kill": // NODES
		s.end(args, (*Cluster).Kill)
	case "close": // NODES
		s.end(args, (*Cluster).Close)
	case "start": // NODES, together
		h.startAll(args...)
	case "enter": // NODE starts its directory, and no shards
		n, err := h.open(args[0])
		if err != nil {
			return err
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.nodes[n.name] = n
	case "patience": // DURATION that a start may take
		h.patience = s.duration(args[0])
	case "pass": // DURATION
		advance(s.duration(args[0]))
	case "healed": // waits until all nodes are ready and every group can lose a node
		h.awaitTolerance(1)
	case "balanced": // waits until NODES share replicas and leads evenly
		h.awaitBalance(args...)
	case "silent": // NODE has been silent for more than DURATION
		return expect(h.silence(args[0]) > s.duration(args[1]), h.silence(args[0]))
	case "load": // clients=N write and read through all nodes
		s.load = h.load(s.number(args[0]))
	case "load-avoids": // NODE
		s.load.leave(args[0])
	case "load-uses": // NODE
		s.load.join(args[0])
	case "load-ends": // no request has failed, and NODE reads all that was written
		s.load.end(args[0])
	default:
		return errNoStep
	}
	return nil
}

func (s *script) found(nodes, shards int, options []string) {
	s.cellar = newCrashDisks(s.t)
	s.h = newTestCluster(s.t, nodes, shards, func(name string, cfg *nodeConfig) {
		for _, option := range options {
			switch option {
			case "directory-on-disk":
				s.cellar.directoryOnly(name, cfg)
			case "all-on-disk":
				s.cellar.change(name, cfg)
			case "lively": // leaders are balanced, and a silent node is dead after 3 s
				cfg.rewire, cfg.Settings.DeadAfterSec = nil, 3
			case "remove-dead":
				cfg.Settings.RemoveDead = true
			case "members-stay":
				cfg.rewire = hazards{leadsStay: true, membersStay: true}.rewire
			default:
				s.t.Fatalf("no option %s", option)
			}
		}
	})
	s.cellar.settle(s.h)
}

func (s *script) end(names []string, how func(*Cluster) error) {
	for _, name := range names {
		if m := s.h.node(name).groups.Dir.Member(); m != nil {
			s.was[name] = m.Self
		}
		s.h.end(name, how)
	}
}

// request plays "NODE: VERB ARGS".
func (s *script) request(n *testNode, verb string, args []string) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
	defer cancel()
	switch verb {
	case "write": // shard=N subject=N VALUE
		return n.depositWithRetry(ctx, cloakroom.ShardID(s.number(args[0])), uint64(s.number(args[1])), args[2])
	case "read": // shard=N subject=N VALUE, or "nothing"
		got, err := n.readLinearizable(ctx, cloakroom.ShardID(s.number(args[0])), uint64(s.number(args[1])))
		return cmp.Or(err, expect(cmp.Or(got, "nothing") == args[2], "another value"))
	case "add-domain": // NAME
		n.addDomain(s.t, args[0])
	case "drain", "undrain": // NODE
		return n.Drain(ctx, args[0], false, verb == "undrain")
	case "remove", "remove-dead": // NODE
		return n.Remove(ctx, args[0], verb == "remove-dead")
	case "mark-leaving": // the replica of the directory that NODE had
		s.h.order(n.name, &directory.Command{SetReplica: &directory.SetReplica{
			Group: directory.DirectoryGroup, ID: s.was[args[0]].ID, State: directory.Leaving}})
	default:
		return errNoStep
	}
	return nil
}

// sees plays "NODE: sees FACT ARGS".
func (s *script) sees(n *testNode, fact string, args []string) error {
	view := n.Directory()
	switch fact {
	case "domain": // NAME
		return expect(n.hasDomain(args[0]), "none")
	case "same-replica", "new-replica": // of the directory, compared with its last incarnation
		now, was := n.groups.Dir.Member().Self, s.was[n.name]
		return expect(was.ID != "" && (now == was) == (fact == "same-replica"), now)
	case "old-replica-dropped":
		_, r, there := view.Replica(s.was[n.name].ID)
		return expect(!there, r)
	case "registered": // NODE, with its incarnation and its folder's boot number [boot=N]
		info, _ := view.Node(args[0])
		return expect(info.Incarnation == s.h.node(args[0]).Incarnation() && info.Boot == s.cellar.boots[args[0]] &&
			(len(args) == 1 || int(info.Boot) == s.number(args[1])), info)
	case "directory-replicas": // N
		return expect(len(view.Directory.Replicas) == s.number(args[0]), view.Directory.Replicas)
	case "shards": // generation=N [replicas=N]
		return expect(!slices.ContainsFunc(view.Shards, func(info directory.ShardInfo) bool {
			return int(info.Generation) != s.number(args[0]) || len(args) > 1 && len(info.Replicas) != s.number(args[1])
		}), view.Shards)
	case "refounded": // N shards, by itself
		return expect(int(n.Refounded()) == s.number(args[0]), n.Refounded())
	case "no-majority": // shard=N
		return expect(!n.Status().Shards[s.number(args[0])].Majority, "a majority")
	case "itself-lead-directory":
		return expect(slices.Contains(n.groups.LedGroupIDs(), uint32(directory.DirectoryGroup)), n.groups.LedGroupIDs())
	case "itself-lead-nothing":
		return expect(len(n.groups.LedGroupIDs()) == 0, n.groups.LedGroupIDs())
	case "itself-removed":
		return expect(n.Removed(), "a member")
	case "state": // NODE STATE
		info, _ := view.Node(args[0])
		return expect(info.State.String() == args[1], info.State)
	case "unwiped": // NODES
		return expect(slices.Equal(n.Unwiped(), args), n.Unwiped())
	case "itself-caught-up":
		return expect(n.Lags(s.t.Context()) == "" && n.Status().Ready, n.Lags(s.t.Context()))
	case "empty": // NODE
		return expect(view.Holds(args[0]) == 0, view.Holds(args[0]))
	case "drained": // NODE stuck=N
		got, err := n.DrainStatus(args[0])
		return cmp.Or(err, expect(got.Done && got.Leads == 0 && got.Replicas == s.number(args[1]) && len(got.Stuck) == got.Replicas, got))
	case "safe-to-stop": // NODE
		safe, why := n.CanStop(args[0])
		return expect(safe && len(why) == 0, why)
	case "unsafe-to-stop": // NODE reasons=N [TEXT of the first]
		safe, why := n.CanStop(args[0])
		return expect(!safe && len(why) == s.number(args[1]) && (len(why) == 0 || strings.Contains(why[0].String(), strings.Join(args[2:], " "))), why)
	}
	return errNoStep
}

// onDisk plays "disk NODE VERB ARGS".
func (s *script) onDisk(node, verb string, args []string) error {
	c, fsys := s.cellar, s.cellar.disks[node]
	switch verb {
	case "copy":
		s.copied = c.copyDisk(node)
	case "put-back":
		c.putBack(node, s.copied)
	case "put-back-log": // the node still knows its starts, and which of them opened the log
		c.disks[node] = s.copied.disk
	case "put-back-keeping-boot": // the node still knows its starts
		s.copied.boot = c.boots[node]
		c.putBack(node, s.copied)
	case "damage-log":
		c.damage(s.t, node)
	case "lose-log":
		return fsys.RemoveAll("/directory")
	case "lacks-old-replica":
		_, err := fsys.Stat("/directory/" + s.was[node].ID)
		return expect(errors.Is(err, fs.ErrNotExist), err)
	case "lacks-text": // TEXT
		files := fsys.Files()
		return expect(len(files) > 0 && !slices.ContainsFunc(files, func(file string) bool { return bytes.Contains(fsys.Peek(file), []byte(args[0])) }), files)
	default:
		return errNoStep
	}
	return nil
}
