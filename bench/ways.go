package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"github.com/valkey-io/valkey-go"

	"cloakroom"
	"cloakroom/bench/internal/server"
	"cloakroom/client"
)

// Way holds the figures of one way to store names.
type Way struct {
	Name      string `json:"name"`
	Page      Spread `json:"page_ms"`
	Rate      Spread `json:"pages_per_second"`
	Write     Spread `json:"write_ms"`
	WriteRate Spread `json:"writes_per_second"`
	SignUp    Spread `json:"sign_up_ms,omitzero"` // only of the node and of the plain column
}

// way reads and writes names as an application in Go would.
type way struct {
	name  string
	read  func(*roster) ([]string, error)                // safe for concurrent use
	write func(name string) (cloakroom.Pseudonym, error) // stores a new person
	node  *server.Server                                 // nil unless the way is Cloakroom

	begun   atomic.Uint64 // writes
	mu      sync.Mutex
	written roster
}

// roster is a list of people. It has their ids in the form that each driver takes, so that no conversion is timed.
type roster struct {
	ids          []pgtype.UUID
	texts, names []string
}

func (p *roster) add(id cloakroom.Pseudonym, name string) {
	p.ids, p.texts, p.names = append(p.ids, pgtype.UUID{Bytes: id, Valid: true}), append(p.texts, id.String()), append(p.names, name)
}

// rosters divides the people into pages at random.
func (r *run) rosters(people int) (pages []*roster) {
	for who := range slices.Chunk(r.shuffled(everybody(people)), page) {
		p := new(roster)
		for _, one := range who {
			p.add(r.population.ID(uint64(one)), string(r.population.AppendName(nil, uint64(one))))
		}
		pages = append(pages, p)
	}
	return pages
}

var errWrongName = errors.New("a person has another name or none")

func (w *way) check(p *roster) error {
	names, err := w.read(p)
	if err == nil && !slices.Equal(names, p.names) {
		return errWrongName
	}
	return err
}

func (r *run) writeNext(w *way) error {
	name := string(r.population.AppendName(nil, w.begun.Add(1)))
	id, err := w.write(name)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written.add(id, name)
	return err
}

// checkWrites reads back all that writeNext has written.
func (w *way) checkWrites() (err error) {
	for p, from := w.written, 0; from < len(p.ids) && err == nil; from += page {
		to := min(from+page, len(p.ids))
		err = w.check(&roster{p.ids[from:to], p.texts[from:to], p.names[from:to]})
	}
	return err
}

// columns compares a node with columns in PostgreSQL, and with the peer.
func (r *run) columns(ctx context.Context) error {
	people := r.People / clientShare
	all, err := r.startWithPeer(ctx, people)
	if err == nil {
		err = r.resolveAll(ctx, everybody(people), all...)
	}
	if err != nil {
		return err
	}
	first, err := nodeWay(ctx, ours, all[0].node)
	if err != nil {
		return err
	}
	second, err := r.memoryOnlyWay(ctx, people)
	if err != nil {
		return err
	}
	ways, err := r.postgresWays(ctx, people)
	if err != nil {
		return err
	}
	if r.Peer != "" {
		peer, err := valkey.NewClient(valkey.ClientOption{InitAddress: []string{all[1].dial.Addr}})
		if err != nil {
			return err
		}
		r.cleanup(peer.Close)
		ways = append(ways, peerWay(ctx, r.part.Setting.Peer, peer))
	}
	if err := r.compareWays(slices.Insert(ways, 0, first, second), r.rosters(people)); err != nil {
		return err
	}
	r.stopServers()
	if err := r.threeOnCloudDisks(ctx, people); err != nil {
		return err
	}
	r.stopServers()
	return r.signUps(ctx, people)
}

// cloudSync is how long a sync takes on the usual disks of a cloud.
const cloudSync = 2 * time.Millisecond

// threeOnCloudDisks adds the row of three nodes whose syncs are delayed. It runs alone, because a cluster cannot be paused.
func (r *run) threeOnCloudDisks(ctx context.Context, people int) error {
	name := fmt.Sprintf("%s, three nodes with disks of %d ms", ours, cloudSync.Milliseconds())
	t, err := r.startFilled(ctx, name, options{nodes: defaultNodes, slowDisks: true}, people)
	if err != nil {
		return err
	}
	w, err := nodeWay(ctx, name, t.node)
	if err != nil {
		return err
	}
	if err := r.awaitIdle(ctx); err != nil {
		return err
	}
	for _, n := range t.node.cluster.nodes {
		n.disk.SetDelay(cloudSync)
	}
	others := r.part.Ways
	r.part.Ways = nil
	if err := r.compareWays([]*way{w}, r.rosters(people)); err != nil {
		return err
	}
	r.part.Ways = slices.Insert(others, 2, r.part.Ways...)
	return nil
}

