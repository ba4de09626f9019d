package bench

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"cloakroom/bench/load"
)

// ofTools is the title of the rows that compare load generators.
const ofTools = "Resolves by each load generator"

// tool runs an outside load generator for one round, which has time for about that many requests. It also returns
// the generator's processor time.
type tool func(ctx context.Context, requests int64) (load.Result, time.Duration, error)

// wrk measures pages with wrk and the peer's own benchmark, in turns with our generator.
func (r *run) wrk(ctx context.Context) error {
	if r.Peer == "" {
		return errors.New("this scenario needs valkey-server")
	}
	people := everybody(budgetPeople(r.People))
	all, err := r.startBoth(ctx, asUsersRun, people.size)
	if err == nil {
		err = r.resolveAll(ctx, people, all...)
	}
	if err != nil {
		return err
	}
	w := r.random(people, page)
	plain := all[0].withReader(ours+", plain answer", func(p *cloakroomProtocol) { p.extra = purposeHeader })
	byPlain, plainErr := r.wrkJob(plain, w, people.size)
	byOrdered, orderedErr := r.wrkJob(all[0], w, people.size)
	byPeer, peerErr := r.peerBenchmarkJob(ctx, people.size)
	if err := errors.Join(plainErr, orderedErr, peerErr); err != nil {
		return err
	}
	_, err = r.compare(ctx, ofTools, slices.Concat([]job{byPlain, byOrdered}, resolveJobs(w, []*target{plain, all[0], all[1]}), []job{byPeer}))
	return err
}

// wrkScript sends the requests of a file in a cycle. It prints their number, the microseconds and the failures.
const wrkScript = `local requests, at = {}, 0
function init(args)
  for one in io.open(args[1]):read("*a"):gmatch("%Z+") do requests[#requests + 1] = one end
end
function request()
  at = at % #requests + 1
  return requests[at]
end
function done(sum)
  local e = sum.errors
  print("\n" .. sum.requests, sum.duration, e.connect + e.read + e.write + e.status + e.timeout)
end`

// wrkJob returns a job in which wrk cycles through prepared requests. Together they have two ids for each person.
func (r *run) wrkJob(t *target, w workload, people int) (job, error) {
	dir, err := r.tempDir()
	if err != nil {
		return job{}, err
	}
	var requests []byte
	for n := range 2 * people / page {
		requests = append(t.reader.resolve(requests, w.who(nil, n)), 0)
	}
	script, file, named := filepath.Join(dir, "pages.lua"), filepath.Join(dir, "requests"), *t
	named.name += ", by `wrk`"
	return job{target: &named, plan: resolvePlan(t, w), tool: func(ctx context.Context, _ int64) (res load.Result, cpu time.Duration, err error) {
		seconds := strconv.Itoa(max(int(r.Round.Seconds()), 1))
		out, cpu, err := runTool(ctx, "wrk", "-t1", "-c", strconv.Itoa(r.Connections), "-d", seconds, "-s", script, "https://"+t.dial.Addr, "--", file)
		if err != nil {
			return res, 0, err
		}
		var micros, failures int64
		if _, err := fmt.Sscan(out[strings.LastIndex(out, "\n")+1:], &res.Requests, &micros, &failures); err != nil || failures > 0 {
			return res, 0, fmt.Errorf("wrk has failed requests, or no figures: %s", out)
		}
		res.Items, res.Elapsed = res.Requests*page, time.Duration(micros)*time.Microsecond
		return res, cpu, nil
	}}, errors.Join(os.WriteFile(script, []byte(wrkScript), 0o600), os.WriteFile(file, requests, 0o600))
}

// peerBenchmarkJob starts a second peer, whose keys are those that valkey-benchmark can draw.
func (r *run) peerBenchmarkJob(ctx context.Context, people int) (job, error) {
	t, err := r.startPeer(ctx, true)
	if err != nil {
		return job{}, err
	}
	program := strings.TrimSuffix(r.Peer, "server") + "benchmark"
	t.name += ", by `" + filepath.Base(program) + "`"
	t.reader = &redisProtocol{population: r.population, numbered: true}
	t.writer = t.reader
	host, port, _ := net.SplitHostPort(t.dial.Addr)
	args := []string{"-h", host, "-p", port, "--tls", "--insecure", "--csv", "-c", strconv.Itoa(r.Connections), "-r", strconv.Itoa(people), "-n"}
	keys := slices.Repeat([]string{numberedPrefix + "__rand_int__"}, page)
	return job{target: t, plan: resolvePlan(t, r.random(everybody(people), page)), tool: func(ctx context.Context, requests int64) (res load.Result, cpu time.Duration, err error) {
		out, cpu, err := runTool(ctx, program, slices.Concat(args, []string{fmt.Sprint(requests), "MGET"}, keys)...)
		if err != nil {
			return res, 0, err
		}
		rows, err := csv.NewReader(strings.NewReader(out)).ReadAll()
		if err != nil || len(rows) != 2 || len(rows[0]) < 2 || rows[0][1] != "rps" {
			return res, 0, fmt.Errorf("%s has printed no rate: %s", program, out)
		}
		rate, err := strconv.ParseFloat(rows[1][1], 64)
		return load.Result{Requests: requests, Items: requests * page, Elapsed: time.Duration(float64(requests) / rate * 1e9)}, cpu, err
	}}, r.fill(ctx, people, t)
}

// runTool returns the output and the processor time of a program.
func runTool(ctx context.Context, program string, args ...string) (string, time.Duration, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", 0, fmt.Errorf("%s: %w: %s", program, err, &stderr)
	}
	return string(bytes.TrimSpace(out)), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}
