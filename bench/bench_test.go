//go:build linux

package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/bench/internal/load"
	"cloakroom/internal/wait"
)

// mock returns a target whose server gives this name to person 0.
func mock(t *testing.T, r *run, name []byte, busy int32) (*target, *httptest.Server) {
	var requests atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) <= busy {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprintf(w, `{"subjects":{"%s":{"display_name":"%s"}}}`, r.population.ID(0).String(), name)
	}))
	t.Cleanup(s.Close)
	addr := s.Listener.Addr().String()
	return &target{reader: &cloakroomProtocol{population: r.population, addr: addr}, dial: load.Config{Addr: addr, Connections: 2}}, s
}

// A server that is fast because it lies must not get a figure.
func TestWrongAnswersEndTheScenario(t *testing.T) {
	r := testRun(t)
	c, _ := mock(t, r, []byte("somebody else"), 0)
	_, err := r.compare(t.Context(), "", resolveJobs(eachOnce([]uint32{0}), []*target{c}))
	if err == nil || !strings.Contains(err.Error(), "another name") || len(r.part.Rows) != 0 {
		t.Errorf("got %v and the rows %+v", err, r.part.Rows)
	}
}

func TestAWayThatAnswersWronglyGetsNoFigure(t *testing.T) {
	r := testRun(t)
	r.ClientRounds, r.Connections = 1, 2
	wrong := &way{read: func(p *roster) ([]string, error) { return p.texts, nil }}
	forgetful := &way{
		read: func(p *roster) ([]string, error) {
			if p.ids[0].Bytes == [16]byte{} {
				return nil, nil
			}
			return p.names, nil
		},
		write: func(string) (id cloakroom.Pseudonym, _ error) { return id, nil },
	}
	for _, w := range []*way{wrong, forgetful} {
		if err := r.compareWays([]*way{w}, r.rosters(page)); !errors.Is(err, errWrongName) || r.part.Ways != nil {
			t.Errorf("got %v and %+v", err, r.part.Ways)
		}
	}
}

func TestAServerThatTakesAnAddressTwiceGetsNoFigure(t *testing.T) {
	r := testRun(t)
	r.ClientRounds = 1
	r.part.Ways = []Way{{Name: ours}}
	careless := signUpServer{
		way:     &way{name: ours, read: func(p *roster) ([]string, error) { return p.names, nil }},
		signUp:  func(string, string) (id cloakroom.Pseudonym, _ error) { return id, nil },
		isTaken: func(err error) bool { return err != nil },
	}
	err := r.compareSignUps([]signUpServer{careless}, page)
	if err == nil || !strings.Contains(err.Error(), "taken address") || r.part.Ways[0].SignUp.Median != 0 {
		t.Errorf("got %v and %+v", err, r.part.Ways)
	}
}

func TestAClientWhoseWritesAreLostGetsNoFigure(t *testing.T) {
	r := testRun(t)
	r.ClientRounds, r.Repeats = 1, 1
	ways := map[string]*way{"node": {
		read:  func(p *roster) ([]string, error) { return make([]string, len(p.ids)), nil },
		write: func(string) (id cloakroom.Pseudonym, _ error) { return id, nil },
	}}
	if err := r.timeWrites("Go", goWriter(ways), []string{"node"}, ways); !errors.Is(err, errWrongName) || r.part.ClientWrites != nil {
		t.Errorf("got %v and %+v", err, r.part.ClientWrites)
	}
}

func TestAServerMayCloseConnectionsBetweenSteps(t *testing.T) {
	r := testRun(t)
	c, s := mock(t, r, r.population.AppendName(nil, 0), 0)
	for range 2 {
		if _, err := r.once(t.Context(), c, resolvePlan(c, eachOnce(make([]uint32, 2*page)))); err != nil {
			t.Fatal(err)
		}
		s.CloseClientConnections()
	}
}

func TestABusyServerIsAskedAgain(t *testing.T) {
	r := testRun(t)
	c, _ := mock(t, r, r.population.AppendName(nil, 0), 1)
	if _, err := r.once(t.Context(), c, resolvePlan(c, eachOnce([]uint32{0}))); err != nil || r.part.Repeated != 1 {
		t.Errorf("got %v after %d repeats", err, r.part.Repeated)
	}
}

