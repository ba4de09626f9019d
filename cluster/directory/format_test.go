package directory

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/test/golden"
)

// samples are one command of each kind.
func samples() map[string]*Command {
	p := principal("renderer", 7)
	p.Grant.Issuers = []string{"https://id.example.org/?a&b"}
	p.Grant.AllDomains, p.Grant.Purposes, p.Grant.Expires = true, []string{"page"}, 1_900_000_000
	slots := make([]cloakroom.ShardID, 3) // too few, so it would be refused, but it can be encoded
	return map[string]*Command{
		"init":              initCommand(2),
		"set-schema":        schema(3, Field{Name: "email", Type: fieldtype.Email, Purposes: []string{"mail"}, MaxBytes: 99, MaxRetention: 5}),
		"put-principal":     {PutPrincipal: p},
		"revoke-principal":  {RevokePrincipal: &RevokePrincipal{Name: "renderer"}},
		"request-principal": {RequestPrincipal: request("renderer", "access-1", actions.Deposit, actions.Resolve)},
		"approve-principal": {ApprovePrincipal: &ApprovePrincipal{Name: "renderer", Hash: Digest{3}, By: "access-2", At: asked + 1}},
		"suspend-principal": {SuspendPrincipal: &SuspendPrincipal{Name: "renderer", By: "access-1", Suspended: true}},
		"put-domain":        {PutDomain: &PutDomain{Name: "research"}},
		"put-canary":        {PutCanary: &Canary{Name: "ward-7", Subject: ID{7}, Suspend: true, Spare: []string{"renderer"}}},
		"drop-canary":       {DropCanary: &DropCanary{Name: "ward-7"}},
		"set-settings": {SetSettings: &Settings{Replication: 3, RecoveryMode: "continuous", LeaseMillis: 3000, RetentionSec: 7,
			DeadAfterSec: 90, HandoverSec: 300, SinglePerson: true}},
		"set-slots": {SetSlots: &SetSlots{Slots: slots}},
		"put-node": {PutNode: &PutNode{Node: NodeInfo{Name: "n1", Incarnation: incarnation("n1", 2), Address: "[fd00::1]:7100", Zone: "cellar",
			API: "n1.test:8443", Key: Digest{0xaa}, Boot: 7}, Replaces: incarnation("n1", 1)}},
		"admit-node":     {AdmitNode: &AdmitNode{Name: "n4", Key: Digest{4}, At: 1_800_000_000_000}},
		"drain-node":     {DrainNode: &DrainNode{Name: "n4", LeadersOnly: true}},
		"remove-node":    {RemoveNode: &RemoveNode{Name: "n4", Dead: true}},
		"put-join-token": {PutJoinToken: &PutJoinToken{Token: JoinToken{Hash: Digest{9}, Expires: 1_800_003_600_000, By: "operator"}, At: 1_800_000_000_000}},
		"use-join-token": {UseJoinToken: &UseJoinToken{Hash: Digest{9}, At: 1_800_000_000_500,
			Node: NodeInfo{Name: "n4", Address: "n4.test:7100", Zone: "attic", Key: Digest{4}}}},
		"add-replica":    {AddReplica: &AddReplica{Group: 3, Seen: 9, Replica: preparing("x", "n1", 1)}},
		"set-replica":    {SetReplica: &SetReplica{Group: 3, ID: "r3", State: Voter}},
		"refound-group":  {RefoundGroup: &RefoundGroup{Group: 3, Seen: 9, Replica: ReplicaInfo{ID: "rx", Address: "ax", Node: "n1", Incarnation: incarnation("n1", 1), State: Voter}}},
		"drop-replica":   {DropReplica: &DropReplica{Group: 3, ID: "r3"}},
		"set-keyring":    {SetKeyring: &SetKeyring{Version: 4, Hash: Digest{0xee}}},
		"set-recovery":   {SetRecovery: &Recovery{Recipient: "age1pq1xyz", Threshold: 2, Shares: []Digest{{1}, {2}, {3}}}},
		"next-sealing":   {NextSealing: &NextSealing{}},
		"raise-level":    {RaiseLevel: &RaiseLevel{Level: 1, Incarnations: []string{incarnation("n1", 1), incarnation("n2", 1)}}},
		"keep-replica":   {KeepReplica: &KeepReplica{Group: 3, ID: "r3", Incarnation: incarnation("n1", 1)}},
		"note-positions": {NotePositions: &NotePositions{Node: "n1", Incarnation: incarnation("n1", 1), Positions: map[string]Position{"r-b": {Term: 2, Index: 40}, "r-a": {Term: 3, Index: 7}}}},
		"note-wiped":     {NoteWiped: &NoteWiped{Node: "n2"}},
		"revive-group": {ReviveGroup: &ReviveGroup{Group: 1, Seen: 9, Generation: 2, Seed: Seed{Copy: "r-a", Backup: "/backup/shards"}, Loss: &Loss{Had: 7, Kept: 5},
			Replica: ReplicaInfo{ID: "r-b", Address: "at-b", Node: "n1", Incarnation: incarnation("n1", 1), State: Voter}}},
		"seeded":       {Seeded: &Seeded{Group: 1, ID: "r-b", Incarnation: incarnation("n1", 1)}},
		"accept-loss":  {AcceptLoss: &AcceptLoss{Shard: 1, Generation: 2}},
		"set-logins":   {SetLogins: &SetLogins{Forget: []ID{{3}}, Put: []Login{{Key: ID{1}, Person: ID{2}, Issuer: 1 << 63, Domain: 1, Shard: 1}}}},
		"record-marks": {RecordErasures: &RecordErasures{Entries: []Erasure{{Subject: cloakroom.RecordToken{1}, Generation: 1, Index: 9, At: 1000, Version: cloakroom.Version{7: 3}, Domain: 2}}}},
		"count-on":     {RaiseBoot: &RaiseBoot{Node: "n1", Incarnation: incarnation("n1", 1), Boot: 9}},
		"claim":        {Debit: &Debit{Principal: "renderer", Holder: "h", Seq: 3, Want: []uint64{7, 1 << 60}, For: 1000, Leader: "l", Uptime: 9000}},
		"set-budgets":  {SetBudgets: &SetBudgets{Name: "renderer", Budgets: []Budget{{People: 100, Seconds: 60}}, Unblock: true, By: "access-1"}},
		"set-flags": {SetFlags: &SetFlags{Lift: []Flag{{Slot: 1, Token: ID{1}, Kind: LegalHold}},
			Place: []Flag{{Slot: 2, Token: ID{2}, Kind: Objection, Since: asked, Purpose: "mail"}}}},
		"ask-approval":      {AskApproval: &Approval{Kind: KindSchema, Description: "The field email is retired.", Content: Digest{5}, By: "auditor", At: asked, Expires: asked + 60}},
		"decide-approval":   {DecideApproval: &DecideApproval{Hash: Digest{6}, By: "access-2", At: asked + 1, Reject: true}},
		"confirm-principal": {ConfirmPrincipal: &ConfirmPrincipal{Name: "renderer"}},
		"update-grant": {UpdateGrant: &UpdateGrant{Name: "renderer", Was: Digest{7}, LifeSec: 60, By: "access-1",
			Grant: Grant{Actions: []actions.Action{actions.Resolve}, Form: FormPlain, RequireActor: true, ActorBudgets: []Budget{{People: 10, Seconds: 60}}}}},
		"put-backup-store":  {PutBackupStore: &BackupStore{ID: "a", Name: "/b/", MaxAgeSec: 3600, EverySec: 240, Oldest: [][2]uint64{{1, 2}}, Unbounded: true}},
		"note-backup":       {NoteBackup: &NoteBackup{Backup: Backup{At: 5, Began: 9, Hash: Digest{1}, KeyringVersion: 2, Epoch: 3}, DirectoryOnly: true, Lineage: ID{4}}},
		"set-stops":         {SetStops: &SetStops{Old: []Stop{{Node: "n1", Incarnation: "life", At: 5}}, New: []Stop{{Node: "n2", Incarnation: "life", At: 6}}}},
		"set-loader":        {SetLoader: &SetLoader{Incarnation: "life", Loader: Loader{Node: "n1", Folder: "/b/", Backup: &Backup{At: 5, Began: 9, Hash: Digest{1}, Indexes: []uint64{3, 4}}, Complete: Digest{1}, Failure: "away"}}},
		"note-memory-only":  {NoteMemoryOnly: &NoteMemoryOnly{}},
		"note-expiry":       {NoteExpiry: &NoteExpiry{Slots: []cloakroom.Slot{7, 4095}}},
		"put-platform":      {PutPlatform: &PutPlatform{By: "access-1", Platform: Platform{Name: "k8s", Iss: "i", KeysURL: "https://k/", CA: "c", Seconded: true}}},
		"platform-claim":    {PutPlatform: &PutPlatform{By: "access-1", At: asked, Platform: Platform{Name: "fly", Iss: "i", KeysURL: "https://k/", Audience: "a", Claim: "c"}}},
		"remove-platform":   {RemovePlatform: &RemovePlatform{Name: "k8s", By: "access-1"}},
		"set-platform-keys": {SetPlatformKeys: &SetPlatformKeys{Name: "k8s", Was: Digest{1}, Keys: []PlatformKey{{ID: "1", PKIX: "AA=="}}}},
		"bind-workload":     {RotateToken: &RotateToken{Name: "web", Credential: Digest{8}, By: "access-1", At: asked, Workload: Workload{"k8s", "web"}}},
		"accept-restore":    {AcceptRestore: &AcceptRestore{At: 5}},
		"step-rotation":     {StepRotation: &StepRotation{From: 8, To: Retire, At: asked, Hash: Digest{2}, Lowest: 2, Incarnations: []string{incarnation("n1", 1)}, Seen: 9}},
		"begin-rekey": {BeginRekey: &Rekey{Order: Digest{1}, Replaces: "old", Fingerprint: "new", Deliveries: [][]byte{{7}}, Revoke: []string{"custodian-1"},
			Recovery: Recovery{Recipient: "age1pq1xyz", Threshold: 1, Shares: []Digest{{1}}, Others: []string{"older"}}}},
		"confirm-share":  {ConfirmShare: &ConfirmShare{Fingerprint: "new", Number: 1, Cancel: true, At: asked}},
		"claim-actors":   {Debit: &Debit{Principal: "renderer", Holder: "h", Seq: 1, For: 1000, Actors: []ActorWant{{"1f", Persons{7}}}, Leader: "l", Uptime: 9000}},
		"claim-actor":    {Debit: &Debit{Principal: "renderer", Holder: "h", Seq: 1, Want: []uint64{7}, For: 1000, Actor: "1f", Leader: "l", Uptime: 9000}},
		"rotate-token":   {RotateToken: &RotateToken{Name: "renderer", Credential: Digest{8}, OverlapSec: 3600, WrapSec: 60, By: "access-1", At: asked}},
		"end-old-tokens": {EndOldTokens: &EndOldTokens{Name: "renderer", By: "access-1"}},
		"exchange-code":  {ExchangeCode: &ExchangeCode{Code: Digest{8}, Credential: Digest{9}, At: asked}},
		"put-audit-head": putHead(headOf("n1", 1, 7)),

		"spend-approval": {SpendApproval: &SpendApproval{Hash: Digest{5}}},
		"ask-approval-target": {AskApproval: &Approval{Kind: KindToken, Description: "something", Content: Digest{1}, By: "access-1", At: asked,
			Expires: asked + 60, Seen: Digest{2}, Target: Target{Principal: "web", Platform: "k8s", Grant: &p.Grant,
				Fields: []Field{{Number: 2, Name: "email", Purposes: []string{"mail"}}}, Logins: []Digest{{4}}}}},

		"put-audit-head-kept": putTrimmedHead(),
		"note-audit-saved":    noteSaved(6),
		"note-audit-time":     {NoteAuditTime: &NoteAuditTime{Epoch: 3, At: 5, Until: 7}},
		"accept-audit-loss":   acceptEntries(),

		"record-erasures": recordErasures(erasureOf(0xab, 1<<40), erasureOf(0xcd, 7, 2, 65)),
	}
}

