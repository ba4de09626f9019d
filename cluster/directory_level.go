package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// serveLevel says which level this node knows, and makes its folder ready for one
// that is about to hold.
func (rg *registrar) serveLevel(body []byte) ([]byte, error) {
	var req wire.LevelRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.LevelReply{Level: directory.Level, Version: rg.cfg.Version}
	if req.Prepare > 0 && req.Prepare <= reply.Level {
		if err := rg.prepareLevel(req.Prepare); err != nil {
			return nil, fmt.Errorf("%w: %w", cloakroom.ErrUnavailable, err)
		}
	}
	return reply.Append(nil), nil
}

// prepareLevel makes what this node has on disk ready for a level: first the folder,
// which older programs refuse from then on, then the log of the directory.
func (rg *registrar) prepareLevel(level uint32) error {
	if level == 0 {
		return nil
	}
	if rg.cfg.PrepareLevel != nil {
		if err := rg.cfg.PrepareLevel(level); err != nil {
			return fmt.Errorf("make the folder ready for level %d: %w", level, err)
		}
	}
	if m := rg.dir.member.Load(); m != nil && m.store != nil {
		if err := m.store.Sign(); err != nil {
			return fmt.Errorf("make the directory's log ready for level %d: %w", level, err)
		}
	}
	return nil
}

// RaiseLevel has the cluster go by the rules of a higher level. Every node that
// takes part must answer, and know it: first all are asked, and only if nothing is
// against it their folders are made ready, which older programs then refuse.
func (rg *registrar) RaiseLevel(ctx context.Context, level uint32) error {
	switch now := rg.Directory().Settings.Level; {
	case level == now:
		return nil
	case level < now:
		return cloakroom.Because(cloakroom.ErrConflict, fmt.Sprintf("the cluster is at level %d, and there is no way back", now))
	case level > directory.Level:
		return cloakroom.Because(cloakroom.ErrMalformed, fmt.Sprintf("this program knows levels up to %d", directory.Level))
	}
	view := rg.Directory()
	for _, prepare := range []uint32{0, level} {
		if err := rg.askLevels(ctx, view, level, prepare); err != nil {
			return err
		}
	}
	if err := rg.Order(ctx, &directory.Command{RaiseLevel: &directory.RaiseLevel{Level: level, Lives: view.LivesSeated()}}); err != nil {
		return fmt.Errorf("raise level: %w", err)
	}
	rg.cfg.Logger.Warn("the cluster goes by the rules of a higher level: older programs are refused from now on", "level", level)
	return nil
}

// askLevels asks all nodes that take part whether they know a level.
func (rg *registrar) askLevels(ctx context.Context, view *directory.View, level, prepare uint32) error {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	faults := make([]string, len(view.Nodes))
	var asked sync.WaitGroup
	for i := range view.Nodes {
		n := &view.Nodes[i]
		switch {
		case n.Name == rg.cfg.Node:
			if err := rg.prepareLevel(prepare); err != nil {
				faults[i] = err.Error()
			}
		case n.Seated():
			asked.Go(func() { // ends with ctx
				faults[i] = rg.askLevel(ctx, n.Name, level, prepare)
			})
		}
	}
	asked.Wait()
	var against []string
	for _, fault := range faults {
		if fault != "" {
			against = append(against, fault)
		}
	}
	if len(against) > 0 {
		return cloakroom.Because(cloakroom.ErrConflict, strings.Join(against, "; "))
	}
	return nil
}

// askLevel returns why a node cannot go to a level, or "".
func (rg *registrar) askLevel(ctx context.Context, node string, level, prepare uint32) string {
	rg.net.calls.count(wire.Level)
	reply, err := levelIn(rg.net.Call(ctx, node, uint8(wire.Level), (&wire.LevelRequest{Prepare: prepare}).Append(nil)))
	switch {
	case err != nil:
		return fmt.Sprintf("%s does not answer, or cannot write its folder: start it, or remove it", node)
	case reply.Level < level:
		return fmt.Sprintf("%s runs a program that knows no level above %d (%s): update it first", node, reply.Level, reply.Version)
	}
	return ""
}

// fits says why a node that asks to be registered may not be: its program does not
// know the rules of the cluster's level.
func (rg *registrar) fits(ctx context.Context, node, addr string, level uint32) error {
	if node == rg.cfg.Node && level > directory.Level {
		return fmt.Errorf("this cluster is at level %d, and this program knows %d: upgrade it: %w", level, directory.Level, cloakroom.ErrConflict)
	}
	if level == 0 || node == rg.cfg.Node {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pingTime)
	defer cancel()
	rg.net.calls.count(wire.Level)
	body, who, err := rg.net.CallNew(ctx, addr, uint8(wire.Level), (&wire.LevelRequest{}).Append(nil))
	reply, err := levelIn(body, err)
	switch {
	case err != nil:
		return fmt.Errorf("ask %s which level it knows: %w: %w", node, cloakroom.ErrUnavailable, err)
	case who.Node != node:
		return fmt.Errorf("%s leads to %s, and not yet to %s: %w", addr, who.Node, node, cloakroom.ErrUnavailable)
	case reply.Level < level:
		rg.cfg.Logger.Error("a node was refused: its program is too old", "node", node, "version", reply.Version, "needs", rg.cfg.Version)
		return fmt.Errorf("this cluster is at level %d, and the program of %s knows %d: start %s or later there: %w",
			level, node, reply.Level, rg.cfg.Version, cloakroom.ErrConflict)
	}
	return nil
}
