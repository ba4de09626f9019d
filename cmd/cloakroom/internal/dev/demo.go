package dev

import (
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/demo"
	"cloakroom/internal/people"
)

// demoCallTimeout limits one call from the demo to the cluster. It is longer than an election.
const demoCallTimeout = 8 * time.Second

// demoServer connects the demo shop to the nodes of a dev process.
type demoServer struct {
	url    string // includes the access code
	nodes  *cluster
	client *client.Client

	ctx      context.Context // canceled by close, to abort a restart
	cancel   context.CancelFunc
	changing sync.Mutex // held by setAlive
	killing  sync.WaitGroup
}

// startDemo makes the demo the handler of /demo at all browser listeners.
func startDemo(opts *options, nodes *cluster, token []byte) (*demoServer, error) {
	var addrs, urls []string
	for _, s := range nodes.slots {
		addrs = append(addrs, baseURL(s.listen, opts.tls))
	}
	for _, url := range nodes.browsers.urls() {
		urls = append(urls, strings.Replace(url, "[::1]", "localhost", 1)) // a Content-Security-Policy cannot name an IPv6 address
	}
	server, err := opts.client(client.Config{Addr: strings.Join(addrs, ","), Total: demoCallTimeout}, token)
	if err != nil {
		return nil, err
	}
	code := rand.Text()
	d := &demoServer{url: urls[0] + "/demo#code=" + code, nodes: nodes, client: server}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	shop, err := demo.New(demo.Config{
		Client: server, Customers: demoCustomers(opts.people), Code: code, NodeURLs: urls,
		NodeStates: d.states, SetAlive: d.setAlive,
	})
	if err != nil {
		d.close()
		return nil, err
	}
	nodes.browsers.demo = shop
	return d, nil
}

// demoCustomers picks up to five of the n sample people.
func demoCustomers(n int) (ids []cloakroom.Pseudonym) {
	picks := []uint64{4, 9, 7, 14, 2} // short names in three scripts
	if n <= 14 {
		picks = []uint64{0, 1, 2, 3, 4}[:min(n, 5)]
	}
	generator, _ := people.New(people.Config{Seed: 1})
	for _, i := range picks {
		ids = append(ids, generator.ID(i))
	}
	return ids
}

func (d *demoServer) states() (states []string) {
	for _, n := range d.nodes.list(func(addr string) string { return addr }) {
		states = append(states, n.State)
	}
	return states
}

// setAlive kills or restarts a node. Either may cut the browser's connection, and the browser
// then repeats the request. So it is no error if the node is already in the wanted state.
func (d *demoServer) setAlive(number int, wanted bool) error {
	d.changing.Lock()
	defer d.changing.Unlock()
	if err := d.ctx.Err(); err != nil {
		return err
	}
	if state := slotState(d.states()[number-1]); wanted == (state != dead && state != dying) {
		return nil
	}
	if wanted {
		ctx, cancel := context.WithTimeout(d.ctx, restartTimeout)
		defer cancel()
		return d.nodes.restart(ctx, number, nil)
	}
	finish, err := d.nodes.beginKill(number, false)
	if err == nil {
		// finish waits for the node's HTTP handlers, and one of them may be the caller.
		d.killing.Go(func() { _ = finish() }) // close waits; the node is dead even after an error
	}
	return err
}

func (d *demoServer) close() {
	d.cancel()
	d.changing.Lock()
	d.client.Close()
	d.changing.Unlock()
	d.killing.Wait()
}