// measuring is a scenario that measures one row.
func measuring(r *run, _ context.Context) error {
	r.part.Rows = []Row{{Title: "row of " + r.part.Scenario, Batch: 1, PerSecond: Spread{1234, 1000, 2000}}}
	return nil
}

func TestAFailedScenarioStopsNoOtherAndEarlierResultsStayInTheReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, killed := Config{Out: t.TempDir(), Log: io.Discard, Limit: time.Minute}, make(chan struct{})
		if _, err := runAll(t.Context(), cfg, []scenario{{"slow", measuring}}); err != nil {
			t.Fatal(err)
		}
		_, err := runAll(t.Context(), cfg, []scenario{
			{"reads", func(*run, context.Context) error { return io.EOF }},
			{"log", func(*run, context.Context) error { panic("oops") }},
			{"memory", func(r *run, _ context.Context) error { r.cleanup(func() { close(killed) }); <-killed; return nil }},
			{"three", measuring},
		})
		if !errors.Is(err, io.EOF) {
			t.Errorf("got %v", err)
		}
		ctx, interrupt := context.WithCancel(t.Context())
		interrupt()
		if _, err := runAll(ctx, cfg, []scenario{{"three", func(*run, context.Context) error { return ctx.Err() }}}); err == nil {
			t.Error("an interrupted run succeeded")
		}
		mustContain(t, filepath.Join(cfg.Out, "bench.md"), "## reads\n\n**Failed", "panic: oops", "not done after 1m", "row of three", "row of slow")
	})
}

// The quiet round must neither meet what the work has left to do, nor be shorter than the round with the work.
func TestAQuietRoundFollowsAPauseAndLastsAsLongAsTheWork(t *testing.T) {
	const length = 60 * time.Millisecond
	r := testRun(t)
	r.Repeats, r.Round = 1, 20*time.Millisecond
	c, _ := mock(t, r, r.population.AppendName(nil, 0), 0)
	var ended time.Time
	long := work{do: func() error {
		err := wait.For(t.Context(), length)
		ended = time.Now()
		return err
	}}
	if err := r.compareBusy(t.Context(), c, resolvePlan(c, eachOnce([]uint32{0})), 1000, long); err != nil {
		t.Fatal(err)
	}
	if got, want := time.Since(ended), 2*r.Round+length; got < want {
		t.Errorf("the measurement ended %v after the work, want at least %v", got, want)
	}
}

func TestARepeatedScenarioRestartsItsServersAndReportsMedianMinAndMax(t *testing.T) {
	r := testRun(t)
	r.Repeats = 3
	values, running := []float64{5, 9, 1}, 0
	err := repeated(func(r *run, _ context.Context) error {
		if running++; running > 1 {
			return errors.New("the last round's server still runs")
		}
		r.cleanup(func() { running-- })
		v := values[0]
		values = values[1:]
		r.addFigure("figure", v)
		r.addCost("cost", "peer", [2][]float64{{v}, {10 * v}})
		return nil
	})(r, t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got, want := r.part.Figures, []Figure{{"figure", Spread{5, 1, 9}}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := r.part.Costs, []Cost{{"cost", "peer", Spread{5, 1, 9}, Spread{50, 10, 90}}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// mustContain returns a file that must contain all the texts.
func mustContain(t *testing.T, file string, texts ...string) []byte {
	t.Helper()
	content, err := os.ReadFile(file)
	for _, want := range texts {
		if !bytes.Contains(content, []byte(want)) {
			t.Errorf("%s lacks %q: %v\n%s", file, want, err, content)
		}
	}
	return content
}

func TestInvalidConfigIsRejected(t *testing.T) {
	for name, spoil := range map[string]func(*Config){
		"no program":  func(c *Config) { c.Cloakroom = "" },
		"no people":   func(c *Config) { c.People = 0 },
		"no rounds":   func(c *Config) { c.Rounds = 0 },
		"no time":     func(c *Config) { c.Round = 0 },
		"two nodes":   func(c *Config) { c.Nodes = []int{2, 3} },
		"fewer nodes": func(c *Config) { c.Nodes = []int{6, 3} },
		"no scenario": func(c *Config) { c.Only = []string{"lunch"} },
	} {
		cfg := Quick()
		cfg.Cloakroom, cfg.Out = "/no/such/program", "out"
		if err := cfg.complete(); err != nil {
			t.Fatal(err)
		}
		spoil(&cfg)
		if err := cfg.complete(); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
}
