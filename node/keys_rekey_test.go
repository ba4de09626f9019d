package node_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/securemem/keyring"
)

// newCustodians are the holders of new shares.
type newCustodians struct {
	t          *testing.T
	order      sysapi.RekeyOrder
	identities []age.Identity
}

func custodiansFor(t *testing.T, threshold, count int) *newCustodians {
	c := &newCustodians{t: t, order: sysapi.RekeyOrder{Threshold: threshold}}
	for range count {
		identity := must[*age.HybridIdentity](t)(age.GenerateHybridIdentity())
		c.identities, c.order.Custodians = append(c.identities, identity), append(c.order.Custodians, identity.Recipient().String())
	}
	return c
}

// approve opens the order, and gives one share for it unless it is approved.
func (c *newCustodians) approve(n *node.Node, share []byte) (sysapi.RekeyStatus, error) {
	status, err := n.Keys().OpenRekey(c.t.Context(), c.order)
	if err != nil || status.NewShares != nil {
		return status, err
	}
	return n.Keys().ApproveRekey(c.t.Context(), status.Order, share)
}

// get approves the order with the old shares, and decrypts the new ones.
func (c *newCustodians) get(n *node.Node, old ...[]byte) (shares [][]byte) {
	c.t.Helper()
	var status sysapi.RekeyStatus
	for _, share := range old {
		retryCommand(c.t, func() (err error) { status, err = c.approve(n, share); return err })
	}
	for i, identity := range c.identities {
		plain := must[io.Reader](c.t)(age.Decrypt(bytes.NewReader(status.Deliveries[i]), identity))
		shares = append(shares, bytes.TrimSpace(must[[]byte](c.t)(io.ReadAll(plain))))
	}
	return shares
}

func confirm(t *testing.T, n *node.Node, shares ...[]byte) {
	t.Helper()
	for _, share := range shares {
		retryCommand(t, func() error { _, err := n.Keys().ConfirmShare(t.Context(), share); return err })
	}
}

func wantRefusal(t *testing.T, what string, err, want error, text string) {
	t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got %v, want %v with %q", what, err, want, text)
	}
}

func TestRekeyReplacesTheSharesOnceAllAreConfirmed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		ctx, d := t.Context(), l.deposit(ada)
		c, others := custodiansFor(t, 3, 4), custodiansFor(t, 1, 1)
		_, err := custodiansFor(t, 3, 2).approve(l.node, l.share(0))
		wantRefusal(t, "a threshold above the count", err, cloakroom.ErrMalformed, "threshold")
		for i, custodians := range []*newCustodians{others, c, c} { // shares for another order, and the same share twice
			share := l.share(0)
			if custodians == others {
				share = l.share(1)
			}
			if status, err := custodians.approve(l.node, share); err != nil || status.Given != 1 || status.NewShares != nil || status.Anew != (i == 1) {
				t.Fatalf("with too few shares: %+v, %v", status, err)
			}
		}
		_, err = others.approve(l.node, []byte("no share")) // c keeps its share
		wantRefusal(t, "another order without a share", err, cloakroom.ErrShare, "")
		cancelled := c.get(l.node, l.share(2))
		_, err = others.approve(l.node, l.share(0))
		wantRefusal(t, "a second rekey", err, cloakroom.ErrState, "--cancel")
		l.must(l.node.Keys().CancelRekey(ctx))

		shares := c.get(l.node, l.share(0), l.share(1))
		_, err = l.node.Keys().ConfirmShare(ctx, cancelled[0])
		wantRefusal(t, "a cancelled share", err, cloakroom.ErrShare, "")
		_, err = l.node.Keys().ConfirmShare(ctx, l.share(0))
		wantRefusal(t, "an old share as confirmation", err, cloakroom.ErrShare, "old shares")
		confirm(t, l.node, shares[:3]...)
		l.powerCut("n1") // with the old shares
		if again := c.get(l.node, nil); !reflect.DeepEqual(again, shares) || !hasOnlyEpoch(l.node, 1) {
			t.Error("the same order gives other shares, or the rekey has taken effect")
		}
		confirm(t, l.node, shares[3], shares[3])
		_, err = others.approve(l.node, l.share(0))
		wantRefusal(t, "a rekey with a replaced share", err, cloakroom.ErrShare, "replaced")
		if strings.Count(err.Error(), "replaced") != 1 {
			t.Errorf("the error repeats itself: %v", err)
		}

		l.kill("n1")
		l.reconfigure("n1", func(cfg *node.Config) { cfg.ShareFiles = shareFiles(t, string(l.share(0)), string(shares[0])) })
		i := l.startSealed()
		_, err = i.node.Membership().Unseal(ctx, l.share(1))
		wantRefusal(t, "an unseal with a replaced share", err, cloakroom.ErrShare, "replaced")
		for _, share := range shares[2:] {
			must[sysapi.UnsealStatus](t)(i.node.Membership().Unseal(ctx, share))
		}
		i.waitReady()
		i.waitLog("a share file is ignored")
		l.awaitEpoch(2)
		l.wantValues(d, "Ada Lovelace")

		const advice = "give it the current shares, and restart it"
		followStanding(t, l.node, "give it the current shares, and restart it", func() {
			l.kill("n1")
			l.reconfigure("n1", func(cfg *node.Config) {
				cfg.ShareFiles = shareFiles(t, string(shares[0]), string(shares[1]), string(shares[2]))
			})
			l.start("n1").waitReady()
		})
		if advises(t, l.node, advice) {
			t.Error("the current shares count as replaced")
		}
	})
}

