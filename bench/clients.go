package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/valkey-io/valkey-go"

	"cloakroom/client"
)

// ClientPages holds the time of a page through the clients of one language, in µs.
type ClientPages struct {
	Language string `json:"language"`
	Node     Spread `json:"node"`
	Cache    Spread `json:"cache"`
	Peer     Spread `json:"peer"`
	// Column is the time of a plain column in PostgreSQL. It is zero for Go, and without PostgreSQL.
	Column Spread `json:"column,omitzero"`
}

// pageOrder asks for the names of some pages, one call after the other. A script reads it as a line of JSON.
type pageOrder struct {
	Through string     `json:"through"` // "node", "cache", "peer" or "column"
	Pages   [][]string `json:"pages"`
}

// pageTimes is the answer to a [pageOrder].
type pageTimes struct {
	Micros []float64
	Names  []string // of each page, a line each
	Misses uint64   // of the cache, since the start
}

type pageReader func(pageOrder) (pageTimes, error)

// clientAddresses tell a client where to read.
type clientAddresses struct{ url, token, peer, postgres string }

// clientShare divides People for the scenario "clients", and once more for the people who fit a default cache.
const clientShare = 10

// clients measures pages and then writes. The writes get new servers, because the caches of the pages would keep asking for events.
func (r *run) clients(ctx context.Context) error {
	if err := r.clientPages(ctx); err != nil {
		return err
	}
	r.stopServers()
	return r.clientWrites(ctx)
}

// clientPages measures pages through the three clients, beside the peer and PostgreSQL through their usual ones.
func (r *run) clientPages(ctx context.Context) error {
	if r.Peer == "" {
		return errors.New("this scenario needs valkey-server")
	}
	all, err := r.startWithPeer(ctx, r.People/clientShare)
	if err == nil {
		err = r.resolveAll(ctx, everybody(r.People/clientShare), all...)
	}
	if err != nil {
		return err
	}
	at := clientAddresses{url: "http://" + all[0].dial.Addr, peer: all[1].dial.Addr}
	at.token, err = all[0].node.cluster.createReader(ctx, "client", "--budget", maxBudget, "--action", "events")
	if err != nil {
		return err
	}
	inGo := []string{"node", "cache", "peer"}
	inScripts := inGo
	if r.Postgres != "" {
		inScripts = append(slices.Clone(inGo), "column")
		if _, at.postgres, err = r.startPlainColumn(ctx, r.People/clientShare); err != nil {
			return err
		}
	}
	python, pythonErr := startScript[pageOrder, pageTimes](ctx, r, at, "python3", "pages.py")
	node, nodeErr := startScript[pageOrder, pageTimes](ctx, r, at, "node", "pages.cjs")
	undici, undiciErr := startScript[pageOrder, pageTimes](ctx, r, at, "node", "pages.cjs", "undici")
	names, namesErr := r.goReader(ctx, at, false)
	maps, mapsErr := r.goReader(ctx, at, true)
	if err := errors.Join(pythonErr, nodeErr, undiciErr, namesErr, mapsErr); err != nil {
		return err
	}
	return errors.Join(
		r.timePages("Python, beside psycopg and redis-py with hiredis", python, inScripts),
		r.timePages("Node.js, beside pg and iovalkey", node, inScripts),
		r.timePages("Node.js with the option `undici`", undici, inScripts),
		r.timePages("Go, `Names`, beside valkey-go", names, inGo),
		r.timePages("Go, `ResolveText` and `Name`", maps, inGo),
	)
}

// timePages measures one client.
func (r *run) timePages(language string, read pageReader, sources []string) error {
	timer := pageTimer{run: r, read: read}
	spreads, err := r.clientRounds(sources, timer.turn)
	if err != nil {
		return fmt.Errorf("%s, %w", language, err)
	}
	row := ClientPages{Language: language, Node: spreads["node"], Cache: spreads["cache"], Peer: spreads["peer"], Column: spreads["column"]}
	r.part.Clients = append(r.part.Clients, row)
	return nil
}

// clientRounds measures Repeats rounds, after one that only warms up. Within a round the sources take ClientRounds turns
// each, so that they meet the same machine. A round's figure is the median of its turns.
func (r *run) clientRounds(sources []string, turn func(through string) (mean float64, _ error)) (map[string]Spread, error) {
	rounds := map[string][]float64{}
	for range 1 + r.Repeats {
		means := map[string][]float64{}
		for _, i := range turns(r.ClientRounds, len(sources)) {
			through := sources[i]
			mean, err := turn(through)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", through, err)
			}
			means[through] = append(means[through], mean)
		}
		for through, turns := range means {
			rounds[through] = append(rounds[through], spreadOf(turns).Median)
		}
	}
	spreads := map[string]Spread{}
	for through, medians := range rounds {
		spreads[through] = *spreadOf(medians[1:])
	}
	return spreads, nil
}

