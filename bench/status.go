package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

// status is the output of `cloakroom status --json`.
type status = sysapi.Status[struct {
	Backend, Erasure string
	Locked           struct{ Keys, Pool, Arena int64 }
}]

func (n *node) status(ctx context.Context) (s status, err error) {
	out, err := n.cliAs(ctx, "operator", "status", "--json")
	if err != nil {
		return s, fmt.Errorf("%w: %w", load.ErrBusy, err)
	}
	err = json.Unmarshal(out, &s)
	return s, err
}

// get asks the operator port without the command line, whose start would take processor time from a measurement.
func (n *node) get(ctx context.Context, path string) ([]byte, error) {
	transport, url := &http.Transport{TLSClientConfig: clientTLS, DisableKeepAlives: true}, "https://"+n.operatorPort
	if n.operatorPort == "" {
		url, transport.DialContext = "http://localhost", func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(n.operator(), "unix:"))
		}
	}
	token, err := os.ReadFile(n.cluster.path("init/operator.token"))
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", path, answer.Status)
	}
	return io.ReadAll(answer.Body)
}

// sumMetric adds up a metric over the nodes, and over all its labels.
func sumMetric(ctx context.Context, name string, nodes []*node) (sum float64, _ error) {
	sample := regexp.MustCompile(`\n` + name + `(?:\{.*\})? (\S+)`)
	for _, n := range nodes {
		text, err := n.get(ctx, "/metrics")
		if err != nil {
			return 0, err
		}
		for _, match := range sample.FindAllSubmatch(text, -1) {
			value, err := strconv.ParseFloat(string(match[1]), 64)
			if err != nil {
				return 0, fmt.Errorf("read %s: %w", name, err)
			}
			sum += value
		}
	}
	return sum, nil
}

func countShards(s status, is func(sysapi.ShardStatus) bool) (shards int) {
	for _, shard := range s.Shards {
		if is(shard) {
			shards++
		}
	}
	return shards
}

// placementTimeout bounds how long the placement of replicas may take.
const placementTimeout = 2 * time.Minute

// awaitPlacement waits until the replicas are in place.
func (c *cluster) awaitPlacement(ctx context.Context) error {
	for end := time.Now().Add(placementTimeout); len(c.nodes) > 1; {
		if err := c.checkPlacement(ctx); err == nil || time.Now().After(end) {
			return err
		}
		if err := wait.For(ctx, 250*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// checkPlacement returns nil if every shard has all its replicas, spread evenly. With three nodes or
// more, the leaders must be spread too, and it must be safe to stop the first node.
func (c *cluster) checkPlacement(ctx context.Context) error {
	s, err := c.nodes[0].status(ctx)
	if err != nil {
		return err
	}
	if led := countShards(s, func(s sysapi.ShardStatus) bool { return s.Leading }); len(c.nodes) >= defaultNodes && led > len(s.Shards)/len(c.nodes)+1 {
		return fmt.Errorf("the first node leads %d shards", led)
	}
	copies, held := min(len(c.nodes), defaultNodes), map[string]int{}
	for _, shard := range s.Shards {
		if len(shard.Members) != copies {
			return fmt.Errorf("a shard has the replicas %v", shard.Members)
		}
		for _, m := range shard.Members {
			held[m.Node]++
		}
	}
	for _, n := range c.nodes {
		if held[n.name] < copies*len(s.Shards)/len(c.nodes) {
			return fmt.Errorf("the replicas are spread as %v", held)
		}
	}
	if copies == defaultNodes {
		_, err = c.nodes[0].cliAs(ctx, "operator", "nodes", "safe-to-stop", c.nodes[0].name)
	}
	return err
}
