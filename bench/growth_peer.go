package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/valkey-io/valkey-go"

	"cloakroom/bench/internal/load"
	"cloakroom/internal/test/ports"
	"cloakroom/internal/wait"
)

const (
	peerSlots = 16384 // the hash slots of a Valkey Cluster

	// peerGetsPerLogin gives a run of GETs enough processor time to be measured.
	peerGetsPerLogin = 15
)

// peerGrowth measures a new cluster of the peer in each size.
func (r *run) peerGrowth(ctx context.Context) error {
	for _, nodes := range r.Nodes {
		if err := r.measurePeerCluster(ctx, nodes); err != nil {
			return fmt.Errorf("%s, %d nodes: %w", r.part.Setting.Peer, nodes, err)
		}
		r.stopServers()
	}
	return nil
}

func (r *run) measurePeerCluster(ctx context.Context, nodes int) error {
	members, err := r.startPeerCluster(ctx, nodes)
	if err != nil {
		return err
	}
	m := &meter{run: r, server: r.part.Setting.Peer + " Cluster", column: GrowthColumn{Nodes: nodes}}
	for _, t := range members {
		m.servers = append(m.servers, t.servers...)
	}
	// Without that option, the client would merge the requests of different callers, which makes them cheaper.
	peer, err := valkey.NewClient(valkey.ClientOption{InitAddress: []string{members[0].dial.Addr}, DisableAutoPipelining: true, DisableCache: true, DisableRetry: true})
	if err != nil {
		return err
	}
	defer peer.Close()
	if err := r.fillPeerCluster(ctx, peer); err != nil {
		return err
	}
	people := everybody(r.growthPeople())
	get := func(batch, count int) func(run int) error {
		return func(run int) error {
			return r.getFromPeer(ctx, peer, r.random(people, batch), run*count, count, &m.answers)
		}
	}
	if err := get(page, r.requestCount(page))(0); err != nil { // opens the connections
		return err
	}
	if err := m.measureIdle(ctx); err != nil {
		return err
	}
	if err := m.measureResident(); err != nil {
		return err
	}
	if err := m.measure(pageRow, get(page, r.requestCount(peoplePerPage))); err != nil {
		return err
	}
	if err := m.measure("one `GET`", get(1, peerGetsPerLogin*r.requestCount(peoplePerLogin))); err != nil {
		return err
	}
	m.addAnswers()
	return nil
}

// startPeerCluster starts that many primaries with equal shares of the slots, and waits until each knows all slots.
func (r *run) startPeerCluster(ctx context.Context, nodes int) (members []*target, _ error) {
	buses, err := ports.Free(nodes)
	if err != nil {
		return nil, err
	}
	for i, bus := range buses {
		host, busPort, _ := net.SplitHostPort(bus)
		t, err := r.startPeer(ctx, false, "--cluster-enabled", "yes", "--cluster-port", busPort)
		if err != nil {
			return nil, err
		}
		firstSlot := peerSlots * i / nodes
		lastSlot := peerSlots*(i+1)/nodes - 1
		if _, err := callPeer(ctx, t, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(firstSlot), strconv.Itoa(lastSlot)); err != nil {
			return nil, err
		}
		_, port, _ := net.SplitHostPort(t.dial.Addr)
		for _, earlier := range members {
			if _, err := callPeer(ctx, earlier, "CLUSTER", "MEET", host, port, busPort); err != nil {
				return nil, err
			}
		}
		members = append(members, t)
	}
	for _, t := range members {
		if err := awaitPeerCluster(ctx, t); err != nil {
			return nil, err
		}
	}
	return members, nil
}

func awaitPeerCluster(ctx context.Context, t *target) error {
	for end := time.Now().Add(placementTimeout); time.Now().Before(end); {
		info, err := callPeer(ctx, t, "CLUSTER", "INFO")
		if err != nil {
			return err
		}
		if strings.Contains(fmt.Sprint(info), "cluster_state:ok") {
			return nil
		}
		if err := wait.For(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	return errors.New("the cluster has not formed")
}

func (r *run) fillPeerCluster(ctx context.Context, peer valkey.Client) error {
	for _, p := range r.rosters(r.growthPeople()) {
		var sets valkey.Commands
		for i, id := range p.texts {
			sets = append(sets, peer.B().Set().Key(id).Value(p.names[i]).Build())
		}
		for _, reply := range peer.DoMulti(ctx, sets...) {
			if err := reply.Error(); err != nil {
				return fmt.Errorf("store people: %w", err)
			}
		}
	}
	return nil
}

// getFromPeer sends count requests of the workload, beginning with number first, and counts every answer.
func (r *run) getFromPeer(ctx context.Context, peer valkey.Client, w workload, first, count int, answers *tally) error {
	callers := r.growthCallers()
	return together(callers, func(caller int) error {
		for n := caller; n < count && ctx.Err() == nil; n += callers {
			answers.count(r.checkPeerNames(ctx, peer, w.who(nil, first+n)))
		}
		return ctx.Err()
	})
}

// checkPeerNames asks for the names with one pipeline of GETs to each node. MGET cannot name keys of different slots.
func (r *run) checkPeerNames(ctx context.Context, peer valkey.Client, who []uint32) error {
	var gets valkey.Commands
	for _, one := range who {
		gets = append(gets, peer.B().Get().Key(r.population.ID(uint64(one)).String()).Build())
	}
	for i, reply := range peer.DoMulti(ctx, gets...) {
		name, err := reply.ToString()
		if err != nil && !valkey.IsValkeyNil(err) {
			return fmt.Errorf("%w: %w", load.ErrBusy, err)
		}
		if name != string(r.population.AppendName(nil, uint64(who[i]))) {
			return errWrongName
		}
	}
	return nil
}
