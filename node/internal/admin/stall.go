package admin

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/handover"
	"cloakroom/node/internal/stage"
)

// waitsFor returns what keeps this node from finishing its start, and the remedy, or nil if it knows no reason.
// Callers without a token read it, so it names nodes and their addresses, but quotes no error of the network or the disk.
func (m *Monitor) waitsFor() *sysapi.Warning {
	at, seen, name := m.cfg.Stage.Get(), m.start.latest(), m.cfg.Name
	if at == stage.Opening || at >= stage.Ready {
		return nil
	}
	switch old, advice := m.oldFolders(), m.cfg.Taker.Advice(); {
	case seen.disk != "":
		return &sysapi.Warning{Kind: "disk", Text: "its disk " + seen.disk, Action: "make room in the node.data of " + name + ", or repair that disk"}
	case old != nil:
		return old
	case at > stage.Joining && m.cfg.Sealer.Status() != nil:
		return &sysapi.Warning{Kind: "unseal", Text: "the cluster was sealed by order", Action: "find out who ordered it in the log; then custodians run `cloakroom unseal`"}
	case advice != "" && (at == stage.Joining || m.cfg.Keys.Present() || !m.cfg.Book.OnlyMember()): // the only node needs an unseal first
		return keptOut(advice, name)
	case at == stage.Joining:
		return unreached(seen.peers, "")
	case seen.removed && at != stage.Pending && !m.cfg.Restoring && !slices.ContainsFunc(seen.peers, func(c contact) bool { return c.HasKeys || c.older }):
		return &sysapi.Warning{Kind: "removed", Text: "it was removed from the cluster, and reaches no member",
			Action: "stop it; to bring it back, start it with a new token from `cloakroom join-token create`"}
	case m.belowFloor():
		return m.waitsForFloor(seen.peers)
	case m.cfg.Keys.Present():
		return m.waitsWithKeys(seen.peers)
	}
	return m.waitsForKeys(seen.peers)
}

const awaitDNS = "wait up to a minute: after a restart, DNS can return the former address of a node"

// keptOut returns the reason of a node that another one refuses, or whose address has changed.
func keptOut(advice, name string) *sysapi.Warning {
	if text, command, found := strings.Cut(advice, ": cloakroom "); found {
		if fact, _, moved := strings.Cut(text, ". Put cluster.advertise back"); moved {
			return &sysapi.Warning{Kind: sysapi.KeptOut, Text: fact, Action: "correct cluster.advertise if the change is a mistake, or else run `cloakroom " + command + "` at a node that has the keys"}
		}
		return &sysapi.Warning{Kind: sysapi.KeptOut, Text: text, Action: "`cloakroom " + command + "`"}
	}
	if handover.IsNameLag(advice) {
		return &sysapi.Warning{Kind: sysapi.KeptOut, Text: advice, Action: awaitDNS}
	}
	if strings.Contains(advice, "at its registered address") {
		return &sysapi.Warning{Kind: sysapi.KeptOut, Text: advice, Action: "make that address lead to " + name + ": check its cluster.listen and cluster.advertise, DNS and the firewalls"}
	}
	return &sysapi.Warning{Kind: sysapi.KeptOut, Text: advice, Action: "run `cloakroom health` at the node that says so, and follow its advice"}
}

