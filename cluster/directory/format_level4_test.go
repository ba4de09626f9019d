package directory

import (
	"bytes"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/test/golden"
)

func TestCommandsOfLevel4(t *testing.T) {
	for name, cmd := range map[string]*Command{
		"1-schedule-erasure":     {SetFlags: &SetFlags{Place: []Flag{scheduledFlag()}}},
		"1-put-principal-writer": {PutPrincipal: limitedWriter()},
		"1-claim-erase":          writeDebit(EraseBudget, false, 7),
		"2-claim-change":         writeDebit(ChangeBudget, true, 7, 1<<60),
		"1-record-cleared":       recordErasures(clearing(10, 0b011, 0b111)),
		"1-forget-backup-store":  {PutBackupStore: &BackupStore{Name: "/b/"}},
		"1-note-backup-indexes":  {NoteBackup: &NoteBackup{Backup: indexedBackup()}},
		"1-set-settings-remove-dead": {SetSettings: &Settings{Replication: 3, RecoveryMode: Continuous, LeaseMillis: 3000,
			Level: 4, RemoveDead: true}},
	} {
		data, err := cmd.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		golden.Check(t, "testdata/command-"+name+".golden", data)
		var back Command
		if err := Decode(data, &back); err != nil || !reflect.DeepEqual(&back, cmd) {
			t.Errorf("%s: got %+v, %v", name, back, err)
		}
	}
}

func scheduledFlag() Flag {
	return Flag{Slot: 2, Token: ID{2}, Kind: ScheduledErasure, Since: asked, Due: asked + 3600}
}

func limitedWriter() *Principal {
	return &Principal{Name: "app", Credential: Digest{7}, Grant: Grant{Actions: []actions.Action{actions.ScheduleErase, actions.Update}, Form: FormPlain,
		EraseBudgets: []Budget{{People: 2, Seconds: 3600}}, ChangeBudgets: []Budget{{People: 5, Seconds: 86400}}, EraseDelaySec: 3600}}
}

func writeDebit(kind BudgetKind, binary bool, people ...uint64) *Command {
	return &Command{Debit: &Debit{Principal: "app", Holder: "h", Seq: 1, Want: people, For: 1000, Kind: kind, Binary: binary, Leader: "l", Uptime: 9000}}
}

func indexedBackup() Backup {
	return Backup{At: 5, Began: 2, Hash: Digest{1}, KeyringVersion: 2, Epoch: 3, Indexes: []uint64{9, 8, 7, 6, 5}}
}

// Level 4 adds members to the snapshot, but no new format.
func TestASnapshotOfLevel4(t *testing.T) {
	const name = "snapshot-3-level-4.golden"
	writer, scheduled, backup := limitedWriter(), scheduledFlag(), indexedBackup()
	store := BackupStore{ID: "a", Name: "/b/", MaxAgeSec: 3600, EverySec: 240, Oldest: [][2]uint64{{1, 2}, {1, 25}}, Unbounded: true}
	l := newSharer(t, 4)
	l.want(Done, &Command{PutPrincipal: writer})
	l.want(Done, &Command{SetFlags: &SetFlags{Place: []Flag{scheduled}}})
	l.want(Done, &Command{PutBackupStore: &store})
	l.want(Done, &Command{NoteBackup: &NoteBackup{Backup: backup}})
	l.entered(Done, clearing(10, 0b011, 0b011), clearing(20, 0b100, 0b111))
	l.do(writeDebit(EraseBudget, true, 7))
	l.do(writeDebit(ChangeBudget, true, 7, 1<<60))
	golden.Check(t, "testdata/"+name, image(t, l.Machine))

	file, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	m := New()
	if err := m.Restore(bytes.NewReader(file)); err != nil {
		t.Fatal(err)
	}
	v := m.Load()
	erased, _ := m.Spending().Used(EraseBudget.Account("app"), writer.Grant.EraseBudgets[0])
	changed, _ := m.Spending().Used(ChangeBudget.Account("app"), writer.Grant.ChangeBudgets[0])
	var cleared []string
	for e := range m.Erasures() {
		cleared = append(cleared, fmt.Sprint(e.Fields, e.Index))
	}
	for what, c := range map[string]struct{ got, want any }{
		"grant":             {v.PrincipalNamed("app").Grant, writer.Grant},
		"spent budgets":     {[]int{erased, changed}, []int{1, 2}},
		"scheduled erasure": {v.Flags.Get(2, cloakroom.RecordToken{2}, ScheduledErasure), &scheduled},
		"reported folders":  {v.BackupStores, []BackupStore{store}},
		"backup":            {v.Backup, &backup},
		"ledger rows":       {m.ErasureCount(), 1},
		"cleared fields":    {slices.Sorted(slices.Values(cleared)), []string{"[2] 20", "[3] 20", "[4] 20"}},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("%s: got %+v, want %+v", what, c.got, c.want)
		}
	}
}
