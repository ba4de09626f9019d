package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

// Protection is one safeguard, as a running node showed it.
type Protection struct {
	Name     string `json:"name"`
	On       bool   `json:"on"`
	Evidence string `json:"evidence"`

	waived bool // the configuration has turned it off
}

// verify fails unless every protection is on at a node that has answered reads.
func (r *run) verify(ctx context.Context, n *node) error {
	if n.verified {
		return nil
	}
	return r.retryBusy(ctx, func() error {
		all, err := n.protections(ctx)
		if err != nil {
			return err
		}
		for _, p := range all {
			if !p.On && !p.waived {
				return fmt.Errorf("the node runs without %s: %s", p.Name, p.Evidence)
			}
		}
		n.verified = true
		if r.part.Protections == nil {
			r.part.Protections = all
		}
		return nil
	})
}

func (n *node) protections(ctx context.Context) ([]Protection, error) {
	s, err := n.status(ctx)
	if err != nil {
		return nil, err
	}
	leases := countShards(s, func(s sysapi.ShardStatus) bool { return s.LeaseMS > 0 })
	if leases == 0 { // the leases expire during a stall
		return nil, fmt.Errorf("the node holds no lease: %w", load.ErrBusy)
	}
	g, err := n.countedReader(ctx)
	if err != nil {
		return nil, err
	}
	naming, err := n.auditNamesPeople()
	if err != nil {
		return nil, err
	}
	locked := s.Memory.Locked
	return []Protection{
		{Name: "guarded memory", On: locked.Keys > 0 && locked.Pool > 0, waived: n.cluster.run.unlocked,
			Evidence: fmt.Sprintf("`%s`; locked: %.1f MiB of keys, %.1f MiB of buffers, %.0f MiB of records", s.Memory.Backend, mib(locked.Keys), mib(locked.Pool), mib(locked.Arena))},
		{Name: "erasure of registers and stacks", On: s.Memory.Erasure == "on", Evidence: "`erasure: " + s.Memory.Erasure + "`"},
		{Name: "shards on disk", On: s.Recovery == "continuous", Evidence: "`recovery: " + s.Recovery + "`"},
		{Name: "narrow rights", On: s.Access != nil && s.Access.Strict && len(g.Actions) == 1 && len(g.Purposes) == 1 && len(g.Fields) > 0,
			Evidence: fmt.Sprintf("the caller may `%s` `%s` for the purpose `%s`", strings.Join(g.Actions, ", "), strings.Join(g.Fields, ", "), strings.Join(g.Purposes, ", "))},
		{Name: "a budget", On: g.Used[0].People > 0, Evidence: fmt.Sprintf("%s people counted against `%s`", thousands(g.Used[0].People), g.Used[0].Budget)},
		{Name: "the audit log by person", On: naming && s.Audit.Lost == 0,
			Evidence: fmt.Sprintf("%s lines; %d lost", thousands(s.Audit.Entries), s.Audit.Lost)},
		{Name: "leases", On: true, Evidence: fmt.Sprintf("held for %d of %d shards", leases, len(s.Shards))},
	}, nil
}

// auditNamesPeople reports whether the last megabyte of the audit log names people in reads.
// The start of the log may have only deposits.
func (n *node) auditNamesPeople() (bool, error) {
	file, err := os.Open(n.auditLog())
	if err != nil {
		return false, err
	}
	defer file.Close()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return false, err
	}
	end, err := io.ReadAll(io.NewSectionReader(file, max(size-1<<20, 0), 1<<20))
	return bytes.Contains(end, []byte(`"people":`)), err
}

// countTimeout bounds how long a node may take to report the people that it has counted.
const countTimeout = 15 * time.Second

// countedReader is busiestReader, but waits until people have been counted.
func (n *node) countedReader(ctx context.Context) (grant, error) {
	for end := time.Now().Add(countTimeout); ; {
		g, err := n.busiestReader(ctx)
		if err != nil || g.Used[0].People > 0 || time.Now().After(end) {
			return g, err
		}
		if err := wait.For(ctx, 250*time.Millisecond); err != nil {
			return g, err
		}
	}
}

// grant is what the benchmark needs of `cloakroom principals list --json`.
type grant struct {
	Name                      string
	Actions, Fields, Purposes []string
	Used                      [1]struct {
		Budget string
		People int
	}
}

func (c *cluster) grants(ctx context.Context) ([]grant, error) {
	out, err := c.nodes[0].cliAs(ctx, "access", "principals", "list", "--json")
	if err != nil {
		return nil, err
	}
	var list struct{ Principals []grant }
	err = json.Unmarshal(out, &list)
	return list.Principals, err
}

// busiestReader returns the principal with most people counted against its budget.
func (n *node) busiestReader(ctx context.Context) (grant, error) {
	all, err := n.cluster.grants(ctx)
	if err != nil {
		return grant{}, err
	}
	return slices.MaxFunc(all, func(a, b grant) int { return a.Used[0].People - b.Used[0].People }), nil
}