// pageTimer times the turns of one client.
type pageTimer struct {
	run    *run
	read   pageReader
	drawn  int // turns so far
	misses uint64
}

// turn returns the mean time of new pages in µs. Unlike their median, it includes garbage collection.
// A turn with a cache miss does not count, because a cache fills only some seconds after its start.
func (t *pageTimer) turn(through string) (mean float64, err error) {
	g := everybody(t.run.People / clientShare)
	if through == "cache" {
		g = group{g.size / clientShare, clientShare}
	}
	for {
		t.drawn++
		pages, want := t.run.drawPages(g, t.drawn)
		times, err := t.read(pageOrder{through, pages})
		if err != nil {
			return 0, err
		}
		if !slices.Equal(times.Names, want) {
			return 0, errWrongName
		}
		if times.Misses == t.misses {
			for _, micros := range times.Micros {
				mean += micros / float64(len(pages))
			}
			return mean, nil
		}
		t.misses = times.Misses
	}
}

// drawPages returns the ids and the names of the pages of one turn. No page has a person twice.
func (r *run) drawPages(g group, turn int) (pages [][]string, names []string) {
	for n := range r.ClientPages {
		var ids, lines []string
		for _, one := range r.random(g, 2*page).who(nil, turn*r.ClientPages+n) {
			if id := r.population.ID(uint64(one)).String(); len(ids) < page && !slices.Contains(ids, id) {
				ids, lines = append(ids, id), append(lines, string(r.population.AppendName(nil, uint64(one))))
			}
		}
		pages, names = append(pages, ids), append(names, strings.Join(lines, "\n"))
	}
	return pages, names
}

// startScript starts a script of bench/clients. It ends with the scenario's servers.
func startScript[Order, Times any](ctx context.Context, r *run, addresses clientAddresses, program, script string, args ...string) (func(Order) (Times, error), error) {
	cmd := exec.CommandContext(ctx, program, append([]string{filepath.Join(r.Source, "bench/clients", script)}, args...)...)
	cmd.Env = append(os.Environ(), "NODE_URL="+addresses.url, "NODE_TOKEN="+addresses.token, "PEER_ADDRESS="+addresses.peer,
		"POSTGRES_URL="+addresses.postgres,
		"PYTHONPATH="+filepath.Join(r.Source, "client/python/src")+":"+os.Getenv("PYTHONPATH"), "PYTHONDONTWRITEBYTECODE=1")
	cmd.Stderr = r.Log
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	r.cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	orders, answers := json.NewEncoder(in), json.NewDecoder(out)
	return func(order Order) (times Times, err error) {
		if orders.Encode(order) != nil || answers.Decode(&times) != nil {
			err = fmt.Errorf("%s has ended: bench/README.md says what it needs", script)
		}
		return times, err
	}, nil
}

// goReader reads with Names, or with ResolveText if withMaps is set.
func (r *run) goReader(ctx context.Context, addresses clientAddresses, withMaps bool) (pageReader, error) {
	token, tokenErr := client.NewToken([]byte(addresses.token))
	cfg := client.Config{Addr: addresses.url, Token: token, Purpose: "display"}
	plain, plainErr := client.New(cfg)
	cfg.Cache = &client.CacheConfig{Required: true}
	cached, cachedErr := client.New(cfg)
	peer, peerErr := valkey.NewClient(valkey.ClientOption{InitAddress: []string{addresses.peer}})
	if err := errors.Join(tokenErr, plainErr, cachedErr, peerErr); err != nil {
		return nil, err
	}
	r.cleanup(func() { plain.Close(); cached.Close(); peer.Close() })
	read := func(through string, ids []string) ([]string, error) {
		if through == "peer" {
			return peer.Do(ctx, peer.B().Mget().Key(ids...).Build()).AsStrSlice()
		}
		c := plain
		if through == "cache" {
			c = cached
		}
		if !withMaps {
			return c.Names(ctx, ids, "display_name", "Customer", client.Query{})
		}
		names := make([]string, len(ids))
		found, err := c.ResolveText(ctx, ids, client.Query{Fields: []string{"display_name"}})
		for i, id := range ids {
			names[i] = found.Name(id, "display_name", "Customer")
		}
		return names, err
	}
	return func(order pageOrder) (times pageTimes, err error) {
		for _, ids := range order.Pages {
			begun := time.Now()
			names, err := read(order.Through, ids)
			times.Micros = append(times.Micros, time.Since(begun).Seconds()*1e6)
			if err != nil {
				return times, err
			}
			times.Names = append(times.Names, strings.Join(names, "\n"))
		}
		times.Misses = cached.CacheStats().Misses
		return times, nil
	}, nil
}
