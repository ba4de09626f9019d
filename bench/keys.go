package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/bench/server"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

// Keys is the result of the scenario "keys".
type Keys struct {
	Quiet  Rotation `json:"rotation"`
	Busy   Rotation `json:"rotation_under_load"`
	Beside *Beside  `json:"resolves_beside"`
	Seal   float64  `json:"seal_seconds"` // until the last node has replaced its process
}

// Rotation holds the seconds from `keys rotate` until every record is rewrapped, and until the old key is gone.
type Rotation struct {
	Rewrap float64 `json:"rewrap_seconds"`
	Whole  float64 `json:"whole_seconds"`
}

// keys measures rotations of three nodes without and with resolves, and then their seal.
func (r *run) keys(ctx context.Context) error {
	t, err := r.startFilled(ctx, ours, options{nodes: defaultNodes}, r.People)
	if err != nil {
		return err
	}
	var out Keys
	if err := r.rotate(ctx, t.node, &out.Quiet); err != nil {
		return err
	}
	if out.Beside, err = r.resolveBeside(ctx, t, func() error { return r.rotate(ctx, t.node, &out.Busy) }); err != nil {
		return err
	}
	if err := r.resolveAll(ctx, everybody(r.People), t); err != nil { // nobody was lost
		return err
	}
	begin := time.Now()
	if _, err := t.node.cliAs(ctx, "operator", "seal"); err != nil {
		return err
	}
	const restarted = "the cluster was sealed by order" // only the process after the exec logs this
	for slices.ContainsFunc(t.servers, func(s *server.Server) bool { return !strings.Contains(s.Log(), restarted) }) {
		if err := wait.For(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	out.Seal, r.part.Keys = time.Since(begin).Seconds(), &out
	return nil
}

// rotate rotates the data key, and asks for the phase once a second.
func (r *run) rotate(ctx context.Context, n *node, out *Rotation) error {
	begin := time.Now()
	if _, err := n.cliAs(ctx, "operator", "keys", "rotate"); err != nil {
		return err
	}
	for out.Whole == 0 {
		var s sysapi.KeysStatus
		text, err := n.cliAs(ctx, "operator", "keys", "show", "--json")
		if err := errors.Join(err, json.Unmarshal(text, &s)); err != nil {
			return err
		}
		if out.Rewrap == 0 && !slices.Contains([]string{"stage", "switch", "rewrap"}, s.Phase) {
			out.Rewrap = time.Since(begin).Seconds()
		}
		if s.Phase == sysapi.PhaseIdle {
			out.Whole = time.Since(begin).Seconds()
		} else if err := wait.For(ctx, 10*r.WarmUp); err != nil {
			return err
		}
	}
	r.logf("rotation: rewrapped after %.1f s, finished after %.1f s", out.Rewrap, out.Whole)
	return nil
}

func (p *Part) keysTable(b *bytes.Buffer) {
	v := p.Keys
	if v == nil {
		return
	}
	seconds := func(r Rotation) string { return fmt.Sprintf("%.0f s; %.0f s", r.Rewrap, r.Whole) }
	head(b, thousands(p.Setting.People)+" people, three nodes", "measured")
	line(b, "from `keys rotate` until everybody is rewrapped; until the old key is gone", seconds(v.Quiet))
	line(b, "the same under all the resolves that the nodes take", seconds(v.Busy))
	line(b, "resolves during a rotation", v.Beside.String())
	line(b, "from `seal` until every node has restarted without keys", fmt.Sprintf("%.2f s", v.Seal))
}
