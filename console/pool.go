package console

import (
	"errors"
	"slices"
	"sync"

	"cloakroom/client"
	"cloakroom/internal/problem"
	"cloakroom/internal/ui/connect"
)

// pool calls one port of several nodes, and stays with the node that answers. The Go client cannot do
// that here, because each address has a fingerprint of its own.
type pool struct {
	configs []client.Config

	mu      sync.Mutex
	first   int // the address to try first
	clients map[poolKey]*client.Client
}

type poolKey struct {
	address int
	token   client.Token
}

func newPool(configs []client.Config) *pool {
	return &pool{configs: configs, clients: map[poolKey]*client.Client{}}
}

// order returns the numbers of the addresses, in the order in which to try them.
func (p *pool) order() (list []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.configs {
		list = append(list, (p.first+i)%len(p.configs))
	}
	return list
}

func (p *pool) prefer(address int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.first = address
}

// current returns the address that is tried first.
func (p *pool) current() string { return p.configs[p.order()[0]].Addr }

// client returns a client that never repeats a request, so that no change is made twice.
func (p *pool) client(address int, token client.Token) (c *client.Client, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := poolKey{address, token}
	if p.clients[key] == nil {
		cfg := p.configs[address]
		cfg.Token, cfg.Retries = token, -1
		if c, err = client.New(cfg); err != nil {
			return nil, err
		}
		p.clients[key] = c
	}
	return p.clients[key], nil
}

// do calls use with the client of one node after the other, until a node is able to answer. A change that may have been made is
// not sent to another node.
func (p *pool) do(token client.Token, change bool, use func(*client.Client) error) (first error) {
	for _, address := range p.order() {
		c, err := p.client(address, token)
		if err == nil {
			err = use(c)
		}
		if change && connect.MayBeDone(err) {
			p.prefer((address + 1) % len(p.configs))
			return err
		}
		if !errors.As(err, new(*client.UnreachableError)) && !problem.Temporary(err) {
			p.prefer(address)
			return err
		}
		if first == nil {
			first = err
		}
	}
	return first
}

// forget drops the clients of an address. If it is a DNS name for several nodes, the next clients start at a ready node.
func (p *pool) forget(address int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, c := range p.clients {
		if key.address == address {
			c.Close() // running calls continue
			delete(p.clients, key)
		}
	}
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clients {
		c.Close()
	}
}

// apiPool is the pool of the API ports. It follows the addresses that the nodes advertise.
type apiPool struct {
	configs func(advertised []string) ([]client.Config, error)

	mu         sync.Mutex
	advertised []string
	pool       *pool // created by get; reset to nil when the advertised addresses change
}

// advertise sets the addresses of the API ports.
func (a *apiPool) advertise(addresses []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Equal(addresses, a.advertised) {
		a.advertised, a.pool = addresses, nil // calls may still use the former clients, whose connections time out
	}
}

func (a *apiPool) get() (*pool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pool == nil {
		configs, err := a.configs(a.advertised)
		if err != nil {
			return nil, err
		}
		a.pool = newPool(configs)
	}
	return a.pool, nil
}

func (a *apiPool) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pool != nil {
		a.pool.close()
	}
}
