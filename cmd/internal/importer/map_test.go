package importer_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/importer"
)

func (b *fixture) mustRun(file string) {
	b.t.Helper()
	if _, err := b.run(b.t.Context(), file, "key no"); err != nil {
		b.t.Fatal(err)
	}
}

func (b *fixture) editMap(old, edited string) {
	b.t.Helper()
	if err := os.WriteFile(b.mapPath, []byte(strings.ReplaceAll(read(b.t, b.mapPath), old, edited)), 0o600); err != nil {
		b.t.Fatal(err)
	}
}

func person(key string) string { return "no,display_name\n" + key + ",Ada\n" }

func TestRepeatedKeyIsReportedInEveryRun(t *testing.T) {
	b := newFixture(t)
	for range 2 {
		summary, err := b.run(t.Context(), "no,display_name\n1,Ada\n1,Eve\n2,\n2,Bob\n", "key no")
		if !errors.Is(err, importer.ErrRejected) || summary.Rejected != 3 || len(b.readMap()) != 1 {
			t.Errorf("got %+v, %v", summary, err)
		}
	}
}

func TestKeysReformattedByASpreadsheetStopTheImport(t *testing.T) {
	for _, pair := range [][2]string{
		{"0042", "42"}, {"42", "42.0"}, {"2E3", "2000"}, {"1.50", "1.5"}, {"+4930", "4930"}, {"true", "TRUE"}, {"=2*3", "6"}, {"12345", `"12,345"`},
		{"5/6", "2026/05/06"}, {"5-6", "06-May"}, {"SEPT2", "2-Sep"}, {"123456789012", "1.23457E+11"}, {"123456789012345678", "123456789012345000"},
	} {
		b := newFixture(t)
		b.mustRun(person(pair[0]))
		_, inFile := b.run(t.Context(), person(pair[1]), "key no")
		b.editMap("\n"+pair[0]+",", "\n"+pair[1]+",")
		_, inMap := b.run(t.Context(), person(pair[0]), "key no")
		if !errors.Is(inFile, importer.ErrResaved) || !errors.Is(inMap, importer.ErrResaved) || b.seed() || len(b.server.Subjects()) != 1 {
			t.Errorf("%q: in the file: %v, in the map: %v", pair, inFile, inMap)
		}
	}
}

func TestSimilarNewKeysAreNotMistakenForReformattedOnes(t *testing.T) {
	for _, pair := range [][2]string{{"41", "42"}, {"ab", "AB"}, {"42", "42,Eve\n042"}, {"2024-9", "2024-10"}, {"123456789012345678", "123456789012345679"}, {"mark", "jan5"}} {
		b := newFixture(t)
		b.mustRun(person(pair[0]))
		b.mustRun(person(pair[1]))
	}
}

// Version 0.1.0 kept spaces and apostrophes in keys.
func TestUntrimmedKeysInAnOldMapStillMatchTheirRows(t *testing.T) {
	for key, name := range map[string]string{" k ": "Ada", "'k": "'Ada"} {
		b, file := newFixture(t), "no,display_name\n"+key+","+name+"\n"
		b.mustRun(file)
		b.editMap("\nk,", "\n"+key+",")
		if summary, err := b.run(t.Context(), file, "key no"); err != nil || summary.Skipped != 1 || b.readMap()[key] == "" {
			t.Errorf("%q: got %+v, %v", key, summary, err)
		}
	}
}

func TestRefusedRunLeavesNothing(t *testing.T) {
	b := newFixture(t)
	b.mustRun(people(2))
	before := read(t, b.mapPath)
	b.editMap(before, strings.TrimSpace(before))
	if _, err := importer.OpenJournal(b.mapPath, "email", rand(t)); err == nil || b.seed() {
		t.Errorf("%v, seed there: %v", err, b.seed())
	}
	// Version 0.1.0 left a seed file.
	if err := os.WriteFile(b.mapPath+".unfinished", fmt.Appendf(nil, "cloakroom import 1 %064d\n", 0), 0o600); err != nil {
		t.Fatal(err)
	}
	if b.mustRun(people(2)); read(t, b.mapPath) != before {
		t.Error("the last person has another pseudonym")
	}
}

// afterLoss is a server that reports unknown people as unavailable, as well as the person whose shard is down.
type afterLoss struct {
	importer.Server
	down cloakroom.Pseudonym
}

