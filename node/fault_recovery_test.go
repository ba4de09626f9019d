package node_test

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/sysapi"
)

func (l *testCluster) loseShards() error { return os.RemoveAll(filepath.Join(l.cfg.Folder, "shards")) }

// submitShare submits one share for a recovery from a backup.
func (l *testCluster) submitShare(share int, from string, gone ...string) sysapi.RecoveryShares {
	l.t.Helper()
	given, err := l.node.Operators().OrderRecovery(l.t.Context(), sysapi.RecoveryOrder{From: from, Gone: gone}, l.share(share))
	l.must(err)
	return given
}

// recover runs a recovery to completion.
func (l *testCluster) recover(from string, gone ...string) sysapi.RecoveryProgress {
	return l.recoverWith(sysapi.RecoveryOrder{From: from, Gone: gone}, l.share(0), l.share(1))
}

// recoverWith gives the shares for an order, and runs it to completion.
func (l *testCluster) recoverWith(order sysapi.RecoveryOrder, shares ...[]byte) (p sysapi.RecoveryProgress) {
	var ticket string
	for _, share := range shares {
		ticket = must[sysapi.RecoveryShares](l.t)(l.node.Operators().OrderRecovery(l.t.Context(), order, share)).Ticket
	}
	await(l.t, "the recovery ends", func() bool {
		var err error
		p, err = l.node.Operators().FollowRecovery(ticket, true)
		l.must(err)
		return p.State == sysapi.Recovered || p.State == sysapi.Failed
	})
	return p
}

func (l *testCluster) callByID(method string, d deposited, body string, headers ...string) response {
	return l.call(method, "/v1/subjects/"+d.ID, body, headers...)
}

func TestALossDoesNotLookLikeAnErasure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		lost, imported, erased, erasedLate := l.upsert(201, upsertBody("s1", "", "Ada")), l.deposit(ada), l.deposit(ada), l.deposit(ada)
		receipt := l.callByID("DELETE", erased, "").want(t, 200, "").body
		l.powerCut("n1", l.loseShards)

		if p := l.resolve([]string{lost.ID, erased.ID}, `["email"]`); !slices.Equal(p.Unavailable, []string{lost.ID}) || !slices.Equal(p.Missing, []string{erased.ID}) {
			t.Errorf("%d unavailable and %d missing, want the lost and the erased", len(p.Unavailable), len(p.Missing))
		}
		l.callByID("GET", lost, "").want(t, 503, "unavailable")
		l.callByID("PATCH", lost, ada).want(t, 503, "unavailable")
		l.call("PUT", bySource, upsertBody("s2", "", "Ada")).want(t, 503, "unavailable")
		l.callByID("GET", erased, "").want(t, 404, "not-found")
		l.callByID("PUT", erased, ada).want(t, 409, "erased")
		if l.callByID("DELETE", erased, "").want(t, 200, "").body != receipt {
			t.Error("the receipt is another one")
		}
		l.deposit(ada)
		l.callByID("PUT", imported, ada).want(t, 201, "")
		l.callByID("GET", imported, "", asShop...).want(t, 503, "unavailable") // of another domain: as any unknown id
		l.callByID("DELETE", imported, "", asShop...).want(t, 503, "unavailable")
		l.callByID("GET", imported, "").want(t, 200, "")
		l.callByID("DELETE", erasedLate, "").want(t, 200, "")
		l.callByID("PUT", erasedLate, ada).want(t, 409, "erased")
		if !strings.Contains(l.call("GET", "/metrics", "").body, "cloakroom_shards_with_loss 1") {
			t.Error("no metric shows the loss")
		}
		l.waitLog("shards accept-loss 0")

		_, err := l.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		l.must(err)
		l.callByID("GET", lost, "").want(t, 404, "not-found")
		l.upsert(201, upsertBody("s2", "", "Ada"))
	})
}