func TestCommandFormat1(t *testing.T) {
	for name, cmd := range samples() {
		data, err := cmd.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		golden.Check(t, "testdata/command-1-"+name+".golden", data)
		golden.Seed(t, "FuzzDecode", name, data)
		var back Command
		if err := Decode(data, &back); err != nil {
			t.Errorf("%s: decode: %v", name, err)
		}
	}
}

func TestEveryCommandHasAGoldenFile(t *testing.T) {
	for member := range reflect.TypeFor[Command]().Fields() {
		name, _, _ := strings.Cut(member.Tag.Get("json"), ",")
		files, _ := filepath.Glob("testdata/command-1-*.golden")
		if !slices.ContainsFunc(files, func(file string) bool {
			data, _ := os.ReadFile(file)
			return bytes.HasPrefix(data, []byte("\x01{\""+name+"\":"))
		}) {
			t.Errorf("%s has no golden file: add it to samples, and run TestCommandFormat1 with -update", member.Name)
		}
	}
}

func TestSnapshotFormat1MatchesGoldenFile(t *testing.T) {
	l := newFeeder(t)
	history(l)
	golden.Check(t, "testdata/snapshot-1.golden", image(t, l.Machine))
	golden.Seed(t, "FuzzRestore", "empty", image(t, New()))
	golden.Seed(t, "FuzzRestore", "residents", image(t, l.Machine))
}

