package admin

import (
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/stage"
	"cloakroom/node/operator"
)

// belowFloor reports whether this node's start waits for the cluster's level to rise to the lowest at which it serves.
func (m *Monitor) belowFloor() bool {
	if m.cfg.Stage.Get() != stage.Starting {
		return false
	}
	view := m.cfg.Cluster.Directory()
	return m.registered(view) && !view.Features().Supported()
}

// RefusalBelowFloor refuses a call while the cluster is below that level, unless the call shows what the node waits for, or
// can end the wait. The other handlers would store what the old level does not allow.
func (m *Monitor) RefusalBelowFloor(call *operator.Call) error {
	if !m.belowFloor() {
		return nil
	}
	works := []string{
		"livez", "readyz", "metrics", "problem", "ca", "shards",
		sysapi.StatusShow.Name, sysapi.CallerShow.Name, sysapi.NodesList.Name, sysapi.NodesShow.Name, sysapi.SettingsList.Name,
		sysapi.NodeUnseal.Name, sysapi.ClusterSeal.Name, sysapi.NodesAdmit.Name, sysapi.AddressesSet.Name,
		sysapi.RecoveryAgree.Name, sysapi.RecoveryNameRecipients.Name, sysapi.RecoveryFollow.Name,
	}
	removesDead := call.Name == sysapi.NodesRemove.Name && call.RawQuery == deadQuery
	if removesDead || slices.Contains(works, call.Name) {
		return nil
	}
	return cloakroom.Because(cloakroom.ErrStarting, "the upgrade of this cluster waits for a member: `cloakroom health` names it")
}

// waitsForFloor names the members that keep the level from rising, with the remedy for the first.
func (m *Monitor) waitsForFloor(peers []contact) *sysapi.Warning {
	awaited := m.cfg.Upgrader.Awaited()
	silent := awaited.Silent
	if len(silent) == 0 && len(awaited.Outdated) > 0 {
		names := strings.Join(awaited.Outdated, " and ")
		return &sysapi.Warning{Kind: "upgrade", Text: "the people can be loaded from their backup only once this program runs on " + names + " too",
			Action: "install it on " + names + ", and restart there"}
	}
	if len(silent) == 0 {
		return &sysapi.Warning{Kind: "upgrade", Text: "it raises the cluster's level", Action: "wait; if this lasts, read the log of " + m.cfg.Name}
	}
	step := "it needs an answer from " + strings.Join(silent, " and ") + " to raise the cluster's level"
	ifGone := "; if it is gone for good, run `cloakroom nodes remove " + silent[0] + " --dead`"
	first := slices.DeleteFunc(slices.Clone(peers), func(c contact) bool { return !strings.HasPrefix(c.name, silent[0]+" at ") })
	if w := unreached(first, ifGone); w != nil {
		w.Text = step + ", but " + w.Text
		return w
	}
	if w := sealedPeer(step, first); w != nil {
		return w
	}
	return &sysapi.Warning{Kind: "upgrade", Text: step, Action: "wait; if this lasts, read the log of " + silent[0]}
}
