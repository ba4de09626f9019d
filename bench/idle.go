package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom/bench/server"
	"cloakroom/internal/test/ports"
	"cloakroom/internal/wait"
)

// idle measures the processor time of each of three nodes that nobody calls, and of three members of etcd.
// Neither cluster can be paused, so both are measured during the same seconds.
func (r *run) idle(ctx context.Context) error {
	people := everybody(r.People / 100)
	t, err := r.startFilled(ctx, ours, options{nodes: defaultNodes}, people.size)
	if err == nil {
		err = r.resolveAll(ctx, people, t)
	}
	if err != nil {
		return err
	}
	peer, members, err := r.startEtcd(ctx)
	if err != nil {
		return err
	}
	all := slices.Concat(t.servers, members)
	shares, window := make([]float64, len(all)), 2*r.Observe
	for _, pause := range []time.Duration{r.Round, window} { // the first lets the clusters settle
		if err := wait.For(ctx, pause); err != nil {
			return err
		}
		for i, s := range all {
			used, err := s.CPU()
			if err != nil {
				return err
			}
			shares[i] = 100*used.Seconds()/window.Seconds() - shares[i]
		}
	}
	r.addCost("% of a core for each of three idle members", peer, [2][]float64{shares[:defaultNodes], shares[defaultNodes:]})
	return nil
}

// startEtcd starts three members with default settings, if etcd is configured. name includes its version.
func (r *run) startEtcd(ctx context.Context) (name string, members []*server.Server, err error) {
	if r.Etcd == "" {
		return "no etcd", nil, nil
	}
	version, _, err := runTool(ctx, r.Etcd, "--version")
	if err != nil {
		return "", nil, err
	}
	addrs, err := ports.Free(2 * defaultNodes)
	if err != nil {
		return "", nil, err
	}
	dir, err := r.tempDir()
	if err != nil {
		return "", nil, err
	}
	initial := fmt.Sprintf("e0=http://%s,e1=http://%s,e2=http://%s", addrs[0], addrs[1], addrs[2])
	for i, until := range []string{"etcd", "etcd", "ready to serve client requests"} { // the first is not ready without the others
		member, peers, clients := fmt.Sprint("e", i), "http://"+addrs[i], "http://"+addrs[defaultNodes+i]
		s, err := r.launch(ctx, server.Config{Name: "etcd", Until: until, Command: []string{r.Etcd,
			"--name", member, "--data-dir", filepath.Join(dir, member), "--initial-cluster", initial,
			"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--listen-client-urls", clients, "--advertise-client-urls", clients}})
		if err != nil {
			return "", nil, err
		}
		members = append(members, s)
	}
	name, _, _ = strings.Cut(strings.Replace(version, " Version:", "", 1), "\n")
	return name, members, nil
}
