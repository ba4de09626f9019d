package cluster

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/cluster/internal/reconcile"
	"cloakroom/cluster/replica"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/test/simnet"
	"cloakroom/securemem"
)

// recoveryCluster is a one-shard cluster whose nodes can lose their disks. It tracks which subjects must exist.
type recoveryCluster struct {
	*testCluster
	cellar *crashDisks
	net    *simnet.Net
	behind atomic.Int64 // by how much all wall clocks were set back

	stopAtSecondVoter atomic.Bool // the members of the shard stay as they are once two of them vote

	serial uint64
	living map[uint64]string
	erased map[uint64]command.Result
}

func (w *recoveryCluster) Now() time.Time                         { return time.Now().Add(-time.Duration(w.behind.Load())) }
func (w *recoveryCluster) After(d time.Duration) <-chan time.Time { return time.After(d) }

// inEachMode runs a test on three nodes with logs on disk, and on three without.
func inEachMode(t *testing.T, test func(t *testing.T, w *recoveryCluster)) {
	t.Parallel()
	for _, mode := range []string{directory.Continuous, "none"} {
		t.Run(mode, func(t *testing.T) { inBubble(t, func(t *testing.T) { test(t, newRecoveryCluster(t, mode)) }) })
	}
}

func newRecoveryCluster(t *testing.T, mode string) *recoveryCluster {
	net, err := simnet.New(simnet.Config{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	w := &recoveryCluster{cellar: newCrashDisks(t), net: net, living: map[uint64]string{}, erased: map[uint64]command.Result{}}
	hosts := map[string]*simnet.Host{}
	for name := range w.cellar.disks {
		if hosts[name], err = net.Start(name); err != nil {
			t.Fatal(err)
		}
	}
	w.testCluster = newTestClusterOver(t, nil, 3, 1, func(name string, cfg *nodeConfig) {
		w.cellar.change(name, cfg)
		cfg.Clock, cfg.Settings.RecoveryMode, cfg.Settings.ForgetSec = w, mode, forgetSeconds
		cfg.Network.Carrier, cfg.Network.Listen = hosts[name], name+":8202"
		rewire := cfg.rewire
		cfg.rewire = func(c *Cluster) {
			rewire(c)
			w.limitMoves(c)
		}
	})
	w.patience = time.Minute
	w.order("n1", &directory.Command{SetSchema: &directory.SetSchema{Fields: []directory.Field{
		{Name: "name", Type: fieldtype.Text, Purposes: []string{"display"}, MaxBytes: 100}}}})
	w.fill("n1", 10)
	w.erase("n1", 1)
	advance(2 * witnessTime)
	return w
}

// limitMoves makes c obey stopAtSecondVoter.
func (w *recoveryCluster) limitMoves(c *Cluster) {
	moves := c.reconciler.Policy.Moves
	c.reconciler.Policy.Moves = func(info *directory.GroupInfo, members []replica.Member, committed bool, most int, fits reconcile.VoteRank) []reconcile.Move {
		voters := slices.DeleteFunc(slices.Clone(members), func(m replica.Member) bool { return !m.Voter })
		if g, _, _ := c.Directory().Replica(members[0].ID); w.stopAtSecondVoter.Load() && g != directory.DirectoryGroup && len(voters) > 1 {
			return nil
		}
		return moves(info, members, committed, most, fits)
	}
}

const forgetSeconds = 60

// advance lets the time of a bubble pass.
func advance(d time.Duration) { <-time.After(d) }

func (w *recoveryCluster) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// fill deposits so many new subjects.
func (w *recoveryCluster) fill(at string, count int) {
	w.t.Helper()
	for range count {
		w.serial++
		w.living[w.serial] = fmt.Sprintf("<value %d>", w.serial)
		w.propose(at, subject(w.serial, w.living[w.serial]))
	}
}

// propose commits a command that is safe to retry to the shard.
func (w *recoveryCluster) propose(at string, c command.Command) (result command.Result, index cloakroom.Index) {
	w.t.Helper()
	w.await("the shard decides", func() (bool, string) {
		ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
		defer cancel()
		results, end, err := w.node(at).Propose(ctx, 0, []command.Command{c})
		if err == nil {
			result, index = results[0], end
		}
		return err == nil, fmt.Sprint(err)
	})
	return result, index
}

func erasureOf(serial uint64) command.Command {
	c := put(serial, 0)
	c.Kind, c.Version[0], c.Fields[0].Record = command.Erase, 0xee, nil
	return c
}

// erase erases a subject as a node does.
func (w *recoveryCluster) erase(at string, serial uint64) {
	w.t.Helper()
	c := erasureOf(serial)
	result, index := w.propose(at, c)
	w.must(result.Err(command.Erase))
	w.must(w.node(at).RecordErasure(w.t.Context(), directory.Erasure{Subject: c.Subject, Generation: index.Generation, Index: index.Index,
		At: int64(result.Expiry) * 1000, Version: result.Version}))
	delete(w.living, serial)
	w.erased[serial] = result
}

// check requires that all live subjects exist, that no erased one does, and that the receipts are unchanged.
func (w *recoveryCluster) check(at string) {
	w.t.Helper()
	for serial, first := range w.erased {
		if result, _ := w.propose(at, subject(serial, "from the old file")); result.Code != command.Erased {
			w.t.Fatalf("the id of %d, who was erased, is written: %+v", serial, result)
		}
		if again, _ := w.propose(at, erasureOf(serial)); again.Version != first.Version || again.Expiry != first.Expiry {
			w.t.Fatalf("the receipt of %d: got %+v, want %+v", serial, again, first)
		}
		w.wants(at, map[uint64]string{serial: ""})
	}
	w.wants(at, w.living)
}

// lose ends nodes and takes their disks away.
func (w *recoveryCluster) lose(names ...string) {
	for _, name := range names {
		w.kill(name)
	}
	for _, name := range names {
		w.cellar.putBack(name, &diskCopy{disk: disktest.New(), boot: 1})
	}
}

// loseShards ends all nodes, and starts them again after some have lost their logs of shards.
func (w *recoveryCluster) loseShards(names ...string) {
	for _, name := range w.names() {
		w.kill(name)
	}
	for _, name := range names {
		w.must(w.cellar.disks[name].RemoveAll("/shards"))
	}
	w.startAll("n1", "n2", "n3")
}

// startAlone starts a node that will not come up by itself.
func (w *recoveryCluster) startAlone(name string) <-chan error {
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 32 << 20})
	w.must(err)
	c, err := w.config(name, memory).open()
	w.must(err)
	w.nodes[name] = &testNode{Cluster: c, name: name, memory: memory}
	up := make(chan error, 1)
	go func() { // ends with the node
		err := c.Enter(w.t.Context())
		if err == nil {
			err = c.Start(w.t.Context())
		}
		up <- err
	}()
	advance(3 * time.Second)
	return up
}

