package node_test

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/disk"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/wire"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/node/folder"
	"cloakroom/node/record"
	"cloakroom/securemem/keyring"
)

// planNewKeys gives the old shares for new keys, and returns the ticket and the outcome of the planning.
func (l *testCluster) planNewKeys(to *sysapi.Recipients) (ticket string, p sysapi.RecoveryProgress) {
	l.t.Helper()
	return l.planRecovery(sysapi.RecoveryOrder{NewKeys: to})
}

func (l *testCluster) planRecovery(order sysapi.RecoveryOrder) (ticket string, p sysapi.RecoveryProgress) {
	l.t.Helper()
	for k := range 2 {
		given, err := l.node.Operators().OrderRecovery(l.t.Context(), order, l.share(k))
		l.must(err)
		ticket = given.Ticket
	}
	await(l.t, "the plan is made", func() bool {
		p, _ = l.node.Operators().FollowRecovery(ticket, false)
		return p.State != sysapi.Planning
	})
	return ticket, p
}

// readable counts the stored names that a codec decrypts.
func (l *testCluster) readable(codec *record.Codec) (count int) {
	field := l.node.DirectoryView().Schema.Field([]byte("display_name")).Number
	tokens, records, err := l.node.StoredRecords(l.t.Context(), field)
	l.must(err)
	for i := range records {
		if _, err := codec.ValueLen(tokens[i], field, records[i]); err == nil {
			count++
		}
	}
	return count
}

// replaceKeys takes a running node through all steps, with wrong ones between them. It returns the new shares and
// tokens by the names of their files. stopped gets the calls of Config.Restart.
func (l *testCluster) replaceKeys(stopped <-chan []byte) (secrets map[string][]byte) {
	t, before := l.t, l.node.Fingerprint()
	identity, err := age.GenerateX25519Identity()
	l.must(err)
	to := &sysapi.Recipients{Custodians: []string{identity.Recipient().String()}}
	if _, err := l.node.Operators().OrderRecovery(t.Context(), sysapi.RecoveryOrder{NewKeys: to}, l.share(0)); !errors.Is(err, cloakroom.ErrState) {
		t.Errorf("new keys for a node that serves: %v", err)
	}
	l.kill("n1")
	l.startSealed()
	for _, wrong := range []sysapi.Recipients{{}, {Custodians: []string{"age1"}}, {Custodians: to.Custodians, Threshold: 2}, {Custodians: to.Custodians, Auditor: "x"}} {
		if _, err := l.node.Operators().OrderRecovery(t.Context(), sysapi.RecoveryOrder{NewKeys: &wrong}, l.share(0)); !errors.Is(err, cloakroom.ErrMalformed) {
			t.Errorf("%+v: %v", wrong, err)
		}
	}
	l.planNewKeys(to)
	l.powerCut("n1") // a plan that nobody confirms changes nothing
	l.kill("n1")
	l.startSealed()
	ticket, p := l.planNewKeys(to)
	if p.State != sysapi.Planned || l.node.Stage() != node.Sealed {
		t.Fatalf("got %+v, and the node is %s", p, l.node.Stage())
	}
	secrets = map[string][]byte{}
	for _, f := range p.Plan.NewKeys.Files {
		stream, err := age.Decrypt(bytes.NewReader(f.Data), identity)
		l.must(err)
		secrets[f.Name], err = io.ReadAll(stream)
		l.must(err)
	}
	if p, err := l.node.Operators().FollowRecovery(ticket, true); err != nil || p.State != sysapi.Recovered {
		t.Fatalf("got %+v, %v", p, err)
	}
	<-stopped
	l.kill("n1")
	l.startSealed()
	l.kill("n1") // a crash before the new shares arrive
	_, err = folder.CreateForRestore(disk.OS(), l.cfg.Folder, func(string) (folder.Node, error) { return folder.Node{}, errors.New("replaced") })
	if !errors.Is(err, folder.ErrNotEmpty) {
		t.Fatalf("a restore in place of the only copy: %v", err)
	}
	started := l.startSealed()
	_, err = l.node.Operators().FollowRecovery(ticket, true)
	wantRefusal(t, "a second confirmation", err, cloakroom.ErrState, "--accept-unknown-erasures")
	if _, err := l.node.Membership().Unseal(t.Context(), l.share(0)); !errors.Is(err, cloakroom.ErrShare) {
		t.Errorf("an old share: %v", err)
	}
	_, err = l.node.Membership().Unseal(t.Context(), secrets["custodian-1.share.age"])
	l.must(err)
	started.waitReady()
	l.must(l.node.Operators().AcceptRestore(t.Context()))
	_, err = l.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
	l.must(err)
	if made := p.Plan.NewKeys; l.node.Fingerprint() != made.Fingerprint || made.Fingerprint == before || l.node.ClusterFingerprint() != made.Cluster {
		t.Errorf("the node does not have the new fingerprints of %+v", made)
	}
	return secrets
}

