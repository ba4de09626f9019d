package bench

import (
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Report is the parts of some scenarios, in the order of a run.
type Report []Part

// Part is what one scenario measured, up to its failure if it had one.
type Part struct {
	Scenario    string       `json:"scenario"`
	Started     time.Time    `json:"started"`
	Seconds     float64      `json:"seconds"`
	Setting     Setting      `json:"setting"`
	Noise       *Noise       `json:"noise,omitempty"`
	Failure     string       `json:"failure,omitempty"`
	Repeated    int          `json:"repeated_steps,omitempty"` // because a server was busy
	Protections []Protection `json:"protections,omitempty"`
	Rows        []Row        `json:"rows"`
	Latencies   []Latency    `json:"latencies"`
	Imports     []Import     `json:"imports,omitempty"`
	Ways        []Way        `json:"ways,omitempty"`
	Figures     []Figure     `json:"figures,omitempty"`
	Search      *Search      `json:"search,omitempty"`

	Clients      []ClientPages  `json:"clients,omitempty"`
	ClientWrites []ClientWrites `json:"client_writes,omitempty"`
	Busy         []Busy         `json:"busy,omitempty"`
	Disks        []DiskRow      `json:"disks,omitempty"`
	Growth       []GrowthCell   `json:"growth,omitempty"`
	Steps        []Step         `json:"steps,omitempty"`
	Costs        []Cost         `json:"costs,omitempty"`
	Passes       []float64      `json:"passes,omitempty"` // of SHA-256 in the nodes, for each of the operations
}

// Figure is a measurement that has no other server beside it.
type Figure struct {
	What  string `json:"what"`
	Value Spread `json:"value"`
}

func (r *run) addFigure(what string, rounds ...float64) {
	r.part.Figures = append(r.part.Figures, Figure{what, *spreadOf(rounds)})
}

// Cost is the time or memory that Cloakroom takes, beside that of another server.
type Cost struct {
	What   string `json:"what"`
	Peer   string `json:"peer"`
	Ours   Spread `json:"ours"`
	Theirs Spread `json:"theirs"`
}

func (r *run) addCost(what, peer string, figures [2][]float64) {
	r.part.Costs = append(r.part.Costs, Cost{what, peer, *spreadOf(figures[0]), *spreadOf(figures[1])})
}

// Spread is the median and range of a figure over the rounds.
type Spread struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

// Row is one server in one table with one batch size. Items are ids or
// subjects.
type Row struct {
	Title          string  `json:"title"`
	Server         string  `json:"server"`
	Batch          int     `json:"batch"`
	PerSecond      Spread  `json:"items_per_second"`
	CPUMicros      float64 `json:"server_cpu_us_per_request"` // CPU time over all rounds, so that it includes occasional work
	ServerCores    float64 `json:"server_cores"`
	GeneratorCores float64 `json:"generator_cores"`
	Ratio          float64 `json:"ratio,omitempty"` // median rate divided by that of the last server that took turns with this one
	Checked        int64   `json:"replies_checked"`

	rates    []float64
	requests int64
	elapsed  time.Duration
	used     usage
}

// Latency is one run at a fixed arrival rate. Times are in ms from the intended start.
type Latency struct {
	Title             string  `json:"title"`
	Server            string  `json:"server"`
	Seconds           float64 `json:"seconds"`
	RequestsPerSecond float64 `json:"requests_per_second"`
	P50               float64 `json:"p50_ms"`
	P90               float64 `json:"p90_ms"`
	P99               float64 `json:"p99_ms"`
	P999              float64 `json:"p999_ms"`
	Max               float64 `json:"max_ms"`
	StealPercent      float64 `json:"steal_percent"`
}

// Import is the rate of `cloakroom import` for a file with Rows rows.
type Import struct {
	Server    string `json:"server"`
	Nodes     int    `json:"nodes"`
	Rows      int    `json:"rows"`
	PerSecond Spread `json:"rows_per_second"`
}

func (row Row) requestRate() Spread {
	s, batch := row.PerSecond, float64(row.Batch)
	return Spread{s.Median / batch, s.Min / batch, s.Max / batch}
}

func spreadOf(figures []float64) *Spread {
	s := slices.Sorted(slices.Values(figures))
	n := len(s)
	if n == 0 {
		return &Spread{}
	}
	return &Spread{Median: (s[(n-1)/2] + s[n/2]) / 2, Min: s[0], Max: s[n-1]}
}

func (l *Latency) fill(h *hdrhistogram.Histogram) {
	at := func(q float64) float64 { return float64(h.ValueAtQuantile(q)) / 1e6 }
	l.P50, l.P90, l.P99, l.P999, l.Max = at(50), at(90), at(99), at(99.9), float64(h.Max())/1e6
}

// part returns a scenario's part, or an empty one.
func (r Report) part(scenario string) *Part {
	if i := slices.IndexFunc(r, func(p Part) bool { return p.Scenario == scenario }); i >= 0 {
		return &r[i]
	}
	return &Part{}
}
