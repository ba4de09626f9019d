package node_test

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/securemem"
	"cloakroom/securemem/hybrid"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

var shareSeeds = flag.Int("shares.seeds", 4, "how many histories of the shares to run")

// After each step, the shares that the product has named as valid open every node's keyring file, and the backups since
// then. Replaced shares open nothing, unless a restore or recovery that they have authorized has said that they are back.
func TestSharesStayValidThroughSeededHistories(t *testing.T) {
	if testing.Short() {
		t.Skip("long: whole histories of a cluster")
	}
	t.Parallel()
	seeds := map[uint64]bool{19: true} // it takes a backup right after a recovery, while a rotation waits for one
	for seed := range uint64(*shareSeeds) {
		seeds[seed] = true
	}
	for seed := range seeds {
		runBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := newShareHistory(t, seed)
			steps := []func(){
				h.vote, h.order, h.order, h.confirmOne, h.rekey, h.rekey, h.cancel, h.rotate, h.backUp, h.backUp,
				h.crash, h.restore, h.recoverFromBackup, h.recoverFromBackup, h.loseMajority, h.missRekey,
			}
			h.rand.Shuffle(len(steps), func(i, k int) { steps[i], steps[k] = steps[k], steps[i] })
			for _, step := range append(steps, h.crash) {
				step()
				h.check()
			}
		})
	}
}

// shareSet is one set of shares, of which any two unseal.
type shareSet struct {
	fingerprint string
	shares      [][]byte
	confirmed   int
}

// sharedBackup is a backup, and the shares that were valid when it was taken.
type sharedBackup struct {
	saved
	set *shareSet
}

// shareHistory is a cluster, and what its custodians have been told.
type shareHistory struct {
	*testCluster
	rand   *rand.Rand
	memory *securemem.Memory
	person deposited
	joined int

	valid   *shareSet
	waiting *shareSet      // new shares that are not all confirmed, or nil
	voted   *newCustodians // an order that one share has approved at the first node, or nil
	sets    []*shareSet    // all that were ever made
	backups []sharedBackup // of the present history, oldest first
}

func newShareHistory(t *testing.T, seed uint64) *shareHistory {
	h := &shareHistory{testCluster: newCluster(t, options{disk: "continuous"}), rand: rand.New(rand.NewPCG(seed, 0))}
	h.memory = must[*securemem.Memory](t)(securemem.Open(unlockedMemory(4 << 20)))
	t.Cleanup(func() { _ = h.memory.Close() })
	h.person = h.deposit(ada)
	h.valid = h.newSet([][]byte{h.share(0), h.share(1)})
	h.backUp()
	return h
}

func (h *shareHistory) newSet(shares [][]byte) *shareSet {
	set := &shareSet{fingerprint: must[string](h.t)(recovery.FingerprintOf(shares[0])), shares: shares}
	h.sets = append(h.sets, set)
	return set
}

// check compares what the nodes say and store with what the custodians have been told.
func (h *shareHistory) check() {
	h.t.Helper()
	for _, n := range h.list() {
		var s sysapi.KeysStatus
		retryCommand(h.t, func() (err error) {
			s, err = n.node.Keys().Progress(h.t.Context())
			return err
		})
		if s.Shares.Fingerprint != h.valid.fingerprint || (s.NewShares != nil) != (h.waiting != nil) {
			h.t.Fatalf("%s has %+v and waits for %+v; want %s, and waiting: %t", n.cfg.Name, s.Shares, s.NewShares, h.valid.fingerprint, h.waiting != nil)
		}
		await(h.t, "the valid shares open the file of "+n.cfg.Name, func() bool { return h.opensFile(n, h.valid) })
		for _, set := range h.sets {
			if set == h.valid {
				continue
			}
			if h.opensFile(n, set) {
				h.t.Fatalf("the shares %s open the file of %s", set.fingerprint, n.cfg.Name)
			}
			if set != h.waiting {
				_, err := n.node.Keys().ConfirmShare(h.t.Context(), set.shares[0])
				wantRefusal(h.t, "a share that is not valid", err, cloakroom.ErrShare, "")
			}
		}
	}
}

// opensFile reports whether the shares decrypt a node's keyring file, as an unseal would.
func (h *shareHistory) opensFile(n *testNode, set *shareSet) bool {
	file := must[[]byte](h.t)(os.ReadFile(h.keyringFile(n.cfg.Name)))
	header := must[keyring.FileHeader](h.t)(keyring.ReadFileHeader(file))
	collector := must[*recovery.Collector](h.t)(recovery.NewCollector(recovery.Config{Memory: h.memory, Cluster: header.Cluster, Public: header.Recovery}))
	defer collector.Close()
	_, _, _ = collector.Offer(set.shares[0]) // the second fails too
	_, seed, err := collector.Offer(set.shares[1])
	if err != nil {
		return false
	}
	defer seed.Destroy()
	noNumber := func() (cloakroom.SealingNumber, error) { return 0, cloakroom.ErrDenied }
	ring, _, err := keyring.OpenFile(keyring.Config{Memory: h.memory, Cluster: header.Cluster, NextSealingNumber: noNumber}, file, hybrid.NewIdentity(seed))
	h.must(err)
	ring.Close()
	return true
}