func TestReplacingKeysKeepsTheDataAndRevokesAllOldCredentials(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		stopped, auditFile := make(chan []byte, 1), filepath.Join(l.cfg.Folder, "audit.log")
		l.reconfigure("n1", func(cfg *node.Config) {
			cfg.AuditFile, cfg.Restart = auditFile, func(order []byte) { stopped <- order }
		})
		l.addFields(slowField).want(t, 200, "")
		l.changeField("display_name", map[string]any{"search": "partial"}).want(t, 200, "")
		login, held, erased := l.upsert(201, upsertBody("s1", "shop", "Grace Hopper")), l.deposit(withPassport), l.deposit(ada)
		l.setFlags(held, `{"hold":true}`)
		receipt := l.callByID("DELETE", erased, "").want(t, 200, "").body
		l.powerCut("n1") // with the audit log in a file
		l.resolveLatest([]string{login.ID}, `["display_name"]`, "Cloakroom-Actor", "before")
		grant := l.mint(toRead(held.ID))
		l.giveJoinToken("n1")
		old := copyKeys(t, l.node)
		oldFolder := l.copyRunning()
		old.wantFound(oldFolder, "directory entries")
		secrets := l.replaceKeys(stopped)
		l.wantOutcomes()
		if found := old.search(l.cfg.Folder); len(found) > 0 {
			t.Errorf("the old keys open %v", found)
		}

		// No old token, grant, certificate or proof of the keys is accepted.
		l.callByID("GET", held, "").want(t, 401, "unauthenticated")
		for _, token := range l.made.Tokens {
			if _, err := l.node.Operators().Authenticate([]byte(secretText(token.Token)), ""); !errors.Is(err, cloakroom.ErrUnauthenticated) {
				t.Errorf("the old token of %s: %v", token.Principal, err)
			}
			if name, err := l.node.Operators().Authenticate(secrets[token.Principal+".token.age"], ""); name != token.Principal {
				t.Errorf("the new token of %s: %v", token.Principal, err)
			}
		}
		l.browserListener().browserResolve(grant, held.ID).want(t, 401, "unauthenticated")
		if view := l.node.DirectoryView(); len(view.JoinTokens) > 0 || !view.PrincipalNamed("shop").Revoked {
			t.Error("a join token or a principal is left")
		}
		l.wantClusterPortRefuses(oldFolder, old.ring)

		// The data is all there.
		app := devConfig().Principals
		app[0].Name = "app-2"
		l.must(l.node.Declare(t.Context(), nil, app))
		await(t, "the new audit key is in force", func() bool { return time.Now().After(l.node.Keyring().Replacements()[0].At) })
		before, err := os.ReadFile(auditFile)
		l.must(err)
		l.resolveLatest([]string{login.ID}, `["display_name"]`, "Cloakroom-Actor", "after")
		if again := l.upsert(200, upsertBody("s1", "shop", "Grace Hopper")); again.ID != login.ID {
			t.Error("the login has another pseudonym")
		}
		l.wantFound(contains("lovelace"), only(held))
		l.callByID("GET", held, "").wantText(t, passport)
		l.callByID("DELETE", held, "").want(t, 409, "held")
		l.callByID("GET", erased, "").want(t, 404, "not-found")
		if reads := l.node.Trail().History(t.Context(), idOf(t, login.ID), sysapi.ReadersQuery{}).Reads; len(reads) != 2 || reads[0].Actor != "before" || reads[1].Actor != "after" {
			t.Errorf("the audit log has %+v", reads)
		}
		keys, err := client.ParseReceiptKeys([]byte(l.call("GET", "/v1/keys", "").body))
		l.must(err)
		for text, compromised := range map[string]bool{receipt: true, l.callByID("DELETE", erased, "").want(t, 200, "").body: false} {
			if stated, err := keys.Verify([]byte(text)); err != nil || stated.Compromised != compromised {
				t.Errorf("got %+v, %v; want compromised: %t", stated, err, compromised)
			}
		}

		// The old keys open nothing that is written now, and no record once the rewrap has ended.
		now, id := time.Now().UTC(), idOf(t, login.ID)
		cipher, err := old.ring.AuditCipher(now.Year(), now.Month())
		l.must(err)
		defer cipher.Destroy()
		cipher.Encrypt(id[:], id[:])
		if log, _ := os.ReadFile(auditFile); strings.Contains(string(log[len(before):]), base64.RawURLEncoding.EncodeToString(id[:])) {
			t.Error("the old audit key opens a new line")
		}
		if l.readable(old.codec) > 1 || l.readable(l.node.Codec()) != 2 {
			t.Error("the old keys open a new record")
		}
		l.awaitEpoch(2)
		old.wantNothing(l.cfg.Folder, l.node)
		l.callByID("GET", held, "").wantText(t, passport)
	})
}

