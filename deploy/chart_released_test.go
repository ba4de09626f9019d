package deploy_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/test/golden"
)

// lastingParts are the parts of an object that Kubernetes refuses to change, or by which others find it and its pods.
var lastingParts = []string{"spec selector", "spec podSelector", "spec serviceName", "spec podManagementPolicy", "spec volumeClaimTemplates", "spec clusterIP"}

// lastingLines returns a sorted line for each rendered object, each of its lastingParts, and each port of a Service.
func lastingLines(t *testing.T, flags ...string) (lines []string) {
	for _, text := range slices.Concat(slices.Collect(maps.Values(render(t, flags...)))...) {
		m := decode(t, text)
		name := fmt.Sprint(m["kind"], "/", at(m, "metadata name"))
		if namespace := at(m, "metadata namespace"); namespace != nil {
			name += fmt.Sprint(" in ", namespace)
		}
		lines = append(lines, name+"\n")
		for _, path := range lastingParts {
			if part := at(m, path); part != nil {
				value, err := json.Marshal(part)
				must(t, err)
				lines = append(lines, fmt.Sprintf("%s: %s %s\n", name, path, value))
			}
		}
		ports, _ := at(m, "spec ports").([]any)
		for _, port := range ports {
			lines = append(lines, fmt.Sprintf("%s: port %v %v\n", name, at(port, "name"), at(port, "port")))
		}
	}
	slices.Sort(lines)
	return lines
}

// The chart of release 0.12.0 wrote the golden files, and defaults.yaml is its values.yaml. A later chart may add objects and ports.
func TestTheChartKeepsTheValuesNamesAndSelectorsOfRelease0120(t *testing.T) {
	const folder = "testdata/0.12.0/"
	for file, flags := range map[string][]string{
		"defaults.golden": {"--values=" + folder + "defaults.yaml"},
		"changed.golden":  {"--values=" + folder + "changed.yaml", "--namespace=people", everyPart},
	} {
		got := lastingLines(t, flags...)
		for line := range strings.Lines(string(golden.Read(t, folder+file))) {
			if !slices.Contains(got, line) {
				t.Errorf("%s: the chart no longer renders %s", file, line)
			}
		}
	}
}
