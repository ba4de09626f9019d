package bench

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// requestSeconds is the server's own histogram of the time requests took.
const requestSeconds = "cloakroom_request_seconds"

// buckets is a Prometheus histogram: upper bound in seconds → cumulative
// count, over all label sets.
type buckets map[float64]float64

// metrics returns the node's page of metrics. Its operator socket asks for no token.
func (n *fleetNode) metrics(ctx context.Context) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/metrics", nil)
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", n.socket())
	}}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read metrics of %s: %s", n.name, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

// gauges returns the node's metrics by name and labels.
func (n *fleetNode) gauges(ctx context.Context) (map[string]float64, error) {
	text, err := n.metrics(ctx)
	return parseGauges(bytes.NewReader(text)), err
}

// memory returns the bytes that records and their index take at the node.
func (n *fleetNode) memory(ctx context.Context) (int64, error) {
	all, err := n.gauges(ctx)
	return int64(all["cloakroom_arena_used_bytes"]), err
}

// serverLatency reads the server's own histogram; nil when it has none.
func (c *contender) serverLatency(ctx context.Context) buckets {
	if c.node == nil {
		return nil
	}
	text, _ := c.node.metrics(ctx) // the table then shows no figure
	return parseBuckets(bytes.NewReader(text), requestSeconds)
}

// parseBuckets reads one histogram from the text format of Prometheus.
func parseBuckets(in io.Reader, name string) buckets {
	found := buckets{}
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		rest, is := strings.CutPrefix(lines.Text(), name+"_bucket{")
		if !is {
			continue
		}
		labels, value, _ := strings.Cut(rest, "} ")
		_, bound, is := strings.Cut(labels, `le="`)
		if !is {
			continue
		}
		bound, _, _ = strings.Cut(bound, `"`)
		le, err1 := strconv.ParseFloat(bound, 64)
		count, err2 := strconv.ParseFloat(strings.TrimSpace(value), 64)
		if err1 == nil && err2 == nil {
			found[le] += count
		}
	}
	return found
}

// quantileSince returns the quantile of what came after before, in µs, linear
// within its bucket as histogram_quantile does it; 0 when nothing is known.
func (b buckets) quantileSince(before buckets, q float64) float64 {
	bounds := slices.Sorted(maps.Keys(b))
	if len(bounds) == 0 {
		return 0
	}
	last := bounds[len(bounds)-1]
	rank := q * (b[last] - before[last])
	if rank <= 0 {
		return 0
	}
	low, below := 0.0, 0.0
	for _, le := range bounds {
		count := b[le] - before[le]
		if count >= rank {
			if math.IsInf(le, 1) {
				return low * 1e6
			}
			return (low + (le-low)*(rank-below)/(count-below)) * 1e6
		}
		low, below = le, count
	}
	return low * 1e6
}

// parseGauges reads every value of the text format of Prometheus, by its name with its
// labels.
func parseGauges(in io.Reader) map[string]float64 {
	found := map[string]float64{}
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		at := strings.LastIndexByte(lines.Text(), ' ')
		if at < 0 || lines.Text()[0] == '#' {
			continue
		}
		if value, err := strconv.ParseFloat(lines.Text()[at+1:], 64); err == nil {
			found[lines.Text()[:at]] = value
		}
	}
	return found
}