// results are one of each code.
func results() map[string]Result {
	return map[string]Result{
		"done":      {Epoch: 1 << 40, SchemaEpoch: 7, SealingNumber: 1 << 31, Domain: 513},
		"malformed": {Code: Malformed, Epoch: 1},
		"invalid":   {Code: Invalid, Epoch: 2, SchemaEpoch: 1, Detail: "field 0: needs a name"},
		"conflict":  {Code: Conflict, Epoch: 3, Detail: "it is the last voter of shard 3"},
		"not-found": {Code: NotFound, Epoch: 4, Detail: "no such node"},
		"exhausted": {Code: Exhausted, Epoch: 5, Detail: "more than 64 nodes"},
		"already":   {Code: Already, Epoch: 6},
		"denied":    {Code: Denied, Epoch: 7, Detail: "who asks may not hand out rights"},
		"used":      {Code: Used, Epoch: 8},
		"expired":   {Code: Expired, Epoch: 9},
	}
}

func TestResultFormat1MatchesGoldenFileAndRoundTrips(t *testing.T) {
	var all []byte
	for _, name := range slices.Sorted(maps.Keys(results())) {
		r := results()[name]
		data := r.Append(nil)
		all = fmt.Appendf(all, "%s %x\n", name, data)
		golden.Seed(t, "FuzzDecodeResult", name, data)
		if back, err := DecodeResult(data); err != nil || back != r {
			t.Errorf("%s: got %+v, %v", name, back, err)
		}
	}
	golden.Check(t, "testdata/result-1.golden", all)
}

