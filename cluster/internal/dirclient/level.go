package dirclient

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/wire"
	"cloakroom/internal/feature"
)

// ServeLevel returns the highest cluster level that this program knows. If a member asks for that, it
// also prepares this node's folder for a level that is about to take effect.
func (dc *Client) ServeLevel(from peer.Peer, body []byte) ([]byte, error) {
	var req wire.LevelRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.LevelReply{Level: directory.Level, Version: dc.local.Config.Version}
	if from.Admitted && feature.Level(req.Prepare).LevelChecks() && req.Prepare <= reply.Level {
		if err := dc.PrepareLevel(req.Prepare); err != nil {
			return nil, fmt.Errorf("%w: %w", cloakroom.ErrUnavailable, err)
		}
	}
	return reply.Append(nil), nil
}

// PrepareLevel prepares this node's disk for a cluster level. It first records the level in the node's folder, so that programs
// too old for that level refuse the folder, and then signs the directory's log.
func (dc *Client) PrepareLevel(level uint32) error {
	if !feature.Level(level).LevelChecks() {
		return nil
	}
	if dc.local.Config.PrepareLevel != nil {
		if err := dc.local.Config.PrepareLevel(level); err != nil {
			return fmt.Errorf("make the folder ready for level %d: %w", level, err)
		}
	}
	if m := dc.groups.Dir.Member(); m != nil && m.Store != nil {
		if err := m.Store.Sign(); err != nil {
			return fmt.Errorf("make the directory's log ready for level %d: %w", level, err)
		}
	}
	return nil
}

// RaiseLevel asks all active nodes whether they know level, has them prepare their folders, and
// then raises the cluster level. It does nothing if the cluster is at that level or above.
func (dc *Client) RaiseLevel(ctx context.Context, level uint32) error {
	view := dc.local.Directory()
	if level <= view.Settings.Level {
		return nil
	}
	if level > directory.Level {
		return cloakroom.Because(cloakroom.ErrMalformed, fmt.Sprintf("this program knows levels up to %d", directory.Level))
	}
	for _, prepare := range []uint32{0, level} {
		if err := dc.PrepareLevel(prepare); err != nil {
			return cloakroom.Because(cloakroom.ErrConflict, err.Error())
		}
		if reasons := dc.askLevels(ctx, view, level, prepare).reasons(); len(reasons) > 0 {
			return cloakroom.Because(cloakroom.ErrConflict, strings.Join(reasons, "; "))
		}
	}
	if err := dc.Order(ctx, &directory.Command{RaiseLevel: &directory.RaiseLevel{Level: level, Incarnations: view.ActiveIncarnations()}}); err != nil {
		return fmt.Errorf("raise level: %w", err)
	}
	dc.local.Logger.Warn("the cluster goes by the rules of a higher level: older programs are refused from now on", "level", level)
	return nil
}

// LaggingMembers asks the other active nodes whether they know level. It changes nothing.
func (dc *Client) LaggingMembers(ctx context.Context, level uint32) Lagging {
	return dc.askLevels(ctx, dc.local.Directory(), level, 0)
}

// Lagging names the members that keep the cluster from rising to a level.
type Lagging struct {
	Old    []OldMember
	Silent []string // they do not answer, or cannot prepare their folders
}

// OldMember is a member whose program lacks a level.
type OldMember struct {
	Name    string
	Version string
	Level   uint32 // the highest that its program knows
}

func (l Lagging) reasons() (reasons []string) {
	for _, m := range l.Old {
		reasons = append(reasons, fmt.Sprintf("%s runs a program that knows no level above %d (%s): update it first", m.Name, m.Level, m.Version))
	}
	for _, name := range l.Silent {
		reasons = append(reasons, name+" does not answer, or cannot write its folder: start it, or remove it")
	}
	return reasons
}

