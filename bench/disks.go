package bench

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom/client"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/wait"
)

// The site of the scenario "disks".
const (
	siteBudget       = "20000/1h" // the default
	sitePeople       = 12_000
	sitePage         = 50
	sitePageInterval = time.Second / 15
	pagesPerDeposit  = 30
	latePage         = 250 * time.Millisecond
)

// diskFault says which disks are slow.
type diskFault struct {
	name       string
	delay      time.Duration
	onlyLeader bool // of the directory
}

// DiskRow is what a site has seen during one fault.
type DiskRow struct {
	Fault          string  `json:"fault"`
	Nodes          int     `json:"nodes"`
	Pages          int     `json:"pages"`
	Incomplete     int     `json:"incomplete_pages"`
	Late           int     `json:"late_pages"`
	Deposits       int     `json:"deposits"`
	FailedDeposits int     `json:"failed_deposits"`
	DepositSeconds float64 `json:"longest_deposit_s"`
	WarnedSeconds  float64 `json:"warned_after_s"` // 0: never
}

// disks measures pages and deposits beside slow disks, each time in a new cluster.
func (r *run) disks(ctx context.Context) error {
	faults := []diskFault{
		{name: "none"},
		{name: "every disk: 0.1 s", delay: 100 * time.Millisecond},
		{name: "every disk: 0.5 s", delay: 500 * time.Millisecond},
		{name: "the directory's leader: 1 s", delay: time.Second, onlyLeader: true},
	}
	for _, nodes := range []int{3, 5} {
		for _, fault := range faults {
			row, err := r.measureDiskFault(ctx, nodes, fault)
			if err != nil {
				return fmt.Errorf("%d nodes, %s: %w", nodes, fault.name, err)
			}
			r.logf("%+v", row)
			r.part.Disks = append(r.part.Disks, row)
		}
	}
	return nil
}

func (r *run) measureDiskFault(ctx context.Context, nodes int, fault diskFault) (DiskRow, error) {
	defer r.stopServers()
	s, err := r.startSite(ctx, nodes)
	if err != nil {
		return DiskRow{}, err
	}
	s.serve(ctx, r.Round)
	first := s.cluster.nodes[0]
	before, err := first.status(ctx)
	if err != nil {
		return DiskRow{}, err
	}
	for _, n := range s.cluster.nodes {
		if !fault.onlyLeader || n.name == before.Directory.Leader {
			n.disk.SetDelay(fault.delay)
		}
	}

	watching, stop := context.WithCancel(ctx)
	warned := make(chan time.Duration)
	go func() { warned <- first.timeToDiskWarning(watching) }() // ends with watching
	s.serve(ctx, min(r.Observe, 10*time.Second))
	row := s.serve(ctx, r.Tail*2/3)
	stop()
	row.WarnedSeconds = (<-warned).Seconds()
	row.Fault = fault.name
	row.Nodes = nodes
	return row, ctx.Err()
}

// timeToDiskWarning returns how long it takes until `health` warns of a slow disk, or 0 if ctx ends first.
func (n *node) timeToDiskWarning(ctx context.Context) time.Duration {
	began := time.Now()
	for wait.For(ctx, 2*time.Second) == nil {
		report, _ := n.cliAs(ctx, "operator", "health", "--json") // without a report there is no warning
		if bytes.Contains(report, []byte(healthcode.DiskSlow.String())) {
			return time.Since(began)
		}
	}
	return 0
}

// site calls all nodes of a cluster through one Go client with the default settings.
type site struct {
	cluster *cluster
	client  *client.Client
	people  int
	random  *rand.Rand
}

func (r *run) startSite(ctx context.Context, nodes int) (*site, error) {
	s := &site{people: min(sitePeople, r.FewerPeople), random: rand.New(rand.NewPCG(r.Seed, 0))}
	t, err := r.startFilled(ctx, ours, options{nodes: nodes, slowDisks: true}, s.people)
	if err != nil {
		return nil, err
	}
	s.cluster = t.node.cluster
	if _, err := s.cluster.createReader(ctx, "site", "--action", "deposit", "--budget", siteBudget); err != nil {
		return nil, err
	}
	var addrs []string
	for _, n := range s.cluster.nodes {
		addrs = append(addrs, n.api)
	}
	cfg := client.Config{Addr: strings.Join(addrs, ","), TokenFile: s.cluster.path("site.token"), Purpose: "display"}
	if s.client, err = client.New(cfg); err != nil {
		return nil, err
	}
	r.cleanup(func() { s.client.Close() })
	return s, nil
}

// serve starts pages and deposits at a fixed rate for that long, and returns when all have ended.
func (s *site) serve(ctx context.Context, length time.Duration) (row DiskRow) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	render := func(p *roster) {
		began := time.Now()
		names, _ := s.client.Names(ctx, p.texts, "display_name", "Customer", client.Query{}) // an error gives labels
		mu.Lock()
		defer mu.Unlock()
		row.Pages++
		if !slices.Equal(names, p.names) {
			row.Incomplete++
		}
		if time.Since(began) > latePage {
			row.Late++
		}
	}
	deposit := func() {
		began := time.Now()
		_, err := s.client.Deposit(ctx, client.Subject{Fields: client.Fields{"display_name": client.Text("New")}})
		mu.Lock()
		defer mu.Unlock()
		row.Deposits++
		row.DepositSeconds = max(row.DepositSeconds, time.Since(began).Seconds())
		if err != nil {
			row.FailedDeposits++
		}
	}

	ticker := time.NewTicker(sitePageInterval)
	defer ticker.Stop()
	for i := 0; i < max(int(length/sitePageInterval), 1) && ctx.Err() == nil; i++ {
		p := s.drawPage()
		calls.Go(func() { render(p) })
		if i%pagesPerDeposit == 0 {
			calls.Go(deposit)
		}
		<-ticker.C
	}
	calls.Wait()
	return row
}

func (s *site) drawPage() *roster {
	population := s.cluster.run.population
	p := new(roster)
	for range sitePage {
		who := uint64(s.random.IntN(s.people))
		p.add(population.ID(who), string(population.AppendName(nil, who)))
	}
	return p
}

func (p *Part) diskTable(b *bytes.Buffer) {
	if len(p.Disks) > 0 {
		head(b, "delay of each fsync", "nodes", "pages", "that lack names", "over 250 ms",
			"failed deposits", "seconds for the longest deposit", "seconds until `health` warns")
	}
	for _, row := range p.Disks {
		warned := "–"
		if row.WarnedSeconds > 0 {
			warned = fmt.Sprintf("%.0f", row.WarnedSeconds)
		}
		line(b, row.Fault, thousands(row.Nodes), thousands(row.Pages), thousands(row.Incomplete), thousands(row.Late),
			fmt.Sprint(row.FailedDeposits, " of ", row.Deposits), figure(row.DepositSeconds), warned)
	}
}
