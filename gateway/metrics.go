package gateway

import (
	"context"
	"errors"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

type metrics struct {
	registry *prometheus.Registry

	requests                                                 *prometheus.HistogramVec
	signIns, clusterErrors, refusedClaims, overBudget, mails *prometheus.CounterVec
}

func newMetrics() *metrics {
	m := &metrics{registry: prometheus.NewRegistry()}
	counter := func(name, help, label string, values ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "cloakroom_gateway_" + name, Help: help}, []string{label})
		for _, value := range values {
			c.WithLabelValues(value) // so that rate() sees the first event
		}
		m.registry.MustRegister(c)
		return c
	}
	m.signIns = counter("sign_ins_total", "Sign-ins that have ended, by outcome.", "outcome", "ok", "refused", "provider-error", "cluster-error")
	m.clusterErrors = counter("cluster_errors_total", "Calls to the cluster that failed.", "call", "probe", "sign-in", "code", "session", "resolve", "search", "edit", "sign-out", "erase", "mail")
	m.mails = counter("mails_total", "Recipients and mails that the relay has answered for, by outcome.", "outcome", "sent", "deferred", "refused")
	m.refusedClaims = counter("claims_refused_total", "Claims that were not stored, by field.", "field")
	m.overBudget = counter("over_budget_total", "Reads that a budget cut short, by rule.", "rule")
	m.requests = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "cloakroom_gateway_request_duration_seconds", Help: "Time to answer a request, by route and status.",
		Buckets: []float64{.002, .01, .05, .25, 1, 5},
	}, []string{"route", "code"})
	m.registry.MustRegister(m.requests, collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewGoCollector())
	return m
}

func (m *metrics) measure(route string, next http.Handler) http.Handler {
	return promhttp.InstrumentHandlerDuration(m.requests.MustCurryWith(prometheus.Labels{"route": route}), next)
}

func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{})
}

// clusterFailed logs and counts a failed call. The client's errors hold no value and no pseudonym.
func (s *Server) clusterFailed(call string, err error) {
	if !errors.Is(err, context.Canceled) { // the visitor has gone
		s.metrics.clusterErrors.WithLabelValues(call).Inc()
		s.log.Error("a call to the cluster failed", "call", call, "error", err)
	}
}
