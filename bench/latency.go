package bench

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"cloakroom/bench/internal/load"
	"cloakroom/bench/internal/server"
	"cloakroom/client"
	"cloakroom/internal/wait"
)

const (
	// loadShare is the part of a node's capacity at which its latency is measured.
	loadShare = 0.25
	// Beside the pages, one caller stores people with a pause of writePause, and erases one of each erasedShare.
	writePause  = 20 * time.Millisecond
	erasedShare = 10
)

// latencyTurn is one server's part of a round.
type latencyTurn struct {
	job
	beside func() error // runs for as long as pages are sent

	times          *hdrhistogram.Histogram // of all rounds
	stolen, passed float64                 // processor time of the machine, in seconds
}

// latency sends pages as users do. Each round measures the node's capacity anew, because that drifts, and then the
// node and the peer take turns at loadShare of it.
func (r *run) latency(ctx context.Context) error {
	people := everybody(budgetPeople(r.People))
	all, err := r.startBoth(ctx, asUsersRun, people.size)
	if err != nil {
		return err
	}
	if err := r.resolveAll(ctx, people, all...); err != nil {
		return err
	}
	writer, err := all[0].node.writerOverTLS(ctx)
	if err != nil {
		return err
	}
	rounds := max(int(r.Tail/r.Round), 1)
	length := r.Tail / time.Duration(rounds)
	var servers []*latencyTurn
	for _, j := range resolveJobs(r.random(people, page), all) {
		servers = append(servers, &latencyTurn{job: j, beside: func() error { return wait.For(ctx, length) }})
	}
	servers[0].beside = func() error { return writeAndErase(ctx, writer, length) }

	var rates []float64
	for round, i := range turns(rounds, len(all)) {
		if round == len(rates) {
			capacity, err := r.capacity(ctx, servers[0].job, all)
			if err != nil {
				return err
			}
			rates = append(rates, max(loadShare*capacity, 2/length.Seconds()))
		}
		if err := r.openLoop(ctx, servers[i], all, rates[round]); err != nil {
			return err
		}
	}
	for _, s := range servers {
		l := Latency{Title: ofEverybody, Server: s.name, Seconds: r.Tail.Seconds()}
		l.RequestsPerSecond = spreadOf(rates).Median
		l.StealPercent = percent(s.stolen, s.passed)
		l.fill(s.times)
		r.part.Latencies = append(r.part.Latencies, l)
	}
	return nil
}

// capacity returns how many requests a second a server can take now.
func (r *run) capacity(ctx context.Context, j job, all []*target) (rate float64, err error) {
	err = r.driveAlone(ctx, j.target, all, func(gen *load.Generator) error {
		res, err := gen.Closed(ctx, j.plan, 5*r.WarmUp, r.Round/3)
		rate = res.ItemsPerSecond() / float64(j.plan.Items)
		return err
	})
	return rate, err
}

// openLoop sends requests at that rate, whether or not the server keeps up, and adds their latencies to s.
func (r *run) openLoop(ctx context.Context, s *latencyTurn, all []*target, rate float64) error {
	return r.driveAlone(ctx, s.target, all, func(gen *load.Generator) error {
		// This uses every connection. A low rate may leave one silent until the node closes it. It also lets a node
		// that was paused renew the budget for the people who expired meanwhile.
		if _, err := gen.Closed(ctx, s.plan, 0, 5*r.WarmUp); err != nil {
			return err
		}
		var res load.Result
		stolen, passed, err := server.StealDuring(func() (err error) {
			res, err = gen.OpenDuring(ctx, s.plan, rate, s.beside)
			return err
		})
		if err != nil {
			return fmt.Errorf("latency: %w", err)
		}
		var l Latency
		l.fill(res.Latency)
		r.logf("%s at %.0f/s: p50 %.2f ms, p99 %.2f ms, max %.2f ms, steal %.1f %%",
			s.name, rate, l.P50, l.P99, l.Max, percent(stolen, passed))
		if s.times != nil {
			res.Latency.Merge(s.times)
		}
		s.times = res.Latency
		s.stolen += stolen
		s.passed += passed
		return nil
	})
}

func percent(part, whole float64) float64 {
	if whole == 0 {
		return 0
	}
	return 100 * part / whole
}

// writerOverTLS returns a client with the token of the principal writer.
func (n *node) writerOverTLS(ctx context.Context) (*client.Client, error) {
	authority, err := n.cliAs(ctx, "operator", "nodes", "ca")
	if err != nil {
		return nil, err
	}
	cfg := client.Config{Addr: "https://" + n.api, CACert: n.cluster.path("ca.pem"), TokenFile: n.cluster.path("writer.token")}
	if err := os.WriteFile(cfg.CACert, authority, 0o600); err != nil {
		return nil, err
	}
	c, err := client.New(cfg)
	if err == nil {
		n.cluster.run.cleanup(func() { c.Close() })
	}
	return c, err
}

// writeAndErase stores new people for that long, and erases some of them.
func writeAndErase(ctx context.Context, c *client.Client, length time.Duration) error {
	end := time.Now().Add(length)
	for i := 0; time.Now().Before(end); i++ {
		stored, err := c.Deposit(ctx, client.Subject{Fields: client.Fields{"display_name": client.Text("New")}})
		if err == nil && i%erasedShare == 0 {
			_, err = c.Erase(ctx, stored.ID)
		}
		if err != nil {
			return err
		}
		if err := wait.For(ctx, writePause); err != nil {
			return err
		}
	}
	return nil
}
