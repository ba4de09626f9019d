package bench

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
)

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