func (s afterLoss) Resolve(ctx context.Context, ids []cloakroom.Pseudonym, q client.Query) (*client.Resolved, error) {
	if slices.Equal(ids, []cloakroom.Pseudonym{s.down}) {
		return nil, cloakroom.ErrUnavailable
	}
	got, err := s.Server.Resolve(ctx, ids, q)
	if err == nil {
		got.Missing, got.Unavailable = nil, got.Missing
	}
	return got, err
}

// Check reports everybody as absent, as if they had been stored only after the check.
func (s afterLoss) Check(_ context.Context, _ string, candidates []client.Candidate) ([]cloakroom.State, error) {
	if slices.Contains(candidates, client.Candidate{ID: s.down}) {
		return nil, cloakroom.ErrUnavailable
	}
	return slices.Repeat([]cloakroom.State{cloakroom.StateAbsent}, len(candidates)), nil
}

func (b *fixture) wantNoOverwrite() {
	b.t.Helper()
	for _, subject := range b.server.Subjects() {
		if subject.Writes != 1 {
			b.t.Errorf("a person was written %d times", subject.Writes)
		}
	}
}

func TestRestoreOverwritesNobodyWhoIsWronglyReportedMissing(t *testing.T) {
	b := newFixture(t)
	b.mustRun(people(3))
	b.change = func(cfg *importer.Config) { cfg.Server, cfg.Restore = afterLoss{Server: b.client}, true }
	summary, err := b.run(t.Context(), people(3), "key no")
	if want := (importer.Summary{Read: 3, Skipped: 3}); err != nil || summary != want {
		t.Errorf("got %+v, %v", summary, err)
	}
	b.wantNoOverwrite()
}

func TestResumedImportOverwritesNobody(t *testing.T) {
	b := newFixture(t)
	for range 2 { // the second run finds the seed and no map, as after a power cut
		os.Remove(b.mapPath)
		if err := os.WriteFile(b.mapPath+".unfinished", fmt.Appendf(nil, "cloakroom import 1 %064d\n", 0), 0o600); err != nil {
			t.Fatal(err)
		}
		if b.mustRun(people(3)); len(b.readMap()) != 3 {
			t.Errorf("the map has %d people", len(b.readMap()))
		}
	}
	b.wantNoOverwrite()
}

func TestLostPeopleAreDepositedAgainOnlyWithRestoreAndAllShardsUp(t *testing.T) {
	first, b := newFixture(t), newFixture(t)
	first.mustRun(people(5))
	b.mapPath = first.mapPath
	server, restore := afterLoss{Server: b.client}, false
	b.change = func(cfg *importer.Config) { cfg.Server, cfg.Restore = server, restore }
	if _, err := b.run(t.Context(), people(5), "key no"); !errors.Is(err, importer.ErrLost) {
		t.Errorf("without a restore: %v", err)
	}
	restore = true
	server.down, _ = cloakroom.ParsePseudonym([]byte(first.readMap()["C1"]))
	if _, err := b.run(t.Context(), people(5), "key no"); !errors.Is(err, cloakroom.ErrUnavailable) || len(b.server.Subjects()) > 0 {
		t.Errorf("with a shard down: %v", err)
	}
	server.down = cloakroom.Pseudonym{}
	summary, err := b.run(t.Context(), people(6), "key no")
	if want := (importer.Summary{Read: 6, Deposited: 6, Restored: 5}); err != nil || summary != want || len(b.readMap()) != 6 {
		t.Errorf("got %+v, %v", summary, err)
	}
}

// depositOnly is a grant without the action resolve.
type depositOnly struct{ importer.Server }

func (depositOnly) Resolve(context.Context, []cloakroom.Pseudonym, client.Query) (*client.Resolved, error) {
	return nil, cloakroom.ErrDenied
}

func TestASecondRunWithoutTheResolveActionSucceedsWithANote(t *testing.T) {
	b, note := newFixture(t), ""
	b.change = func(cfg *importer.Config) {
		cfg.Server, cfg.Note = depositOnly{b.client}, func(text string) { note += text }
	}
	b.mustRun(people(2))
	if b.mustRun(people(3)); !strings.Contains(note, "action resolve") {
		t.Errorf("got the note %q", note)
	}
}