func TestDecodeResultRejectsMalformedResults(t *testing.T) {
	good := (&Result{Code: Already, Epoch: 9, Detail: "x"}).Append(nil)
	tests := map[string][]byte{
		"nothing":      nil,
		"cut short":    good[:resultHeader-1],
		"other format": append([]byte{2}, good[1:]...),
		"unknown code": append([]byte{1, 10}, good[2:]...),
		"too long":     append(bytes.Clone(good), make([]byte, maxDetail)...),
	}
	for name, data := range tests {
		if r, err := DecodeResult(data); !errors.Is(err, cloakroom.ErrMalformed) || r != (Result{}) {
			t.Errorf("%s: got %+v, %v", name, r, err)
		}
	}
	long := Result{Code: Invalid, Detail: strings.Repeat("x", maxDetail+1)}
	if back, err := DecodeResult(long.Append(nil)); err != nil || len(back.Detail) != maxDetail {
		t.Errorf("long detail: got %d bytes, %v", len(back.Detail), err)
	}
}

func TestDecodeRejectsMalformedAndNonCanonicalCommands(t *testing.T) {
	tests := map[string]string{
		"nothing":        "",
		"format only":    "01",
		"other format":   "02" + hex.EncodeToString([]byte(`{"next_sealing":{}}`)),
		"no member":      "01" + hex.EncodeToString([]byte(`{}`)),
		"two members":    "01" + hex.EncodeToString([]byte(`{"put_domain":{"name":"a"},"next_sealing":{}}`)),
		"unknown member": "01" + hex.EncodeToString([]byte(`{"next_sealing":{"x":1}}`)),
		"other spelling": "01" + hex.EncodeToString([]byte(`{"Next_Sealing":{}}`)),
		"white space":    "01" + hex.EncodeToString([]byte(`{"next_sealing": {}}`)),
		"trailing":       "01" + hex.EncodeToString([]byte(`{"next_sealing":{}}{}`)),
		"member twice":   "01" + hex.EncodeToString([]byte(`{"put_domain":{"name":"a","name":"b"}}`)),
		"short digest":   "01" + hex.EncodeToString([]byte(`{"set_keyring":{"version":1,"hash":"00"}}`)),
	}
	for name, text := range tests {
		data, err := hex.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		var cmd Command
		if err := Decode(data, &cmd); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if err := Decode(make([]byte, MaxCommandBytes+1), &Command{}); err == nil {
		t.Error("too large: accepted")
	}
	if _, err := (&Command{}).Append(nil); err == nil {
		t.Error("a command without a member was encoded")
	}
}

// What is decoded encodes to the same bytes, and applying it never panics.
func FuzzDecode(f *testing.F) {
	for _, cmd := range samples() {
		data, err := cmd.Append(nil)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var cmd Command
		if Decode(data, &cmd) != nil {
			if got := New().Apply(1, data); got.Code != Malformed {
				t.Fatalf("undecodable, yet code %d", got.Code)
			}
			return
		}
		again, err := cmd.Append(nil)
		if err != nil || !bytes.Equal(again, data) {
			t.Fatalf("re-encoded differently: %q, %v", again, err)
		}
		l := newFeeder(t)
		l.Apply(2, data)
		if err := New().Restore(bytes.NewReader(image(t, l.Machine))); err != nil {
			t.Fatalf("the state it led to can't be restored: %v", err)
		}
	})
}

// FuzzDecodeResult: what is accepted encodes to the same bytes.
func FuzzDecodeResult(f *testing.F) {
	for _, r := range results() {
		f.Add(r.Append(nil))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := DecodeResult(data)
		if err == nil && !bytes.Equal(r.Append(nil), data) {
			t.Fatal("re-encoded differently")
		}
	})
}

// FuzzRestore checks that no input makes Restore panic, and that an accepted snapshot can be written back.
func FuzzRestore(f *testing.F) {
	f.Add(image(f, New()))
	for _, name := range []string{"testdata/snapshot-4.golden", "testdata/snapshot-5.golden"} {
		data, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	l := newFeeder(f)
	history(l)
	f.Add(image(f, l.Machine))
	next, err := join("n2", 3).Append(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m := New()
		if m.Restore(bytes.NewReader(data)) != nil {
			return
		}
		if !bytes.Equal(image(t, m), data) {
			t.Fatal("restored state writes other bytes")
		}
		m.Apply(m.index+1, next)
		if v := m.Load(); v.Epoch > 0 && v.membershipFault() != "" {
			t.Fatalf("led astray: %s", v.membershipFault())
		}
	})
}