func peerWay(ctx context.Context, name string, peer valkey.Client) *way {
	return &way{
		name: name + ", not encrypted and only in memory",
		read: func(p *roster) ([]string, error) {
			return peer.Do(ctx, peer.B().Mget().Key(p.texts...).Build()).AsStrSlice()
		},
		write: func(name string) (id cloakroom.Pseudonym, _ error) {
			rand.Read(id[:])
			return id, peer.Do(ctx, peer.B().Set().Key(id.String()).Value(name).Build()).Error()
		},
	}
}

// memoryOnlyWay starts a node with recovery.mode none, and stores the people.
func (r *run) memoryOnlyWay(ctx context.Context, people int) (*way, error) {
	const name = ours + ", only in memory"
	c, err := r.startCluster(ctx, options{memoryOnly: true})
	if err != nil {
		return nil, err
	}
	if err := r.fill(ctx, people, c.nodes[0].target(name)); err != nil {
		return nil, err
	}
	return nodeWay(ctx, name, c.nodes[0])
}

func nodeWay(ctx context.Context, name string, n *node) (*way, error) {
	c, err := n.client(ctx, "application", "--action", "resolve,deposit", "--purpose", "display", "--field", "display_name", "--budget", maxBudget)
	return &way{
		name: name,
		node: n.server,
		read: func(p *roster) ([]string, error) {
			return c.Names(ctx, p.texts, "display_name", "Customer", client.Query{})
		},
		write: func(name string) (cloakroom.Pseudonym, error) {
			d, err := c.Deposit(ctx, client.Subject{Fields: client.Fields{"display_name": client.Text(name)}})
			return d.ID, err
		},
	}, err
}

// compareWays measures the ways in turns.
func (r *run) compareWays(ways []*way, pages []*roster) error {
	var drawn atomic.Int64
	read := func(w *way) func() error {
		return func() error { return w.check(pages[int(drawn.Add(1))%len(pages)]) }
	}
	var failure error
	measure := func(rounds int, turn func(*way) (float64, error)) [][]float64 {
		figures := make([][]float64, len(ways))
		for _, i := range turns(rounds, len(ways)) {
			if failure != nil {
				break
			}
			f, err := turn(ways[i])
			if err != nil {
				failure = fmt.Errorf("%s: %w", ways[i].name, err)
			}
			figures[i] = append(figures[i], f)
		}
		return figures
	}
	measure(1, func(w *way) (_ float64, err error) { // each shows everybody once
		for i := 0; i < len(pages) && err == nil; i++ {
			err = w.check(pages[i])
		}
		return 0, err
	})
	times := measure(r.ClientRounds, func(w *way) (float64, error) {
		rate, err := callRate(1, r.WarmUp, read(w))
		return 1e3 / rate, err
	})
	writes := measure(r.ClientRounds, func(w *way) (float64, error) {
		rate, err := callRate(1, r.WarmUp, func() error { return r.writeNext(w) })
		return 1e3 / rate, err
	})
	rateAlone := func(w *way, call func() error) (float64, error) {
		for _, other := range ways {
			if other == w || other.node == nil {
				continue
			}
			if err := other.node.Pause(); err != nil { // its background work must not take the cores from w
				return 0, err
			}
			defer other.node.Resume()
		}
		return callRate(r.Connections, r.Round, call)
	}
	rates := measure(r.Rounds, func(w *way) (float64, error) { return rateAlone(w, read(w)) })
	writeRates := measure(r.Rounds, func(w *way) (float64, error) { // last, because it makes the tables larger
		return rateAlone(w, func() error { return r.writeNext(w) })
	})
	measure(1, func(w *way) (float64, error) { return 0, w.checkWrites() })
	if failure != nil {
		return failure
	}
	for i, w := range ways {
		r.part.Ways = append(r.part.Ways, Way{Name: w.name, Page: *spreadOf(times[i]), Rate: *spreadOf(rates[i]),
			Write: *spreadOf(writes[i]), WriteRate: *spreadOf(writeRates[i])})
	}
	return nil
}

// callRate returns how many calls a second the callers complete, after a warm-up.
func callRate(callers int, length time.Duration, call func() error) (rate float64, _ error) {
	for _, phase := range []time.Duration{length / 6, length} {
		var calls atomic.Int64
		began := time.Now()
		err := together(callers, func(int) error {
			for {
				calls.Add(1)
				if err := call(); err != nil || time.Since(began) >= phase {
					return err
				}
			}
		})
		if err != nil {
			return 0, err
		}
		rate = float64(calls.Load()) / time.Since(began).Seconds()
	}
	return rate, nil
}

// together runs do once for each caller, all at the same time, and returns one of their errors.
func together(callers int, do func(caller int) error) error {
	var running sync.WaitGroup
	faults := make([]error, callers)
	for i := range faults {
		running.Go(func() { faults[i] = do(i) }) // ends before together returns
	}
	running.Wait()
	for _, err := range faults {
		if err != nil {
			return err
		}
	}
	return nil
}