// A node that has missed the last confirmation has a file that only the old shares open.
func TestRekeySurvivesAPowerCutWithEitherSetOfShares(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestRekeyReplacesTheSharesOnceAllAreConfirmed")
	}
	bubble(t, func(t *testing.T) {
		s := newRotatingCluster(t, "continuous")
		old := s.share(0)
		n, c := s.nodes["n1"].node, custodiansFor(t, 1, 2)
		retryCommand(t, func() error { return n.Declare(t.Context(), nil, leaver()) })
		c.order.Revoke = []string{"leaver"}
		shares := c.get(n, old, s.share(1))
		s.kill("n3")
		confirm(t, n, shares[0])
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second) // it ends before the lease of n3 does
		defer cancel()
		retryCommand(t, func() error { _, err := n.Keys().ConfirmShare(ctx, shares[1]); return err })
		if ctx.Err() != nil {
			t.Error("the last confirmation waits for a node that is off")
		}
		s.powerCut("n3")
		s.awaitEpoch(2)

		s.kill(threeNodes...)
		for _, name := range threeNodes {
			i := s.start(name)
			i.waitStage(node.Sealed)
			_, err := i.node.Membership().Unseal(t.Context(), old)
			wantRefusal(t, "the old share at "+name, err, cloakroom.ErrShare, "replaced")
		}
		must[sysapi.UnsealStatus](t)(s.nodes["n3"].node.Membership().Unseal(t.Context(), shares[1]))
		s.waitAllReady()
		s.wantNames(s.nodes["n2"])
	})
}

func TestABackupOpensWithTheSharesOfItsTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		d, before := l.deposit(ada), takeBackup(t, l.node, full)
		shares := custodiansFor(t, 1, 1).get(l.node, l.share(0), l.share(1))
		confirm(t, l.node, shares...)
		await(t, "the rotation waits for a backup", func() bool { return waitsFor(t, l.node, "forget", "backup save") })
		after := takeBackup(t, l.node, full)
		must[*node.BackupContents](t)(after.verify(shares...))
		_, withNew := before.verify(shares...)
		if _, withOld := after.verify(l.share(0), l.share(1)); withNew == nil || withOld == nil {
			t.Errorf("backups with the other shares: %v, %v", withNew, withOld)
		}
		l.restore(before).accept().wantValues(d, "Ada Lovelace")
	})
}

