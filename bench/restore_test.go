package bench

import "testing"

// Hashing takes half of the time of a backup or a restore. Unlike that time, the number of passes is the same on every machine.
func TestBackupAndRestoreMakeTheExpectedNumberOfPassesOverTheData(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it starts real nodes")
	}
	cfg := smallConfig(t)
	cfg.People, cfg.Only = 10_000, []string{"restore"}
	report, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	for step, want := range map[int]float64{0: 3, 2: 5} { // a restart and a join of so few people read logs, and no snapshot
		if got := report[0].Passes[step]; got < want-0.5 || got > want+0.5 {
			t.Errorf("%s: %.1f passes, want %.0f", operations[step], got, want)
		}
	}
}
