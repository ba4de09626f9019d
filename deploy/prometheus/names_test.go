// These tests check the alert rules and the Grafana dashboard against the metrics of a node.
package prometheus_test

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"cloakroom/node/metrics"
)

const (
	rulesFile     = "cloakroom-alerts.yml"
	ruleTestsFile = "cloakroom-alerts.test.yml"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

type rule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

func rules(t *testing.T) (all []rule) {
	var file struct{ Groups []struct{ Rules []rule } }
	must(t, yaml.Unmarshal([]byte(read(t, rulesFile)), &file))
	for _, group := range file.Groups {
		all = append(all, group.Rules...)
	}
	if len(all) == 0 {
		t.Fatal("found no rule")
	}
	return all
}

// query is an expression of a rule or panel, with the text that shows its labels.
type query struct{ of, expr, text string }

// dashboardQueries fills in the variables as Grafana would.
func dashboardQueries(t *testing.T) (all []query) {
	var dashboard struct {
		Templating struct {
			List []struct{ Name, Type, Query string }
		}
		Panels []struct {
			Title   string
			Targets []struct{ Expr, LegendFormat string }
		}
	}
	fill := strings.NewReplacer("$cluster", "production", "$node", ".*", "$__rate_interval", "5m")
	must(t, json.Unmarshal([]byte(fill.Replace(read(t, "../grafana/cloakroom.json"))), &dashboard))
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			all = append(all, query{panel.Title, target.Expr, target.LegendFormat})
		}
	}
	if len(all) == 0 {
		t.Fatal("found no panel")
	}
	labelValues := regexp.MustCompile(`label_values\((.*), (\w+)\)`)
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" {
			all = append(all, query{of: v.Name, expr: labelValues.ReplaceAllString(v.Query, "count by ($2) ($1)")})
		}
	}
	return all
}

var (
	referenceRow = regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (\\w+) \\|([^|]*)\\|")
	gatewayRow   = regexp.MustCompile("(?m)^\\| `(\\w+_total)` \\|.*by `(\\w+)`")
	standardName = regexp.MustCompile(`(?m)^(?:go|process)_\w+`)
	word         = regexp.MustCompile(`\w+`)
	grouping     = regexp.MustCompile(`\b(?:by|without|on|ignoring) *\(([^)]*)\)`)
	selector     = regexp.MustCompile(`\b([a-zA-Z_]\w*)\s*(\(|\{[^}]*\})?`)
	matcher      = regexp.MustCompile(`(\w+)(=|!=|=~|!~)"[^"]*"`)
	placeholder  = regexp.MustCompile(`\{\{ *(?:\$labels\.)?(\w+)`)
	targetLabels = []string{"job", "cluster", "instance"}
)

// offer holds the metrics and labels that a node exposes to Prometheus.
type offer struct {
	labels map[string][]string // by metric
	page   string              // of a node to which nothing has happened
}

// offered reads the reference, which is generated from the catalogue, and the gateway's page.
func offered(t *testing.T) offer {
	empty, page := func() *metrics.Sample { return new(metrics.Sample) }, httptest.NewRecorder()
	metrics.New(empty, empty).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	o := offer{map[string][]string{"up": nil, "ALERTS": {"alertname", "alertstate", "severity"}}, page.Body.String()}
	for _, name := range standardName.FindAllString(o.page, -1) {
		o.labels[name] = nil
	}
	for _, row := range referenceRow.FindAllStringSubmatch(read(t, "../../docs/reference/metrics.md"), -1) {
		if name, labels := row[1], word.FindAllString(row[3], -1); row[2] == "histogram" {
			o.labels[name+"_sum"], o.labels[name+"_count"], o.labels[name+"_bucket"] = labels, labels, append(labels, "le")
		} else {
			o.labels[name] = labels
		}
	}
	for _, row := range gatewayRow.FindAllStringSubmatch(read(t, "../../docs/operate/gateway.md"), -1) {
		o.labels["cloakroom_gateway_"+row[1]] = row[2:]
	}
	return o
}

// lacks returns the metrics, labels and fixed label values of a query that do not exist.
func (o offer) lacks(q query) (missing []string) {
	all := slices.Clone(targetLabels)
	for _, found := range selector.FindAllStringSubmatch(grouping.ReplaceAllString(q.expr, ""), -1) {
		name := found[1]
		if found[2] == "(" || slices.Contains([]string{"and", "or", "unless", "bool", "offset"}, name) {
			continue
		}
		labels, known := o.labels[name]
		if !known {
			missing = append(missing, name)
		}
		all = append(all, labels...)
		series := strings.Join(regexp.MustCompile(`(?m)^`+name+`\{.*`).FindAllString(o.page, -1), "")
		for _, m := range matcher.FindAllStringSubmatch(found[2], -1) {
			noSuchValue := m[2] == "=" && series != "" && !strings.Contains(series, m[0])
			if !slices.Contains(targetLabels, m[1]) && (!slices.Contains(labels, m[1]) || noSuchValue) {
				missing = append(missing, m[0])
			}
		}
	}
	for _, found := range append(grouping.FindAllStringSubmatch(q.expr, -1), placeholder.FindAllStringSubmatch(q.text, -1)...) {
		for _, label := range word.FindAllString(found[1], -1) {
			if !slices.Contains(all, label) {
				missing = append(missing, label)
			}
		}
	}
	return missing
}

func TestRulesAndPanelsNameOnlyWhatExists(t *testing.T) {
	o, queries := offered(t), dashboardQueries(t)
	for _, r := range rules(t) {
		queries = append(queries, query{r.Alert, r.Expr, r.Annotations["summary"]})
	}
	for _, q := range queries {
		if missing := o.lacks(q); len(missing) > 0 {
			t.Errorf("%s names %q, which no node has", q.of, missing)
		}
	}
}

func TestTheQueryCheckReportsUnknownMetricsAndLabels(t *testing.T) {
	got := offered(t).lacks(query{text: "{{route}}",
		expr: `sum by (shard) (rate(cloakrom_ready[5m]) or go_goroutines{node="n1"} or cloakroom_stage{stage="locked"})`})
	if want := []string{"cloakrom_ready", `node="n1"`, `stage="locked"`, "shard", "route"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEveryAlertHasASeverityASummaryARunbookAndATest(t *testing.T) {
	tests, page := read(t, ruleTestsFile), read(t, "../../docs/operate/alerts.md")
	for _, r := range rules(t) {
		if !strings.Contains(page, "\n## "+r.Alert+"\n") {
			t.Errorf("alerts.md does not say what to do about %s", r.Alert)
		}
		if !slices.Contains([]string{"warning", "critical"}, r.Labels["severity"]) || r.Annotations["summary"] == "" {
			t.Errorf("%s lacks a severity or a summary", r.Alert)
		}
		if got, want := r.Annotations["runbook"], "docs/operate/alerts.md#"+strings.ToLower(r.Alert); got != want {
			t.Errorf("got the runbook %q, want %q", got, want)
		}
		if !strings.Contains(tests, `alertname="`+r.Alert+`"`) {
			t.Errorf("no test makes %s fire", r.Alert)
		}
		for _, found := range grouping.FindAllStringSubmatch(r.Expr, -1) {
			if !strings.HasPrefix(found[1], "job, cluster") {
				t.Errorf("%s mixes clusters in %q", r.Alert, found[0])
			}
		}
	}
}