// waitsForKeys asks for an unseal only if it knows that no other node has the keys.
func (m *Monitor) waitsForKeys(peers []contact) *sysapi.Warning {
	why := "no other node has the keys"
	switch {
	case m.cfg.Book.OnlyMember():
		why = "it is the only node"
	case m.cfg.Taker.NeedsUnseal():
		return &sysapi.Warning{
			Kind:   sysapi.NoAdmission,
			Text:   "it was down for longer than cluster.handover_window, and the nodes that have the keys are too few to admit it",
			Action: "let custodians give their shares to " + m.cfg.Name + ", with `cloakroom unseal`",
		}
	case slices.ContainsFunc(peers, func(c contact) bool { return c.HasKeys }) && m.cfg.Stage.Get() == stage.Pending:
		return &sysapi.Warning{Kind: "admission", Text: "it waits for a custodian, because it is new or was down for longer than cluster.handover_window", Action: "run `cloakroom nodes admit " + m.cfg.Name + " FINGERPRINT` at another node, with the fingerprint from the log of " + m.cfg.Name}
	case len(peers) > 0 && !slices.ContainsFunc(peers, func(c contact) bool { return c.err == nil }):
		return m.reachesNobody(peers)
	case len(peers) == 0 || slices.ContainsFunc(peers, func(c contact) bool { return c.err != nil || c.HasKeys || c.older }):
		w := unreached(peers, unsealLast)
		if w != nil && m.awaitsNames(peers) {
			w.Action = awaitDNS
		}
		return w
	}
	faults := m.cfg.Unsealer.CommandFaults()
	for _, c := range peers {
		if faults == "" && c.ShareCommands != "" {
			faults = "on " + c.name + ", " + c.ShareCommands
		}
	}
	if faults != "" {
		return &sysapi.Warning{Kind: "share-command", Text: why + " (" + faults + ")", Action: "repair the share command, which the node repeats within a minute; if you cannot, run `cloakroom unseal`"}
	}
	return &sysapi.Warning{Kind: "unseal", Text: why, Action: "custodians must run `cloakroom unseal`"}
}

// A node that got its keys from a stopping one cannot pass them on until the directory has a majority again.
const unsealLast = "; it needs an unseal only if all other nodes are stopped or sealed, or if none of them becomes ready"

// reachesNobody returns the reason of a sealed node whose calls have all failed. If it was removed while it was down,
// it does not know that, and the nodes that it knows may have been removed too.
func (m *Monitor) reachesNobody(peers []contact) *sysapi.Warning {
	w, name := unreached(peers, unsealLast), m.cfg.Name
	ifRemoved := "if `cloakroom nodes list` at a running node shows " + name + " as removed, stop it, or start it with a new join token"
	if slices.ContainsFunc(m.cfg.Members.Known(), func(n directory.NodeInfo) bool { return n.Name == name && n.Emptying() }) {
		w.Text, w.Action = "it was drained and may have been removed since; "+w.Text, "the present members must run and be reachable"+unsealLast
	}
	w.Action = ifRemoved + "; otherwise " + w.Action
	return w
}

// waitsWithKeys names the step at which the start stands, and a node that may hold it up.
func (m *Monitor) waitsWithKeys(peers []contact) *sysapi.Warning {
	step, view := "it waits for a majority of the directory to register it", m.cfg.Cluster.Directory()
	if view.Restoring() && m.registered(view) {
		return m.waitsForRestore(view, peers)
	} else if m.cfg.Restoring {
		step = "it restores the backup"
	} else if m.cfg.Cluster.OutOfMemory() {
		_, limit := m.cfg.Memory.Arena().Free()
		return &sysapi.Warning{Kind: "memory", Text: fmt.Sprintf("its data does not fit into its %d MiB of record memory", mebibytes(limit)),
			Action: "nothing is lost: restart " + m.cfg.Name + " with a higher memory.limit or, if that is not set, on a machine with more memory"}
	} else if m.registered(view) {
		step = "it waits for the shards to load their logs and elect leaders"
	} else if m.cfg.Cluster.LacksDirectory() && m.cfg.Book.OnlyMember() {
		return &sysapi.Warning{Kind: "directory-lost", Text: sysapi.NoDirectory, Action: "keep its folder, and run `cloakroom recover --from BACKUP`"}
	}
	if w := unreached(peers, "; if most nodes are gone for good, see `cloakroom recover --help`"); w != nil {
		w.Text = step + ", but " + w.Text
		if m.awaitsNames(peers) {
			w.Action = awaitDNS
		}
		return w
	}
	if w, wrong := m.clocks().wrong()[m.cfg.Name]; wrong { // the others refuse a certificate that was signed at a very wrong time
		w.Text = step + ", and " + w.Text
		return &w
	}
	if w := sealedPeer(step, peers); w != nil {
		return w
	}
	free, limit := m.cfg.Memory.Arena().Free()
	return &sysapi.Warning{Kind: "loading", Text: step + loadedText(limit-free),
		Action: "wait; if this lasts, check that the other nodes can connect to " + m.cfg.Cluster.Addr()}
}