// The folder that the recovery starts from has missed a rekey, and the other copy of the directory has not.
func TestARecoveryWithReplacedSharesSaysThatTheyAreBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		takeBackup(t, l.node, full) // so that no key is retired
		oldFile := must[[]byte](t)(os.ReadFile(l.keyringFile("n1")))
		confirm(t, l.node, custodiansFor(t, 1, 1).get(l.node, l.share(0), l.share(1))...)
		await(t, "the rotation waits for a backup", func() bool { return waitsFor(t, l.node, "forget", "backup save") })
		header := must[keyring.FileHeader](t)(keyring.ReadFileHeader(oldFile))
		oldFile = must[[]byte](t)(l.node.Keyring().SealFile(header.Recovery))
		from := filepath.Join(t.TempDir(), "backup.tar")
		var file bytes.Buffer
		l.must(l.node.Backups().WriteBackup(t.Context(), &file, full))
		l.must(os.WriteFile(from, file.Bytes(), 0o600))
		l.kill("n1")
		l.must(os.WriteFile(l.keyringFile("n1"), oldFile, 0o600))
		l.must(l.loseShards())

		l.startSealed()
		if p := l.recover(from); !strings.Contains(p.Error, "these shares were replaced") {
			t.Fatalf("with a directory that knows better: %+v", p)
		}
		l.kill("n1")
		l.must(os.WriteFile(l.keyringFile("n1"), oldFile, 0o600))
		l.must(os.RemoveAll(filepath.Join(l.cfg.Folder, "directory")))
		l.startSealed()
		if p := l.recover(from); p.State != sysapi.Recovered || !strings.Contains(strings.Join(p.Plan.Warnings, ""), "back in force") {
			t.Fatalf("got %+v with %+v", p, p.Plan)
		}
		l.powerCut("n1")
	})
}

func TestARecoveryCompletesTheRekeyWhoseSharesHaveAuthorizedIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.must(l.node.Declare(t.Context(), nil, leaver()))
		c := custodiansFor(t, 1, 1)
		c.order.Revoke = []string{"leaver"}
		shares := c.get(l.node, l.share(0), l.share(1))
		from := filepath.Join(t.TempDir(), "backup.tar")
		l.must(os.WriteFile(from, takeBackup(t, l.node, full).data, 0o600))
		confirm(t, l.node, shares...)
		l.kill("n1")
		l.must(os.RemoveAll(filepath.Join(l.cfg.Folder, "directory")))
		l.startSealed()
		if p := l.recoverWith(sysapi.RecoveryOrder{From: from}, shares...); p.State != sysapi.Recovered {
			t.Fatalf("got %+v", p)
		}
		if !l.node.DirectoryView().PrincipalNamed("leaver").Revoked {
			t.Error("the custodian who has left is not revoked")
		}
		must[*node.BackupContents](t)(takeBackup(t, l.node, full).verify(shares...))
	})
}

func leaver() []node.Principal {
	return []node.Principal{{Name: "leaver", Token: []byte("token-leaver"),
		Grant: directory.Grant{Actions: []actions.Action{actions.Custody}, Form: directory.FormMasked}}}
}

func TestRekeyRevokesTheCustodianWhoLeaves(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l, c := newCluster(t, options{disk: "none"}), custodiansFor(t, 1, 2)
		l.must(l.node.Declare(t.Context(), nil, leaver()))
		auditFile := filepath.Join(t.TempDir(), "audit.log")
		l.reconfigure("n1", func(cfg *node.Config) { cfg.AuditFile = auditFile })
		l.powerCut("n1")
		c.order.Revoke = []string{"access"}
		_, err := c.approve(l.node, l.share(0))
		wantRefusal(t, "another principal", err, cloakroom.ErrMalformed, "no custodian")
		c.order.Revoke = []string{"leaver"}
		for i, share := range c.get(l.node, l.share(0), l.share(1)) {
			confirm(t, l.node, share)
			if _, err := l.node.Operators().Authorizer.Authenticate([]byte("token-leaver"), ""); (err != nil) != (i == 1) {
				t.Errorf("after %d confirmations: %v", i+1, err)
			}
		}
		for _, action := range []string{"rekey", "rekey-confirm"} {
			if log := must[[]byte](t)(os.ReadFile(auditFile)); !regexp.MustCompile(`"` + action + `".*"outcome":"ok"`).Match(log) {
				t.Errorf("no outcome of %s in:\n%s", action, log)
			}
		}
		l.awaitEpoch(2)
	})
}
