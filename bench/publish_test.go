//go:build linux

package bench

import (
	"bytes"
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/bench/internal/server"
	"cloakroom/internal/wait"
)

// machineWith returns a machine of two processors that loses one of them during the given time after now, to the host or to another process.
func machineWith(steal bool, from, to time.Duration) func() (server.Load, error) {
	start := time.Now()
	return func() (server.Load, error) {
		lost := max(min(time.Since(start), to)-from, 0)
		if steal {
			return server.Load{Processors: 2, Stolen: lost}, nil
		}
		return server.Load{Processors: 2, Others: lost}, nil
	}
}

// publishable returns a configuration whose figures can be published.
func publishable(t *testing.T) Config {
	return Config{Out: t.TempDir(), Log: io.Discard, Limit: 2 * time.Hour, Rounds: minRounds, readLoad: machineWith(false, 0, 0)}
}

// measuringForAnHour is measuring, but takes an hour.
func measuringForAnHour(r *run, ctx context.Context) error {
	if err := wait.For(ctx, time.Hour); err != nil {
		return err
	}
	return measuring(r, ctx)
}

func writePage(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "page.md")
	if err := writeFile(file, []byte(text)); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestPublishFillsOnlyWhatWasMeasured(t *testing.T) {
	cfg := publishable(t)
	cfg.Flags = " -rounds=3"
	_, _ = runAll(t.Context(), cfg, []scenario{{"three", measuring}, {"latency", func(*run, context.Context) error { return io.EOF }}})
	kept := "<!-- /bench -->prose<!-- bench:latency -->old<!-- /bench --><!-- bench:search -->old<!-- /bench -->"
	file := writePage(t, "<!-- bench:three -->old"+kept)
	for range 2 {
		if err := Publish(cfg.Out, file); err == nil || !strings.Contains(err.Error(), "-only latency") || strings.Contains(err.Error(), "search") {
			t.Errorf("got %v", err)
		}
		mustContain(t, file, "| row of three |", "| 1,234 |", `"-only three -rounds=3"`, "the host took 0.0 %", kept)
	}
}

func TestPublishRefusesFiguresThatCannotBeTrusted(t *testing.T) {
	const begins = 30 * time.Minute // of the hour, so the average would pass
	for want, spoil := range map[string]func(*Config){
		"at least 3 rounds, not 2":    func(c *Config) { c.Rounds = 2 },
		"a quick run":                 func(c *Config) { c.Flags = " -quick=true" },
		"the host took 10.0 %":        func(c *Config) { c.readLoad = machineWith(true, begins, begins+12*time.Second) },
		"other processes took 10.0 %": func(c *Config) { c.readLoad = machineWith(false, begins, begins+12*time.Second) },
		"the machine is unknown":      func(c *Config) { c.readLoad = func() (server.Load, error) { return server.Load{}, io.EOF } },
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			cfg := publishable(t)
			cfg.Log = &log
			spoil(&cfg)
			if _, err := runAll(t.Context(), cfg, []scenario{{"columns", measuringForAnHour}}); err != nil {
				t.Errorf("%s: a run that is not meant to be published failed: %v", want, err)
			}
			if strings.Count(log.String(), want) != 1 {
				t.Errorf("the log does not say %q once:\n%s", want, &log)
			}
			const page = "<!-- bench:columns -->old<!-- /bench --><!-- bench:headline -->old<!-- /bench -->"
			file := writePage(t, page)
			if err := Publish(cfg.Out, file); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			mustContain(t, file, page)
		})
	}
}

func TestALittleNoiseIsPublishedWithTheFigures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := publishable(t)
		cfg.ToPublish = true
		cfg.readLoad = machineWith(true, 90*time.Second, 93*time.Second)
		if _, err := runAll(t.Context(), cfg, []scenario{{"three", measuringForAnHour}}); err != nil {
			t.Fatal(err)
		}
		file := writePage(t, "<!-- bench:three -->old<!-- /bench -->")
		if err := Publish(cfg.Out, file); err != nil {
			t.Error(err)
		}
		mustContain(t, file, "row of three", "the host took 2.5 %")
	})
}

func TestARunToPublishFailsEarlyWithTooFewRoundsOrABusyMachine(t *testing.T) {
	for want, spoil := range map[string]func(*Config){
		"at least 3 rounds": func(c *Config) { c.Rounds = 2 },
		"the host took":     func(c *Config) { c.readLoad = machineWith(true, 0, time.Hour) },
		"other processes":   func(c *Config) { c.readLoad = machineWith(false, 0, time.Hour) },
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := publishable(t)
			cfg.ToPublish = true
			spoil(&cfg)
			began := time.Now()
			report, err := runAll(t.Context(), cfg, []scenario{{"three", measuringForAnHour}})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			if took := time.Since(began); took > noiseTrial || len(report) > 0 {
				t.Errorf("%s: it measured %d parts in %v", want, len(report), took)
			}
		})
	}
}

func TestARunToPublishLeavesADisturbedScenarioWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := publishable(t)
		cfg.ToPublish = true
		cfg.readLoad = machineWith(false, 70*time.Second, 90*time.Second)
		report, err := runAll(t.Context(), cfg, []scenario{{"reads", measuringForAnHour}, {"three", measuringForAnHour}})
		if err == nil || !strings.Contains(err.Error(), "reads failed: other processes took") {
			t.Errorf("got %v", err)
		}
		if got := report.part("reads").Seconds; got != 120 {
			t.Errorf("the disturbed scenario ran for %v s, want 120", got)
		}
		if next := report.part("three"); len(next.Rows) == 0 || next.check() != nil {
			t.Errorf("the next scenario cannot be published: %+v", next)
		}
	})
}

func TestThePageSaysIfItMixesBuildsOrMachines(t *testing.T) {
	first := Setting{Build: "aaaa", CPU: "Xeon", Cores: 2}
	page := []byte("<!-- bench:origins --><!-- /bench --><!-- bench:reads --><!-- /bench --><!-- bench:three --><!-- /bench -->")
	page = Report{{Scenario: "reads", Setting: first}, {Scenario: "three", Setting: first}}.fill(page)
	if !bytes.Contains(page, []byte("All scenarios were measured with build aaaa")) {
		t.Errorf("got:\n%s", page)
	}
	for _, other := range []Setting{{Build: "bbbb", CPU: "Xeon", Cores: 2}, {Build: "aaaa", CPU: "EPYC", Cores: 2}, {Build: "aaaa", CPU: "Xeon", Cores: 4}} {
		mixed := string(Report{{Scenario: "three", Setting: other}}.fill(page))
		for _, want := range []string{"different builds or machines", "| `reads` | build aaaa", "| `three` | build " + other.Build} {
			if !strings.Contains(mixed, want) {
				t.Errorf("the page lacks %q:\n%s", want, mixed)
			}
		}
	}
}

// An edit or a merge could bring tables of another build without -publish.
func TestThePublishedPageListsItsOrigins(t *testing.T) {
	page := mustContain(t, "README.md")
	mustContain(t, "README.md", "<!-- bench:origins -->\n"+string(describeOrigins(page))+"\n<!-- /bench -->")
	for _, section := range sectionPattern.FindAllSubmatch(page, -1) {
		name := string(section[1])
		hasFigures := name != originsSection && name != "protections"
		if hasFigures && !originLine.Match(section[0]) {
			t.Errorf("the section %s does not name its build and machine", name)
		}
	}
}

func TestProgramsWithoutACleanCommitGetDifferentNames(t *testing.T) {
	if one, other := revision(writePage(t, "one")), revision(writePage(t, "other")); one == other {
		t.Errorf("both are called %s", one)
	}
}
