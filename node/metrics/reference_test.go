package metrics

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"cloakroom/internal/test/golden"
)

const introduction = "# Metrics\n\n" +
	"`GET /metrics` answers in the text format of Prometheus, on the API port and on the operator port. The caller needs\n" +
	"a grant with the action `metrics`. On an operator port that is a unix socket, it needs no token. Each node reports\n" +
	"its own view, so scrape all of them. No label holds a value, a pseudonym or a token.\n\n" +
	"A node that cannot check the token still answers 200, with only the [state of the node](#state-of-the-node).\n" +
	"The full page also has the standard `process_*` and `go_*` metrics. [Monitoring](../operate/monitoring.md) covers Prometheus,\n" +
	"alerts, the dashboard and health checks.\n\n" +
	"`go test ./node/metrics -update` generates this reference from `node/metrics/catalogue.go`.\n"

func reference() string {
	kinds := map[prometheus.ValueType]string{gauge: "gauge", counter: "counter", requestSeconds.kind: "histogram"}
	var page strings.Builder
	page.WriteString(introduction)
	for _, part := range append([]topic{{"Requests", []metric{requestSeconds, requestsTotal}}, {"Speed of the disk", []metric{fsyncSeconds}}}, catalogue...) {
		fmt.Fprintf(&page, "\n## %s\n\n| name | type | labels | meaning |\n|---|---|---|---|\n", part.title)
		for _, m := range part.metrics {
			fmt.Fprintf(&page, "| `%s` | %s | %s | %s |\n", m.name, kinds[m.kind], strings.Join(m.labels, ", "), m.help)
		}
	}
	return page.String()
}

func TestTheReferenceMatchesTheCatalogue(t *testing.T) {
	const path = "../../docs/reference/metrics.md"
	golden.Check(t, path, []byte(reference()))
}