// sealedPeer adds to step what the first sealed node waits for. It returns nil if there is none.
func sealedPeer(step string, peers []contact) *sysapi.Warning {
	for _, c := range peers {
		if w := c.WaitsFor; w != nil && !c.HasKeys && w.Kind != "unseal" { // "unseal" is outdated, now that this node has the keys
			return &sysapi.Warning{Kind: w.Kind, Text: step + ", but " + c.name + " is sealed, and " + w.Text, Action: w.Action}
		}
	}
	return nil
}

// awaitsNames reports whether DNS caches explain all failed calls of a node that has just started, and reaches another
// that has the keys. In a rolling restart, the node before it has a new IP address too.
func (m *Monitor) awaitsNames(peers []contact) bool {
	unexplained := slices.ContainsFunc(peers, func(c contact) bool { return c.err != nil && !c.named })
	clusterRuns := slices.ContainsFunc(peers, func(c contact) bool { return c.HasKeys })
	return m.justStarted() && clusterRuns && !unexplained
}

// justStarted reports whether DNS caches may still have what they had at this node's start.
func (m *Monitor) justStarted() bool { return time.Since(m.created) < cluster.DNSCacheTime }

// loadedText shows the progress of a start. It changes only every 256 MiB, because each change is logged.
func loadedText(bytes int64) string {
	const step = 256 << 20
	if bytes < step {
		return ""
	}
	return fmt.Sprintf(", and has loaded over %d MiB of records", mebibytes(bytes/step*step))
}

// registered reports whether view knows the present run of this node.
func (m *Monitor) registered(view *directory.View) bool {
	own, _ := view.Node(m.cfg.Name)
	return own.Incarnation == m.cfg.Cluster.Incarnation()
}

// unreached lists the failed calls, with the remedy for each kind and then lastResort. It returns nil if none has failed.
func unreached(peers []contact, lastResort string) *sysapi.Warning {
	var texts, actions []string
	kind := ""
	for _, c := range peers {
		if c.err != nil {
			w := callFault(c.name, c.err)
			kind, texts = cmp.Or(kind, w.Kind), append(texts, w.Text)
			if !slices.Contains(actions, w.Action) {
				actions = append(actions, w.Action)
			}
		}
	}
	if kind == "" {
		return nil
	}
	return &sysapi.Warning{Kind: kind, Text: strings.Join(texts, ", and "), Action: strings.Join(actions, "; ") + lastResort}
}

// callFault explains why a call to the cluster port of another node has failed.
func callFault(whom string, err error) sysapi.Warning {
	_, lookup := errors.AsType[*net.DNSError](err)
	_, foreign := errors.AsType[x509.UnknownAuthorityError](err)
	dial, _ := errors.AsType[*net.OpError](err)
	switch {
	case lookup:
		return sysapi.Warning{Kind: "dns", Text: "it cannot look up " + whom, Action: "repair DNS on the machine that waits, or create the missing name"}
	case dates.Refused(err) != nil:
		return sysapi.Warning{Kind: healthcode.Clock.String(), Text: "the certificate of " + whom + " is not valid at this time",
			Action: "compare the clocks of both machines, and correct the wrong one"}
	case foreign || errors.Is(err, cluster.ErrPin):
		return sysapi.Warning{Kind: "other-cluster", Text: "another cluster or service answers in place of " + whom, Action: "stop what answers there, or correct the address"}
	case errors.Is(err, syscall.ECONNREFUSED):
		return sysapi.Warning{Kind: "network", Text: whom + " refuses the connection", Action: "start that node; if it runs, check its cluster.listen and the firewalls"}
	case errors.Is(err, context.DeadlineExceeded) || dial != nil && dial.Op == "dial":
		return sysapi.Warning{Kind: "network", Text: whom + " does not answer", Action: "start that machine, or open its cluster port in the firewalls"}
	}
	return sysapi.Warning{Kind: "handshake", Text: "the handshake with " + whom + " fails", Action: "check that this is its cluster port, compare the clocks, and read its log"}
}