// vote gives one of the two shares that an order needs.
func (h *shareHistory) vote() {
	if h.waiting != nil {
		return
	}
	h.t.Log("vote")
	h.voted = custodiansFor(h.t, 2, 2)
	must[sysapi.RekeyStatus](h.t)(h.voted.approve(h.node, h.valid.shares[0]))
}

func (h *shareHistory) order() {
	if h.waiting != nil {
		return
	}
	h.voted = nil
	h.waiting = h.newSet(custodiansFor(h.t, 2, 2).get(h.node, h.valid.shares...))
	h.t.Log("order", h.waiting.fingerprint)
	if h.rand.IntN(2) == 0 {
		h.backUp()
	}
}

func (h *shareHistory) confirmOne() {
	h.order()
	h.t.Log("confirm")
	confirm(h.t, h.node, h.waiting.shares[h.waiting.confirmed])
	h.waiting.confirmed++
	if h.waiting.confirmed == len(h.waiting.shares) {
		h.valid = h.waiting
		h.waiting = nil
	}
}

func (h *shareHistory) rekey() {
	h.order()
	for h.waiting != nil {
		h.confirmOne()
	}
}

func (h *shareHistory) cancel() {
	h.t.Log("cancel")
	if first := h.sets[0]; h.valid != first { // a late custodian repeats a rekey
		_, err := custodiansFor(h.t, 2, 2).approve(h.node, first.shares[0])
		wantError(h.t, err, "")
	}
	err := h.node.Keys().CancelRekey(h.t.Context())
	if want := h.waiting != nil || h.voted != nil; want != (err == nil) {
		h.t.Fatalf("got %v; something waits: %t", err, want)
	}
	h.endWaiting()
}

func (h *shareHistory) endWaiting() {
	h.waiting = nil
	h.voted = nil
}

func (h *shareHistory) rotate() {
	h.t.Log("rotate")
	h.awaitRotation()
	if h.node.Keys().Status().Phase == sysapi.PhaseIdle {
		rotate(h.t, h.node)
	}
}

// awaitRotation waits until a rotation has ended, or needs a backup.
func (h *shareHistory) awaitRotation() {
	await(h.t, "the rotation ends or waits for a backup", func() bool {
		return h.node.Keys().Status().Phase == sysapi.PhaseIdle || h.node.DirectoryView().AwaitsBackup()
	})
}

func (h *shareHistory) backUp() {
	h.t.Log("back up")
	if h.rand.IntN(2) == 0 {
		h.awaitRotation()
	}
	b := takeBackup(h.t, h.node, full)
	must[*node.BackupContents](h.t)(b.verify(h.valid.shares...))
	for _, set := range h.sets {
		if set == h.valid {
			continue
		}
		if _, err := b.verify(set.shares...); err == nil {
			h.t.Fatalf("the shares %s open a new backup", set.fingerprint)
		}
	}
	h.backups = append(h.backups, sharedBackup{b, h.valid})
}

func (h *shareHistory) killAll() {
	h.kill(slices.Collect(maps.Keys(h.nodes))...)
	h.voted = nil
}

func (h *shareHistory) crash() {
	h.t.Log("crash")
	h.killAll()
	for name := range h.configs {
		h.start(name).waitStage(node.Sealed)
	}
	h.unsealFirst()
	h.waitSettled()
	h.wantValues(h.person, "Ada Lovelace")
}

// unsealFirst offers the first node every set of shares, and the valid one last.
func (h *shareHistory) unsealFirst() {
	for _, set := range h.sets {
		if set != h.valid {
			_, err := h.node.Membership().Unseal(h.t.Context(), set.shares[0])
			wantRefusal(h.t, "an unseal with "+set.fingerprint, err, cloakroom.ErrShare, "")
		}
	}
	for _, share := range h.valid.shares {
		must[sysapi.UnsealStatus](h.t)(h.node.Membership().Unseal(h.t.Context(), share))
	}
	h.waitAllReady()
}

func (h *shareHistory) restore() {
	at := h.rand.IntN(len(h.backups))
	b := h.backups[at]
	h.t.Log("restore with", b.set.fingerprint)
	h.killAll()
	h.testCluster = h.prepareRestore(b.saved)
	h.startSealed()
	h.backups = h.backups[:at+1]
	h.carryOut(sysapi.RecoveryOrder{AcceptUnknownErasures: true}, b.set)
}

