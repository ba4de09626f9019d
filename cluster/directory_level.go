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

// serveLevel returns the highest cluster level that this program knows. On request it also
// prepares this node's folder for a level that is about to take effect.
func (dc *dirClient) serveLevel(body []byte) ([]byte, error) {
	var req wire.LevelRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.LevelReply{Level: directory.Level, Version: dc.cfg.Version}
	if req.Prepare > 0 && req.Prepare <= reply.Level {
		if err := dc.prepareLevel(req.Prepare); err != nil {
			return nil, fmt.Errorf("%w: %w", cloakroom.ErrUnavailable, err)
		}
	}
	return reply.Append(nil), nil
}

// prepareLevel prepares this node's disk for a cluster level. It first marks the folder, which
// older programs refuse from then on, and then signs the directory's log.
func (dc *dirClient) prepareLevel(level uint32) error {
	if level == 0 {
		return nil
	}
	if dc.cfg.PrepareLevel != nil {
		if err := dc.cfg.PrepareLevel(level); err != nil {
			return fmt.Errorf("make the folder ready for level %d: %w", level, err)
		}
	}
	if m := dc.dir.member.Load(); m != nil && m.store != nil {
		if err := m.store.Sign(); err != nil {
			return fmt.Errorf("make the directory's log ready for level %d: %w", level, err)
		}
	}
	return nil
}

// RaiseLevel raises the cluster level. Every active node must answer and know that level.
// RaiseLevel asks all nodes first, and only if all agree does it prepare their folders, which
// older programs then refuse.
func (dc *dirClient) RaiseLevel(ctx context.Context, level uint32) error {
	switch now := dc.Directory().Settings.Level; {
	case level == now:
		return nil
	case level < now:
		return cloakroom.Because(cloakroom.ErrConflict, fmt.Sprintf("the cluster is at level %d, and there is no way back", now))
	case level > directory.Level:
		return cloakroom.Because(cloakroom.ErrMalformed, fmt.Sprintf("this program knows levels up to %d", directory.Level))
	}
	view := dc.Directory()
	for _, prepare := range []uint32{0, level} {
		if err := dc.askLevels(ctx, view, level, prepare); err != nil {
			return err
		}
	}
	if err := dc.Order(ctx, &directory.Command{RaiseLevel: &directory.RaiseLevel{Level: level, Incarnations: view.ActiveIncarnations()}}); err != nil {
		return fmt.Errorf("raise level: %w", err)
	}
	dc.cfg.Logger.Warn("the cluster goes by the rules of a higher level: older programs are refused from now on", "level", level)
	return nil
}

// askLevels checks that all active nodes know level. Unless prepare is 0, they also prepare
// their folders for it.
func (dc *dirClient) askLevels(ctx context.Context, view *directory.View, level, prepare uint32) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	reasons := make([]string, len(view.Nodes))
	var asked sync.WaitGroup
	for i := range view.Nodes {
		n := &view.Nodes[i]
		switch {
		case n.Name == dc.cfg.Node:
			if err := dc.prepareLevel(prepare); err != nil {
				reasons[i] = err.Error()
			}
		case n.Active():
			asked.Go(func() { // ends with ctx
				reasons[i] = dc.askLevel(ctx, n.Name, level, prepare)
			})
		}
	}
	asked.Wait()
	var against []string
	for _, fault := range reasons {
		if fault != "" {
			against = append(against, fault)
		}
	}
	if len(against) > 0 {
		return cloakroom.Because(cloakroom.ErrConflict, strings.Join(against, "; "))
	}
	return nil
}

// askLevel returns the reason why a node cannot use level, or "".
func (dc *dirClient) askLevel(ctx context.Context, node string, level, prepare uint32) string {
	dc.net.calls.count(wire.Level)
	reply, err := decodeLevelReply(dc.net.Call(ctx, node, uint8(wire.Level), (&wire.LevelRequest{Prepare: prepare}).Append(nil)))
	switch {
	case err != nil:
		return fmt.Sprintf("%s does not answer, or cannot write its folder: start it, or remove it", node)
	case reply.Level < level:
		return fmt.Sprintf("%s runs a program that knows no level above %d (%s): update it first", node, reply.Level, reply.Version)
	}
	return ""
}

// checkJoinerLevel returns an error unless the program of a joining node knows the cluster level.
func (dc *dirClient) checkJoinerLevel(ctx context.Context, node, addr string, level uint32) error {
	if node == dc.cfg.Node && level > directory.Level {
		return fmt.Errorf("this cluster is at level %d, and this program knows %d: upgrade it: %w", level, directory.Level, cloakroom.ErrConflict)
	}
	if level == 0 || node == dc.cfg.Node {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	dc.net.calls.count(wire.Level)
	body, who, err := dc.net.CallNew(ctx, addr, uint8(wire.Level), (&wire.LevelRequest{}).Append(nil))
	reply, err := decodeLevelReply(body, err)
	switch {
	case err != nil:
		return fmt.Errorf("ask %s which level it knows: %w: %w", node, cloakroom.ErrUnavailable, err)
	case who.Node != node:
		return fmt.Errorf("%s leads to %s, and not yet to %s: %w", addr, who.Node, node, cloakroom.ErrUnavailable)
	case reply.Level < level:
		dc.cfg.Logger.Error("a node was refused: its program is too old", "node", node, "version", reply.Version, "needs", dc.cfg.Version)
		return fmt.Errorf("this cluster is at level %d, and the program of %s knows %d: start %s or later there: %w",
			level, node, reply.Level, dc.cfg.Version, cloakroom.ErrConflict)
	}
	return nil
}
