package surface

import (
	"regexp"
	"strings"
)

var (
	metricType = regexp.MustCompile(`(?m)^# TYPE (\w+) (\w+)$`)
	sampleLine = regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? \S+$`)
	labelName  = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
)

// Metrics lists the metrics on a page in the text format of Prometheus, each
// with its type and the names of its labels. It leaves out the standard metrics of the
// client library, which vary with Go and the kernel.
func Metrics(page string) []string {
	kinds := map[string]string{}
	for _, found := range metricType.FindAllStringSubmatch(page, -1) {
		kinds[found[1]] = found[2]
	}
	lines := map[string]bool{}
	for _, sample := range sampleLine.FindAllStringSubmatch(page, -1) {
		name := sample[1]
		if strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_") {
			continue
		}
		if kinds[name] == "" { // one of the series that a histogram consists of
			name = name[:max(strings.LastIndexByte(name, '_'), 0)]
		}
		line := kinds[name] + " " + name
		lines[line] = true
		for _, label := range labelName.FindAllStringSubmatch(sample[2], -1) {
			lines[line+", label "+label[1]] = true
		}
	}
	return sorted(lines)
}