// recoverFromBackup loses all other nodes and the first one's directory. It uses the last backup, whose key is never retired.
func (h *shareHistory) recoverFromBackup() {
	h.awaitRotation()
	if h.backups[len(h.backups)-1].Lineage != h.node.DirectoryView().Lineage.ID {
		h.backUp()
		h.rekey()
		h.awaitRotation()
	}
	h.t.Log("recover from a backup")
	order := sysapi.RecoveryOrder{From: filepath.Join(h.t.TempDir(), "backup.tar")}
	last := h.backups[len(h.backups)-1]
	h.must(os.WriteFile(order.From, last.data, 0o600))
	order.Gone = h.others()
	epoch := h.node.Keys().Status().Epoch
	h.killAll()
	h.must(os.RemoveAll(filepath.Join(h.cfg.Folder, "directory")))
	h.startSealed()
	plan := h.carryOut(order, h.valid)
	if last.set != h.valid {
		wantError(h.t, errors.New(strings.Join(plan.Warnings, "\n")), "before the shares were replaced")
		h.awaitRotation()
		if s := h.node.Keys().Status(); s.Epoch <= epoch {
			h.t.Fatalf("the data key from before the recovery stays: %+v", s)
		}
	}
}

// others returns the names of all nodes but the first.
func (h *shareHistory) others() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.configs)), func(name string) bool { return name == h.first })
}

// grow joins nodes until there are three.
func (h *shareHistory) grow() {
	for len(h.nodes) < 3 {
		h.joined++
		h.join(fmt.Sprint("joined", h.joined)).waitReady()
	}
	h.waitSettled()
	h.check()
}

// loseMajority recovers at a node that has kept running. Until then, it cannot know which shares are valid.
func (h *shareHistory) loseMajority() {
	h.grow()
	h.vote()
	h.t.Log("lose the majority")
	voted := h.voted
	reinstate := func(share int) (sysapi.ReinstateStatus, error) {
		return h.node.Operators().Authorizer.Reinstate(h.t.Context(), sysapi.Reinstatement{Name: "access"}, h.valid.shares[share])
	}
	must[sysapi.ReinstateStatus](h.t)(reinstate(0))
	h.kill(h.others()...)
	_, err := h.node.Keys().ConfirmShare(h.t.Context(), h.valid.shares[0])
	wantRefusal(h.t, "a share at a lone node", err, cloakroom.ErrUnavailable, "majority")
	_, err = h.node.Keys().Progress(h.t.Context())
	wantRefusal(h.t, "the keys at a lone node", err, cloakroom.ErrUnavailable, "majority")
	_, err = reinstate(1)
	wantRefusal(h.t, "a reinstatement at a lone node", err, cloakroom.ErrUnavailable, "majority")
	h.carryOut(sysapi.RecoveryOrder{Gone: h.others()}, h.valid)
	if must[sysapi.ReinstateStatus](h.t)(reinstate(1)).Done {
		h.t.Fatal("a share from before the recovery still counts for a reinstatement")
	}
	if voted == nil {
		return
	}
	if s := must[sysapi.RekeyStatus](h.t)(h.node.Keys().OpenRekey(h.t.Context(), voted.order)); s.Given > 0 {
		h.t.Fatal("a share from before the recovery still counts")
	}
}

// missRekey recovers at a node that was off during a rekey, so only the replaced shares open it.
func (h *shareHistory) missRekey() {
	h.grow()
	h.t.Log("miss a rekey")
	survivor := h.others()[0]
	old := h.valid
	backups := h.backups
	h.kill(survivor)
	h.rekey()
	h.killAll()
	h.first = survivor
	h.backups = backups
	h.startSealed()
	h.carryOut(sysapi.RecoveryOrder{Gone: h.others()}, old)
}

// carryOut has a set of shares authorize a recovery or accept a restore at the first node, which is then the only one.
func (h *shareHistory) carryOut(order sysapi.RecoveryOrder, set *shareSet) *sysapi.RecoveryPlan {
	h.t.Helper()
	p := h.recoverWith(order, set.shares...)
	if p.State != sysapi.Recovered || p.Plan.Shares != set.fingerprint {
		h.t.Fatalf("got %+v with the plan %+v, want the shares %s", p, p.Plan, set.fingerprint)
	}
	h.waitReady()
	if len(p.Plan.Shards) > 0 { // a rotation waits for logs that may hold lost people
		_, err := h.node.Operators().AcceptLoss(h.t.Context(), "operator", nil, true)
		h.must(err)
	}
	for _, name := range h.others() {
		delete(h.configs, name)
	}
	h.valid = set
	h.endWaiting()
	return p.Plan
}
