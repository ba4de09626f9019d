package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"

	"cloakroom/bench/internal/load"
)

const (
	// bulkVariable is set in the environment of a process that only sends a [bulkOrder].
	bulkVariable = "CLOAKROOM_BENCH_BULK"
	// bulkRepeats is how many requests each connection of a bulk job sends, on average.
	bulkRepeats = 10
)

// bulkOrder is a job that repeats one request on many connections. It runs in its own process, because otherwise
// the generator of the pages would wait for Go's scheduler beside it.
type bulkOrder struct {
	Addr        string
	Connections int
	Request     []byte
}

// bulkResolves returns the work of resolving that many ids again and again, with the given token.
func (r *run) bulkResolves(ctx context.Context, n *node, token string, ids int) work {
	who := make([]uint32, min(ids, budgetPeople(r.People)))
	for i := range who {
		who[i] = uint32(i)
	}
	caller := cloakroomProtocol{population: r.population, addr: n.api, token: token, extra: purposeHeader}
	order := bulkOrder{Addr: n.api, Connections: 6 * r.Connections, Request: caller.resolve(nil, who)}
	return work{
		name: fmt.Sprintf("%s resolves of %s ids, %d at once, by another principal",
			thousands(bulkRepeats*order.Connections), thousands(len(who)), order.Connections),
		do:        func() error { return order.runInChild(ctx) },
		timeAlone: true,
	}
}

func (o bulkOrder) runInChild(ctx context.Context) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program)
	cmd.Env = append(os.Environ(), bulkVariable+"=1")
	cmd.Stdin = bytes.NewReader(text)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run the bulk job: %w: %s", err, output)
	}
	return nil
}

// ServeAsChild does not return if [Run] has started this process to send the requests of a job. A program that calls
// Run must call it first.
func ServeAsChild() {
	if os.Getenv(bulkVariable) == "" {
		return
	}
	if err := sendBulk(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// sendBulk carries out the order on standard input.
func sendBulk(ctx context.Context) error {
	var o bulkOrder
	if err := json.NewDecoder(os.Stdin).Decode(&o); err != nil {
		return err
	}
	gen, err := load.Dial(ctx, load.Config{Addr: o.Addr, Connections: o.Connections})
	if err != nil {
		return err
	}
	defer gen.Close()
	plan := &load.Plan{Requests: slices.Repeat([][]byte{o.Request}, bulkRepeats*o.Connections), Frame: load.HTTP}
	_, err = gen.Once(ctx, plan)
	return err
}
