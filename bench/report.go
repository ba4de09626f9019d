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
	Failure     string       `json:"failure,omitempty"`
	Repeated    int          `json:"repeated_steps,omitempty"` // because a server was busy
	Protections []Protection `json:"protections,omitempty"`
	Curve       *Curve       `json:"curve,omitempty"`
	Rows        []Row        `json:"rows"`
	Latencies   []Latency    `json:"latencies"`
	Writes      []Latency    `json:"single_writes,omitempty"` // one after the other
	Memory      []Memory     `json:"memory"`
	Imports     []Import     `json:"imports,omitempty"`
	Start       *Spread      `json:"start_seconds,omitempty"`
	Nodes       *Nodes       `json:"nodes,omitempty"`
	Replicas    *Replicas    `json:"replicas,omitempty"`
	Erasures    *Erasures    `json:"erasures,omitempty"`
	Recovery    *Recovery    `json:"recovery,omitempty"`
	Search      *Search      `json:"search,omitempty"`
}

// Spread is a figure over rounds.
type Spread struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

// Row is one server in one table with one batch size. Items are ids or
// subjects.
type Row struct {
	Title             string  `json:"title"`
	Server            string  `json:"server"`
	Batch             int     `json:"batch"`
	PerSecond         Spread  `json:"items_per_second"`
	PerCPUSecond      Spread  `json:"items_per_server_cpu_second"`
	RequestsPerSecond float64 `json:"requests_per_second"`
	ServerCores       float64 `json:"server_cores"`
	GeneratorCores    float64 `json:"generator_cores"`
	AuditBytes        float64 `json:"audit_bytes_per_request"`
	Ratio             float64 `json:"ratio,omitempty"` // to the last server that took turns with it
	Checked           int64   `json:"replies_checked"`

	rates, perCPU, cores, ownCores, requests, audit []float64
}

// Latency is one open run; times in µs from the intended start.
type Latency struct {
	Server            string  `json:"server"`
	Batch             int     `json:"batch"`
	RequestsPerSecond float64 `json:"requests_per_second"`
	Requests          int64   `json:"requests"`
	P50               float64 `json:"p50_us"`
	P90               float64 `json:"p90_us"`
	P99               float64 `json:"p99_us"`
	P999              float64 `json:"p999_us"`
	Max               float64 `json:"max_us"`
	ServerP99         float64 `json:"server_p99_us,omitempty"` // by the server's own histogram
}

// Memory is the growth of one server; bytes.
type Memory struct {
	Server          string  `json:"server"`
	NameBytes       int     `json:"name_bytes"`
	From            int     `json:"from_subjects"`
	To              int     `json:"to_subjects"`
	RSSFrom         int64   `json:"rss_from"`
	RSSTo           int64   `json:"rss_to"`
	BytesPerSubject float64 `json:"bytes_per_subject"`
}

// Import is the rate of `cloakroom import` for files of so many rows.
type Import struct {
	Server    string `json:"server"`
	Nodes     int    `json:"nodes"`
	Rows      int    `json:"rows"`
	PerSecond Spread `json:"rows_per_second"`
}

// Nodes is what three nodes cost while nobody calls.
type Nodes struct {
	IdleCores float64 `json:"idle_cores"` // together
	IdleRSS   int64   `json:"idle_rss"`   // of the largest
}

// Replicas is three nodes without their front doors, beside bare raft;
// deposits are single ones, acknowledged, a second.
type Replicas struct {
	Groups      int    `json:"groups"`
	Clients     int    `json:"clients"`
	EntryBytes  int    `json:"entry_bytes"`
	AtLeader    Spread `json:"deposits_at_the_leader"`
	AtEveryNode Spread `json:"deposits_at_every_node"`
	BareRaft    Spread `json:"bare_raft"`

	Deaths         int    `json:"deaths"`
	ShardsLed      int    `json:"shards_led"`
	BackAfter      Spread `json:"writes_back_after_seconds"`
	WorstOfADeath  Spread `json:"slowest_shard_of_a_death_seconds"`
	RejoinedWithin Spread `json:"whole_again_after_seconds"`
}

// Erasures is what three nodes without their front doors do with erasures,
// from the request until one may be acknowledged, and how long reads at the
// survivors take at most while the leader of their shards dies.
type Erasures struct {
	AllWell            Spread `json:"all_well_seconds"`
	OneStandsStill     Spread `json:"one_replica_stands_still_seconds"`
	ReadsThroughDeaths int    `json:"reads_through_deaths"`
	SlowestRead        Spread `json:"slowest_read_of_a_death_seconds"`
}

// Recovery is what logs on disk cost three nodes, and how nodes come back by them.
// Rates are rows a second, memory is that of records and their index, bytes are of one
// node.
type Recovery struct {
	People           int     `json:"people"`
	ImportNone       float64 `json:"import_none"`
	ImportContinuous float64 `json:"import_continuous"`

	Memory     int64 `json:"memory"`
	MostOnDisk int64 `json:"most_on_disk"`

	Missed    int     `json:"missed_writes"`
	BackAfter float64 `json:"ready_after_missing_them_seconds"`
	SentToIt  int64   `json:"sent_to_it"`

	PowerCuts []PowerCut `json:"power_cuts,omitempty"`
	Waits     []Waits    `json:"waits,omitempty"`
}

// PowerCut is how long one node alone took from the last share until it was ready.
type PowerCut struct {
	People     int    `json:"people"`
	ReadyAfter Spread `json:"ready_after_seconds"`
}

// Waits is how long single writes took at one node alone, in ms, while it wrote a
// snapshot of a shard and otherwise.
type Waits struct {
	People       int     `json:"people"`
	Writes       int64   `json:"writes"`
	P99          float64 `json:"p99_ms"`
	Longest      float64 `json:"longest_ms"`
	OtherWrites  int64   `json:"other_writes"`
	OtherP99     float64 `json:"other_p99_ms"`
	OtherLongest float64 `json:"other_longest_ms"`
}

func (row *Row) summarise() {
	row.PerSecond, row.PerCPUSecond = *spreadOf(row.rates), *spreadOf(row.perCPU)
	row.RequestsPerSecond, row.AuditBytes = spreadOf(row.requests).Median, spreadOf(row.audit).Median
	row.ServerCores, row.GeneratorCores = spreadOf(row.cores).Median, spreadOf(row.ownCores).Median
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
	at := func(q float64) float64 { return float64(h.ValueAtQuantile(q)) / 1e3 }
	l.P50, l.P90, l.P99, l.P999, l.Max = at(50), at(90), at(99), at(99.9), float64(h.Max())/1e3
}

// part returns a scenario's part, or an empty one.
func (r Report) part(scenario string) *Part {
	if i := slices.IndexFunc(r, func(p Part) bool { return p.Scenario == scenario }); i >= 0 {
		return &r[i]
	}
	return &Part{}
}

// rows returns the rows of the servers that took turns under a title.
func (p *Part) rows(title string, batch int) []Row {
	return slices.DeleteFunc(slices.Clone(p.Rows), func(row Row) bool { return row.Title != title || row.Batch != batch })
}
