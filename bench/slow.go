package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"cloakroom/bench/load"
	"cloakroom/internal/kdf"
	"cloakroom/internal/wait"
)

// Slow is the result of the scenario "slow".
type Slow struct {
	Read       Times   `json:"read_one_value"`
	Derivation Times   `json:"bare_derivation"`
	PageRate   float64 `json:"pages_per_second"`
	QuietP99   Spread  `json:"quiet_p99_ms"`
	BusyP99    Spread  `json:"busy_p99_ms"`
	QuietBytes int64   `json:"quiet_bytes"`
	BusyBytes  int64   `json:"busy_bytes"` // the most under slowCallers
}

// slowCallers is how many callers ask for a slow value at once, when memory is measured.
const slowCallers = 1000

// slowReader reads one person's slow value.
type slowReader struct {
	http       *http.Client
	url, token string
}

func (s *slowReader) do(ctx context.Context, method, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, s.url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + s.token}, "Content-Type": {"application/json"}}
	resp, err := s.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode/100 == 2 {
		return err
	}
	return fmt.Errorf("%s of a slow value: status %d: %w", method, resp.StatusCode, load.ErrBusy)
}

// flood has that many callers read the value until stop is called. A refused caller waits a second, as
// Retry-After asks.
func (s *slowReader) flood(ctx context.Context, callers int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for range callers {
		running.Go(func() { // ends with stop
			for ctx.Err() == nil {
				if s.do(ctx, http.MethodGet, "") != nil {
					_ = wait.For(ctx, time.Second)
				}
			}
		})
	}
	return func() { cancel(); running.Wait() }
}

// slow measures one read of a slow value at the default cost, and what a full queue does to pages and memory.
func (r *run) slow(ctx context.Context) error {
	t, err := r.startFilled(ctx, ours, options{}, r.People)
	if err != nil {
		return err
	}
	rows, err := r.compareResolves(ctx, "Resolves of recurring people", recurring(r.People), []*target{t}) // it verifies the only reader
	if err != nil {
		return err
	}
	reader, err := r.storeSlowValue(ctx, t.node)
	if err != nil {
		return err
	}
	v := &Slow{PageRate: rows[0].PerSecond.Median / page / 4}
	r.part.Slow = v
	var reads, derivations []float64
	for range max(r.Queries/5, 2) {
		began := time.Now()
		if err := r.retryBusy(ctx, func() error { return reader.do(ctx, http.MethodGet, "") }); err != nil {
			return err
		}
		read := time.Now()
		kdf.Cost{}.WithDefaults().Key(make([]byte, 32), make([]byte, 16))
		reads, derivations = append(reads, read.Sub(began).Seconds()*1000), append(derivations, time.Since(read).Seconds()*1000)
	}
	v.Read, v.Derivation = timesOf(reads), timesOf(derivations)
	if err := r.pagesBesideSlowReads(ctx, t, reader); err != nil {
		return err
	}
	defer reader.flood(ctx, min(slowCallers, r.People/10))()
	for i := 0; i < 100 && err == nil; i++ {
		var resident int64
		if resident, err = t.servers[0].RSS(); err == nil {
			v.BusyBytes, err = max(v.BusyBytes, resident), wait.For(ctx, r.Tail/500)
		}
	}
	return err
}

// storeSlowValue declares a slow field, and gives one person a value.
func (r *run) storeSlowValue(ctx context.Context, n *node) (*slowReader, error) {
	admin, err := n.client(ctx, "admin", "--action", "schema-read,schema-write")
	if err != nil {
		return nil, err
	}
	schema, err := admin.Schema(ctx)
	if err != nil {
		return nil, err
	}
	document, _ := json.Marshal(schema) // cannot fail
	const field = `{"name":"passport","type":"text","protection":"slow","purposes":["display"],"max_retention":"1y"},`
	if _, err := admin.SetSchema(ctx, bytes.Replace(document, []byte(`"fields":[`), []byte(`"fields":[`+field), 1)); err != nil {
		return nil, err
	}
	reader := &slowReader{
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: slowCallers}},
		url:  fmt.Sprintf("http://%s/v1/subjects/%v", n.api, r.population.ID(uint64(r.People))),
	}
	r.cleanup(reader.http.CloseIdleConnections)
	if reader.token, err = n.cluster.createPrincipal(ctx, "slow", "--action", "deposit,read", "--field", "passport"); err != nil {
		return nil, err
	}
	return reader, r.retryBusy(ctx, func() error { return reader.do(ctx, http.MethodPut, `{"fields":{"passport":"C01X00T47"}}`) })
}

// pagesBesideSlowReads sends pages at a quarter of the rate that the node can take, in turns without and with a
// full queue.
func (r *run) pagesBesideSlowReads(ctx context.Context, t *target, reader *slowReader) error {
	all, v := []*target{t}, r.part.Slow
	var err error
	if v.QuietBytes, err = t.servers[0].RSS(); err != nil {
		return err
	}
	var p99 [2][]float64
	for _, busy := range turns(r.Rounds, 2) {
		stop := reader.flood(ctx, 40*busy)
		l := Latency{Title: []string{"quiet", "full queue"}[busy], Server: t.name, Seconds: r.Tail.Seconds() / 10, RequestsPerSecond: v.PageRate}
		times, err := r.openLoop(ctx, t, all, resolvePlan(t, r.random(recurring(r.People), page)), l)
		stop()
		if err != nil {
			return err
		}
		l.fill(times)
		p99[busy] = append(p99[busy], l.P99)
	}
	v.QuietP99, v.BusyP99 = *spreadOf(p99[0]), *spreadOf(p99[1])
	r.part.Rows = nil
	return nil
}

func (p *Part) slowTable(b *bytes.Buffer) {
	v := p.Slow
	if v == nil {
		return
	}
	head(b, "slow fields", "measured", "compared with", "ratio")
	row := func(name string, a, base float64) { line(b, name, figure(a), figure(base), ratio(a, base)) }
	row("reading one value, and the bare derivation, median ms", v.Read.Median, v.Derivation.Median)
	row("p99 of "+thousands(v.PageRate)+" pages a second with a full queue, and without, ms", v.BusyP99.Median, v.QuietP99.Median)
	row("most memory of the node, without its worker, under "+thousands(slowCallers)+" callers, and before, MiB", float64(v.BusyBytes)/(1<<20), float64(v.QuietBytes)/(1<<20))
}