// The first DELETE reaches the shard only, and the caller repeats it by a further pseudonym.
// One of the person's pseudonyms is in the backup, and one is not.
func TestRestoreFromAnOlderBackupKeepsLaterErasuresInEffect(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		kept, shop := l.deposit(ada), l.upsert(201, upsertBody("s1", "shop", "Ada"), asShop...)
		clinic := l.upsert(201, upsertBody("s1", "clinic", "Ada"), asClinic...)
		backup := t.TempDir()
		l.powerCut("n1", func() error { return os.CopyFS(backup, os.DirFS(l.cfg.Folder)) })
		third := l.upsert(201, upsertBody("s1", "", "Ada"))
		l.must(l.node.EraseInShard(t.Context(), shop.ID))
		receipt := l.callByID("DELETE", clinic, "", asClinic...).want(t, 200, "").body
		if rows := l.ledgerSize(); rows != 3 {
			t.Errorf("got %d rows in the ledger, want one for each of 3 pseudonyms", rows)
		}
		l.callByID("PATCH", kept, `{"fields":{"email":null}}`).want(t, 200, "")
		records := l.node.Records()

		l.powerCut("n1", l.loseShards)
		l.call("GET", "/readyz", "").want(t, 503, "unavailable")
		foreign := initConfig(t)
		mustInit(t, foreign)
		for from, want := range map[string]string{foreign.Folder: "is of the cluster", filepath.Join(backup, "none"): "the copied folder"} {
			if p := l.recover(from); !strings.Contains(p.Error, want) {
				t.Errorf("got %+v, want %q", p, want)
			}
		}
		if p := l.recover(backup); p.State != sysapi.Recovered {
			t.Fatalf("got %+v", p)
		}
		if body := l.callByID("GET", kept, "").want(t, 200, "").body; strings.Contains(body, "email") || !strings.Contains(body, "display_name") {
			t.Error("want the name, and not the erased field")
		}
		for _, d := range []deposited{shop, clinic, third} {
			l.callByID("GET", d, "").want(t, 404, "not-found")
			l.callByID("PATCH", d, ada).want(t, 409, "erased")
		}
		if l.callByID("DELETE", clinic, "", asClinic...).want(t, 200, "").body != receipt || l.node.Records() != records {
			t.Errorf("another receipt, or %d records where there were %d", l.node.Records(), records)
		}
	})
}

func TestRecoveryNeedsEnoughSharesForOneRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		if given := l.submitShare(0, "/a"); given.Ticket != "" || given.Given != 1 || given.Needed != 2 {
			t.Errorf("one share: %+v", given)
		}
		for from, share := range map[string][]byte{"/a": l.share(0), "/b": []byte("cloakroom-share-1.none")} {
			if _, err := l.node.Operators().OrderRecovery(t.Context(), sysapi.RecoveryOrder{From: from}, share); !errors.Is(err, cloakroom.ErrShare) {
				t.Errorf("the same share again, or none: %v", err)
			}
		}
		if given := l.submitShare(1, "/b"); given.Ticket != "" || !given.Anew {
			t.Errorf("a share for another order: %+v", given)
		}
		if l.submitShare(2, "/b").Ticket == "" {
			t.Error("two shares for one order get no ticket")
		}
		if _, err := l.node.Operators().FollowRecovery("", true); !errors.Is(err, cloakroom.ErrState) {
			t.Errorf("without the ticket: %v", err)
		}
	})
}

func TestTheFilesReceiptIsSignedOnlyOnceNoFileHoldsTheErasedPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		d := l.deposit(ada)
		path := fmt.Sprintf("/v1/subjects/%s/receipt", d.ID)
		l.call("GET", path, "").want(t, 409, "conflict")
		l.callByID("DELETE", d, "").want(t, 200, "")
		l.call("GET", path, "", asShop...).want(t, 404, "not-found")
		if body := l.call("GET", path, "").want(t, 202, "").body; body != `{"nodes_missing":1}` {
			t.Errorf("got %s", body)
		}
		l.must(l.node.SetForgetSeconds(t.Context(), 2))
		await(t, "the files are renewed", func() bool {
			l.deposit(ada) // without writes, the shard would take a minute
			return l.call("GET", path, "").status == 200
		})
		var receipt struct{ Signed, Signature []byte }
		var public struct{ Keys []struct{ Key []byte } }
		l.call("GET", path, "").want(t, 200, "").decode(t, &receipt)
		l.call("GET", "/v1/keys", "").decode(t, &public)
		if !ed25519.Verify(public.Keys[0].Key, append([]byte("cloakroom/v1/files-receipt\x00"), receipt.Signed...), receipt.Signature) ||
			!strings.Contains(string(receipt.Signed), d.ID) {
			t.Error("the receipt does not hold")
		}
	})
}
