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
}

// pageOrder asks for the names of some pages, one call after the other. A script reads it as a line of JSON.
type pageOrder struct {
	Through string     `json:"through"` // "node", "cache" or "peer"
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
type clientAddresses struct{ url, token, peer string }

// clientShare divides People for the scenario "clients", and once more for the people who fit a default cache.
const clientShare = 10

// clients measures pages through the three clients, beside the peer through its usual ones.
func (r *run) clients(ctx context.Context) error {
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
	python, pythonErr := r.startScript(ctx, at, "python3", "pages.py")
	node, nodeErr := r.startScript(ctx, at, "node", "pages.cjs")
	golang, goErr := r.goReader(ctx, at)
	if err := errors.Join(pythonErr, nodeErr, goErr); err != nil {
		return err
	}
	return errors.Join(r.timePages("Python, beside redis-py with hiredis", python),
		r.timePages("Node.js, beside iovalkey", node), r.timePages("Go, beside valkey-go", golang))
}

// timePages lets the node, the cache and the peer take turns. The first round only warms up.
func (r *run) timePages(language string, read pageReader) error {
	var medians [3][]float64
	var misses uint64
	for round, i := range turns(r.ClientRounds+1, len(medians)) {
		order, g := pageOrder{Through: []string{"node", "cache", "peer"}[i]}, everybody(r.People/clientShare)
		if order.Through == "cache" {
			g = group{g.size / clientShare, clientShare}
		}
		var want []string
		order.Pages, want = r.drawPages(g, round)
		times, err := read(order)
		for err == nil && times.Misses > misses { // a cache fills only some seconds after its start
			misses = times.Misses
			times, err = read(order)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", language, err)
		}
		if !slices.Equal(times.Names, want) {
			return fmt.Errorf("%s, %s: a person has another name or none", language, order.Through)
		}
		if round > 0 {
			medians[i] = append(medians[i], spreadOf(times.Micros).Median)
		}
	}
	r.part.Clients = append(r.part.Clients, ClientPages{language, *spreadOf(medians[0]), *spreadOf(medians[1]), *spreadOf(medians[2])})
	return nil
}

// drawPages returns the ids and the names of the pages of one round. No page has a person twice.
func (r *run) drawPages(g group, round int) (pages [][]string, names []string) {
	for n := range r.ClientPages {
		var ids, lines []string
		for _, one := range r.random(g, 2*page).who(nil, round*r.ClientPages+n) {
			if id := r.population.ID(uint64(one)).String(); len(ids) < page && !slices.Contains(ids, id) {
				ids, lines = append(ids, id), append(lines, string(r.population.AppendName(nil, uint64(one))))
			}
		}
		pages, names = append(pages, ids), append(names, strings.Join(lines, "\n"))
	}
	return pages, names
}

// startScript starts a script of bench/clients. It ends with the scenario.
func (r *run) startScript(ctx context.Context, addresses clientAddresses, program, script string) (pageReader, error) {
	cmd := exec.CommandContext(ctx, program, filepath.Join(r.Source, "bench/clients", script))
	cmd.Env = append(os.Environ(), "NODE_URL="+addresses.url, "NODE_TOKEN="+addresses.token, "PEER_ADDRESS="+addresses.peer,
		"PYTHONPATH="+filepath.Join(r.Source, "client/python/src")+":"+os.Getenv("PYTHONPATH"), "PYTHONDONTWRITEBYTECODE=1")
	cmd.Stderr = r.Log
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	r.cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	orders, answers := json.NewEncoder(in), json.NewDecoder(out)
	return func(order pageOrder) (times pageTimes, err error) {
		if orders.Encode(order) != nil || answers.Decode(&times) != nil {
			err = fmt.Errorf("%s has ended: bench/README.md says what it needs", script)
		}
		return times, err
	}, nil
}

func (r *run) goReader(ctx context.Context, addresses clientAddresses) (pageReader, error) {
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
		c, names := plain, make([]string, len(ids))
		if through == "cache" {
			c = cached
		}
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