// join has nodes that were removed join anew.
func (w *recoveryCluster) join(at string, names ...string) {
	for _, name := range names {
		was, _ := w.node(at).Directory().Node(name)
		w.invite(at, directory.NodeInfo{Name: name, Address: was.Address, Key: was.Key})
		w.order(at, &directory.Command{AdmitNode: &directory.AdmitNode{Name: name, Key: was.Key, At: w.Now().UnixMilli()}})
	}
	w.startAll(names...)
}

// invite registers a node by a join token.
func (w *recoveryCluster) invite(at string, node directory.NodeInfo) {
	now := w.Now().UnixMilli()
	token := directory.JoinToken{Hash: sha256.Sum256(fmt.Append(nil, node.Name, now)), Expires: now + 60_000, By: "operator"}
	w.order(at, &directory.Command{PutJoinToken: &directory.PutJoinToken{Token: token, At: now}})
	w.order(at, &directory.Command{UseJoinToken: &directory.UseJoinToken{Hash: token.Hash, At: now, Node: node}})
}

// backup names the paths to which bring copies a backup.
var backup = Recovery{Directory: "/backup/directory", Shards: "/backup/shards"}

func (w *recoveryCluster) copyBackup(from *disktest.FS, to string) {
	fsys := w.cellar.disks[to]
	w.must(fsys.RemoveAll("/backup"))
	for _, name := range from.Files() {
		if strings.HasPrefix(name, "/backup") {
			continue
		}
		w.must(fsys.MkdirAll(path.Dir("/backup" + name)))
		f, err := fsys.Create("/backup" + name)
		w.must(err)
		_, err = f.Write(from.Peek(name))
		w.must(errors.Join(err, f.Sync(), f.Close()))
	}
}

func (w *recoveryCluster) plan(at string, order Recovery) *Plan {
	w.t.Helper()
	advance(3 * time.Second) // an operator would take at least this long
	plan, err := w.node(at).PlanRecovery(w.t.Context(), order)
	w.must(err)
	return plan
}

// recover plans a recovery and carries it out.
func (w *recoveryCluster) recover(at string, order Recovery) *Plan {
	w.t.Helper()
	plan := w.plan(at, order)
	w.must(w.node(at).Recover(w.t.Context(), plan))
	return plan
}

// refuses wants a plan to be refused for that reason.
func (w *recoveryCluster) refuses(at string, order Recovery, reason string) {
	w.t.Helper()
	advance(3 * time.Second)
	if _, err := w.node(at).PlanRecovery(w.t.Context(), order); !errors.Is(err, cloakroom.ErrState) || !strings.Contains(err.Error(), reason) {
		w.t.Fatalf("got %v, want %q", err, reason)
	}
}

func (w *recoveryCluster) acceptLoss(at string) []Loss {
	w.t.Helper()
	losses, err := w.node(at).AcceptLoss(w.t.Context(), nil, true)
	w.must(err)
	return losses
}

// cutOff lets nothing pass between a node and the others.
func (w *recoveryCluster) cutOff(name string) {
	for other := range w.cellar.disks {
		if other != name {
			w.net.SetCut(name, other, simnet.Swallow)
			w.net.SetCut(other, name, simnet.Swallow)
		}
	}
}

func without(names ...string) Recovery { return Recovery{Gone: names} }