// wantClusterPortRefuses checks that neither an old certificate nor a proof under the old keys opens the cluster port.
func (l *testCluster) wantClusterPortRefuses(oldFolder string, stolen *keyring.Keyring) {
	t := l.t
	chain, err := os.ReadFile(filepath.Join(oldFolder, "node.crt"))
	l.must(err)
	leaf, _ := pem.Decode(chain)
	roots, err := l.node.Authority()
	l.must(err)
	l.must(os.WriteFile(filepath.Join(oldFolder, "node.crt"), append(pem.EncodeToMemory(leaf), roots...), 0o600)) // so that the caller accepts the node
	ping := (&wire.PingRequest{}).Append(nil)
	open := func(folder string, ring *keyring.Keyring) *peer.Port {
		return openPortWith(t, l.node, "n1", folder, l.node.Life(), nil, func(statement []byte) (proof [32]byte, ok bool) {
			ring.MemberMAC(&proof, statement)
			return proof, true
		})
	}
	if _, _, err := open(oldFolder, stolen).CallAt(t.Context(), l.node.ClusterAddr(), uint8(wire.Ping), ping); err == nil {
		t.Error("an old certificate may make the calls of a guest, and so ask for the keys")
	}
	if _, _, err := open(l.cfg.Folder, stolen).CallNew(t.Context(), l.node.ClusterAddr(), uint8(wire.Ping), ping); !errors.Is(err, peer.ErrRefused) {
		t.Errorf("a new certificate with the old keys: %v", err)
	}
	await(t, "a new certificate with the new keys passes", func() bool {
		_, _, err := open(l.cfg.Folder, l.node.Keyring()).CallNew(t.Context(), l.node.ClusterAddr(), uint8(wire.Ping), ping)
		return err == nil
	})
}

func TestReplacingKeysIsRefusedWithoutAShardCopy(t *testing.T) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		l.kill("n1")
		l.startSealed()
		if _, p := l.planNewKeys(&sysapi.Recipients{Custodians: []string{identity.Recipient().String()}}); !strings.Contains(p.Error, "no copy of shard 0") {
			t.Errorf("got %+v", p)
		}
	})
}

func TestReplacingKeysIsRefusedUntilSetAsideShardLogsAreMovedAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		identity, err := age.GenerateX25519Identity()
		l.must(err)
		to := &sysapi.Recipients{Custodians: []string{identity.Recipient().String()}}
		l.kill("n1")
		aside := filepath.Join(l.cfg.Folder, "shards", "aside")
		l.must(os.MkdirAll(filepath.Join(aside, "r-"+strings.Repeat("0", 32)), 0o700))
		l.startSealed()
		if _, p := l.planNewKeys(to); !strings.Contains(p.Error, aside) {
			t.Errorf("got %+v, want a refusal that names the logs", p)
		}
		l.must(os.Rename(aside, filepath.Join(t.TempDir(), "aside")))
		if _, p := l.planNewKeys(to); p.State != sysapi.Planned {
			t.Errorf("after the move: %+v", p)
		}
	})
}

func TestReplacingKeysUnderDualControlEncryptsEachSecretToItsHolderOnly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", custodians: true, init: func(cfg *node.InitConfig) { cfg.Settings.DualControl = true }})
		l.kill("n1")
		l.startSealed()
		people := custodiansFor(t, 0, 6)
		keys := people.order.Custodians
		if _, p := l.planNewKeys(&sysapi.Recipients{Custodians: keys[:2]}); !strings.Contains(p.Error, "has dual control") || strings.Contains(p.Error, "--dual-control") {
			t.Errorf("without recipients for the roles: %+v", p)
		}
		_, p := l.planNewKeys(&sysapi.Recipients{Custodians: keys[:2], Operator: keys[2], Access: keys[3:5], Auditor: keys[5]})
		if p.State != sysapi.Planned {
			t.Fatalf("got %+v", p)
		}
		holders, opened := []string{"custodian-1", "custodian-2", "operator", "access-1", "access-2", "auditor"}, 0
		for _, f := range p.Plan.NewKeys.Files {
			for i, identity := range people.identities {
				_, err := age.Decrypt(bytes.NewReader(f.Data), identity)
				if (err == nil) != strings.HasPrefix(f.Name, holders[i]+".") {
					t.Errorf("%s decrypts %s: %v", holders[i], f.Name, err)
				}
				if err == nil {
					opened++
				}
			}
		}
		if opened != 8 {
			t.Errorf("got %d files, want two shares and six tokens", opened)
		}
	})
}

func TestAcceptingARestoreNeedsARestoreAndAValidShareAndIsRepeatable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l, order := newCluster(t, options{disk: "continuous"}), sysapi.RecoveryOrder{AcceptUnknownErasures: true}
		_, err := l.node.Operators().OrderRecovery(t.Context(), order, l.share(0))
		wantRefusal(t, "without a restore", err, cloakroom.ErrState, "not restored")
		r := l.restore(takeBackup(t, l.node, full)).accept()
		if told, err := r.node.Operators().OrderRecovery(t.Context(), order, l.share(2)); err != nil || !told.Accepted {
			t.Errorf("after the acceptance: %+v, %v", told, err)
		}
		_, err = r.node.Operators().OrderRecovery(t.Context(), order, []byte("no share"))
		wantRefusal(t, "a wrong share", err, cloakroom.ErrShare, "")
	})
}