// askLevels asks the other active nodes whether they know level. Unless prepare is 0, they also prepare
// their folders for it.
func (dc *Client) askLevels(ctx context.Context, view *directory.View, level, prepare uint32) Lagging {
	ctx, cancel := context.WithTimeout(ctx, local.StepTimeout)
	defer cancel()
	var others []string
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Active() && n.Name != dc.local.Name {
			others = append(others, n.Name)
		}
	}
	request := (&wire.LevelRequest{Prepare: prepare}).Append(nil)
	replies := make([]wire.LevelReply, len(others))
	failures := make([]error, len(others))
	var asked sync.WaitGroup
	for i, name := range others {
		asked.Go(func() { // ends with ctx
			replies[i], failures[i] = network.DecodeLevelReply(dc.net.Ask(ctx, name, wire.Level, request))
		})
	}
	asked.Wait()
	var lagging Lagging
	for i, name := range others {
		if failures[i] != nil {
			lagging.Silent = append(lagging.Silent, name)
		} else if replies[i].Level < level {
			lagging.Old = append(lagging.Old, OldMember{Name: name, Version: replies[i].Version, Level: replies[i].Level})
		}
	}
	return lagging
}

// CheckJoinerLevel returns an error unless the program of a joining node knows the cluster level.
func (dc *Client) CheckJoinerLevel(ctx context.Context, node, addr string, level uint32) error {
	if node == dc.local.Name && level > directory.Level {
		return fmt.Errorf("this cluster is at level %d, and this program knows %d: upgrade it: %w", level, directory.Level, cloakroom.ErrConflict)
	}
	if node == dc.local.Name {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, local.PingTimeout)
	defer cancel()
	body, who, err := dc.net.AskKeyHolder(ctx, addr, wire.Level, (&wire.LevelRequest{}).Append(nil))
	reply, err := network.DecodeLevelReply(body, err)
	switch {
	case err != nil:
		return fmt.Errorf("ask %s which level it knows: %w: %w", node, cloakroom.ErrUnavailable, err)
	case who.Node != node:
		return fmt.Errorf("%s leads to %s, and not yet to %s: %w", addr, who.Node, node, cloakroom.ErrUnavailable)
	case reply.Level < level:
		dc.noteOldProgram(who, reply.Version)
		return fmt.Errorf("%s: %w", dc.TooOldText(level, &reply.Level), cloakroom.ErrConflict)
	}
	return nil
}

// CheckSealedLevel asks the sealed node who, at addr, for its program's level. refusal is not empty if that is too low.
// Below [feature.Floor] it refuses nobody: an old member that stayed sealed would count as silent, and not as old.
func (dc *Client) CheckSealedLevel(ctx context.Context, who peer.Peer, addr string) (refusal string, _ error) {
	view := dc.local.Directory()
	if !view.Features().Supported() {
		return "", nil
	}
	body, _, err := dc.net.AskAt(ctx, addr, wire.Level, (&wire.LevelRequest{}).Append(nil))
	if errors.Is(err, cloakroom.ErrDenied) {
		dc.noteOldProgram(who, silentReleases)
		return dc.TooOldText(view.Settings.Level, nil), nil
	}
	var reply wire.LevelReply
	if err == nil {
		err = reply.Decode(body)
	}
	if err != nil {
		return "", fmt.Errorf("ask %s which level it knows: %w", who.Node, err)
	}
	if reply.Level >= view.Settings.Level {
		return "", nil
	}
	dc.noteOldProgram(who, reply.Version)
	return dc.TooOldText(view.Settings.Level, &reply.Level), nil
}

// silentReleases names the releases that do not state their level when they join, or ask for the keys.
const silentReleases = "0.9.0 or older"

// TooOldText tells a node that its program lacks the cluster's level, and what to do. known is the highest level of
// that program, or nil if it has not said.
func (dc *Client) TooOldText(level uint32, known *uint32) string {
	program := "is " + silentReleases + ", which knows no level above 7"
	if known != nil {
		program = fmt.Sprintf("knows no level above %d", *known)
	}
	return fmt.Sprintf("the cluster is at level %d, and this node's program %s: install %s or later on this node, and start it again",
		level, program, dc.local.Config.Version)
}

// noteOldProgram logs that a registered node was refused for its level, and keeps that for `health`.
func (dc *Client) noteOldProgram(who peer.Peer, version string) {
	dc.local.Logger.Error("a node was refused: its program is too old", "node", who.Node, "version", version, "needs", dc.local.Config.Version)
	dc.net.Monitor.NoteOldProgram(who.Node, network.OldProgram{Incarnation: who.Incarnation, Version: version})
}
