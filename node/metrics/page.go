package metrics

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Page serves the metrics in the format of Prometheus. It is safe for concurrent use.
type Page struct {
	http.Handler
	// Public serves only the metrics that need no bearer token.
	Public http.Handler

	seconds *prometheus.HistogramVec
	total   *prometheus.CounterVec
	fsync   prometheus.Histogram
	byRoute sync.Map // route → *okSeries
}

// okSeries caches the series for a route's answers with status 200. Looking them up by label takes two
// locks that all requests share.
type okSeries struct {
	seconds prometheus.Observer
	total   prometheus.Counter
}

// New returns a page that takes one sample for each scrape. publicSample need only fill Sample.Public.
func New(sample, publicSample func() *Sample) *Page {
	p := &Page{
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: requestSeconds.name, Help: requestSeconds.help, Buckets: requestBuckets}, requestSeconds.labels),
		total:   prometheus.NewCounterVec(prometheus.CounterOpts{Name: requestsTotal.name, Help: requestsTotal.help}, requestsTotal.labels),
		fsync:   prometheus.NewHistogram(prometheus.HistogramOpts{Name: fsyncSeconds.name, Help: fsyncSeconds.help, Buckets: fsyncBuckets}),
	}
	p.Public = handlerOf(newSampler(publicSample, public))
	p.Handler = handlerOf(newSampler(sample, catalogue...), p.seconds, p.total, p.fsync,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return p
}

// handlerOf uses a registry of its own, because the default one would mix the nodes of one process.
func handlerOf(all ...prometheus.Collector) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(all...)
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// Observe counts one answered request.
func (p *Page) Observe(route string, status int, took time.Duration) {
	if status != http.StatusOK {
		p.seconds.WithLabelValues(route).Observe(took.Seconds())
		p.total.WithLabelValues(route, strconv.Itoa(status)).Inc()
		return
	}
	found, known := p.byRoute.Load(route)
	if !known {
		found = &okSeries{p.seconds.WithLabelValues(route), p.total.WithLabelValues(route, "200")}
		p.byRoute.Store(route, found)
	}
	series := found.(*okSeries)
	series.seconds.Observe(took.Seconds())
	series.total.Inc()
}

// ObserveFsync counts one check of the disk.
func (p *Page) ObserveFsync(took time.Duration) { p.fsync.Observe(took.Seconds()) }

// fsyncBuckets are in seconds.
var fsyncBuckets = []float64{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5}

// requestBuckets are in seconds. They are densest between 25 µs and 1 ms, where most answers lie.
var requestBuckets = []float64{25e-6, 50e-6, 75e-6, 100e-6, 150e-6, 200e-6, 300e-6, 400e-6, 500e-6, 750e-6,
	1e-3, 1.5e-3, 2.5e-3, 5e-3, 10e-3, 25e-3, 50e-3, 100e-3, 250e-3, 1, 2.5, 10}

// sampler turns a sample into the metrics of the catalogue.
type sampler struct {
	sample  func() *Sample
	metrics []metric
	descs   []*prometheus.Desc // one for each metric, in the same order
}

func newSampler(sample func() *Sample, topics ...topic) *sampler {
	c := &sampler{sample: sample}
	for _, part := range topics {
		for _, m := range part.metrics {
			c.metrics, c.descs = append(c.metrics, m), append(c.descs, prometheus.NewDesc(m.name, m.help, m.labels, nil))
		}
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *sampler) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range c.descs {
		out <- desc
	}
}

// Collect implements prometheus.Collector.
func (c *sampler) Collect(out chan<- prometheus.Metric) {
	s := c.sample()
	for i, m := range c.metrics {
		m.read(s, func(value float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(c.descs[i], m.kind, value, labels...)
		})
	}
}
