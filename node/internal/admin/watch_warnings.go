package admin

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/stage"
)

// OwnWarnings lists the problems that this node has noticed, such as expiring certificates, an implausible time, a failing
// audit log, exposed files, unusually many writes, and refusals for lack of memory or budget. The directory's leader adds
// problems of the whole cluster, such as a stuck key rotation. OwnWarnings needs no keys.
func (m *Monitor) OwnWarnings() (list []cluster.Warning) {
	for _, w := range slices.Concat(m.endingCertificates(), m.wrongTime()) {
		list = append(list, cluster.Warning(w))
	}
	if trouble := m.cfg.Audit.Trouble(); trouble != "" {
		list = append(list, cluster.Warning{Kind: healthcode.Audit.String(), Text: "the audit log of " + m.cfg.Name + " " + trouble,
			Action: "make room on its disk, or repair it"})
	}
	for _, w := range m.cfg.Memory.Warnings() {
		list = append(list, cluster.Warning{Kind: healthcode.MemoryProtection.String(), Text: "on " + m.cfg.Name + ", " + w.Text, Action: w.Action})
	}
	return slices.Concat(list, m.refusingShards(), m.fileWarnings(), m.historyWarnings(), m.manyFlags(), m.memoryWarnings(),
		m.writeWarnings(), m.budgetWarnings(), m.stuckRotation(), m.unsafeTokens(), m.busyPrincipal(), m.setAsideLogs(), m.stalledIndex(),
		m.unknownZone(), m.stalePlatformKeys())
}

func (m *Monitor) stalePlatformKeys() []cluster.Warning {
	if m.cfg.Stage.Get() != stage.Ready {
		return nil
	}
	return m.cfg.PlatformKeys.Warnings()
}

// unknownZone reports a pod without a zone, once it matters which nodes have the three replicas of a shard.
func (m *Monitor) unknownZone() []cluster.Warning {
	unknown := m.cfg.Network != nil && m.cfg.Network.ZoneUnknown
	if !unknown || m.cfg.Stage.Get() != stage.Ready || m.cfg.Cluster.Directory().JoinedNodes() <= 3 {
		return nil
	}
	return []cluster.Warning{{Kind: healthcode.ZoneUnknown.String(),
		Text:   m.cfg.Name + " does not know its zone, so the loss of one zone may stop shards",
		Action: `give its pod a zone, as "Zones" in docs/operate/kubernetes.md says; with only one zone, set the chart's value zones=false`}}
}

// refusingShards reports the shards that have refused all writes for a minute.
func (m *Monitor) refusingShards() []cluster.Warning {
	if m.cfg.Stage.Get() != stage.Ready {
		return nil
	}
	shards, reason := m.cfg.Cluster.RefusingShards()
	if len(shards) == 0 {
		return nil
	}
	which := fmt.Sprintf("shard %d", shards[len(shards)-1])
	if len(shards) > 1 {
		which += fmt.Sprintf(" and %d more", len(shards)-1)
	}
	return []cluster.Warning{{Kind: healthcode.WritesRefused.String(),
		Text:   fmt.Sprintf("at %s, all writes to %s have failed for over a minute (%v)", m.cfg.Name, which, reason),
		Action: "read the log of the leader that `cloakroom shards list` shows, and remove the cause"}}
}

// busyPrincipal names the principal whose large requests have recently waited or been refused most.
func (m *Monitor) busyPrincipal() []cluster.Warning {
	name, delays := m.cfg.Turns.Busiest()
	if name == "" {
		return nil
	}
	text := fmt.Sprintf("large requests of %s queue at %s: in the last minute, %d waited long and %d were refused",
		name, m.cfg.Name, delays.Waited, delays.Refused)
	return []cluster.Warning{{Kind: healthcode.BusyPrincipal.String(), Text: text,
		Action: "let its program send fewer requests at the same time"}}
}

// stuckRotation reports a rotation that has been in one phase for too long. Only the directory's leader reports it.
func (m *Monitor) stuckRotation() []cluster.Warning {
	if m.cfg.Stage.Get() != stage.Ready || !m.cfg.Cluster.Budgets().Leads() || m.cfg.Cluster.Directory().Keys.Phase == directory.Idle {
		return nil
	}
	s := m.cfg.Rotator.Status()
	if !s.Stuck {
		return nil
	}
	return []cluster.Warning{{Kind: healthcode.RotationStuck.String(),
		Text:   fmt.Sprintf("the key rotation has been in the phase %s since %s", s.Phase, dates.Stamp(s.Since)),
		Action: "`cloakroom keys show` says what it waits for"}}
}

// manyFlags warns of a kind of flag that has reached 80% of its limit. Only the directory's leader reports it.
func (m *Monitor) manyFlags() []cluster.Warning {
	if m.cfg.Stage.Get() != stage.Ready || !m.cfg.Cluster.Budgets().Leads() {
		return nil
	}
	view := m.cfg.Cluster.Directory()
	what, count, limit := view.Flags.Fullest(view.Settings.Level)
	if count <= limit/5*4 {
		return nil
	}
	return []cluster.Warning{{Kind: healthcode.FlagsNearlyFull.String(), Text: fmt.Sprintf("the cluster has %d of at most %d %s", count, limit, what),
		Action: "lift those that you no longer need"}}
}

// memoryWarnings reports what this node cannot do for lack of record memory.
func (m *Monitor) memoryWarnings() []cluster.Warning {
	list := append(m.refusedWrites(), m.unfinishedIndex()...)
	for i := range list {
		if m.cfg.Memory.Arena().Reclaimable() > 0 {
			list[i].Action = sysapi.AwaitCompaction
		}
	}
	return list
}

// unfinishedIndex reports a search index that waits for memory.
func (m *Monitor) unfinishedIndex() []cluster.Warning {
	service, waits := m.cfg.Service(), func(f sysapi.FieldIndex) bool { return f.State == "no-memory" }
	if service == nil || m.cfg.Stage.Get() != stage.Ready || !slices.ContainsFunc(service.subjects.SearchStatus().Search, waits) {
		return nil
	}
	return []cluster.Warning{{Kind: healthcode.SearchIndex.String(),
		Text:   m.cfg.Name + " has too little record memory to finish its search index, so searches may be incomplete",
		Action: "raise its memory.limit and restart it, or turn `search` off for a field"}}
}

// refusedWrites reports a write that this node has just refused for lack of memory.
func (m *Monitor) refusedWrites() []cluster.Warning {
	if m.cfg.Stage.Get() != stage.Ready {
		return nil
	}
	err := m.cfg.Cluster.MemoryRefusal()
	if err == nil {
		return nil
	}
	return []cluster.Warning{{Kind: healthcode.MemoryFull.String(),
		Text:   fmt.Sprintf("%s has refused writes in the last ten seconds (%v)", m.cfg.Name, err),
		Action: "send smaller batches; if this lasts, raise memory.limit of the full node and restart it, or erase subjects"}}
}

func (m *Monitor) wrongTime() []sysapi.Warning {
	if now := m.cfg.Now(); now.Before(dates.Earliest()) {
		return []sysapi.Warning{{Kind: healthcode.Clock.String(), Text: fmt.Sprintf("the clock of %s shows %s", m.cfg.Name, dates.Stamp(now)),
			Action: "set it"}}
	}
	if m.cfg.Stage.Get() != stage.Ready {
		return nil
	}
	ahead := m.cfg.Cluster.TimeAhead()
	if ahead == 0 {
		return nil
	}
	return []sysapi.Warning{{Kind: healthcode.Clock.String(),
		Action: "check the clocks; if they are right, that time goes back within an hour",
		Text:   fmt.Sprintf("values on %s expire by a time that is %s the clocks", m.cfg.Name, dates.Offset(ahead))}}
}

func (m *Monitor) endingCertificates() []sysapi.Warning {
	list := m.cfg.Certs.Warnings()
	if text := dates.ChainEnding(m.cfg.APIChain(), m.cfg.Now()); text != "" {
		list = append(list, sysapi.Warning{Kind: healthcode.Certificate.String(), Text: fmt.Sprintf("in api.tls.cert of %s, %s", m.cfg.Name, text),
			Action: "replace the file"})
	}
	return list
}

// WatchDates logs certificates that expire soon and an implausible time, until ctx ends. It logs a problem
// when it appears, and then daily.
func (m *Monitor) WatchDates(ctx context.Context) {
	certificates := reminder{message: "a certificate needs attention", over: "the certificates are in order again"}
	clock := reminder{message: "the time needs attention", over: "the time is in order again"}
	update := func() {
		clock.update(m.cfg.Logger, m.cfg.Uptime(), m.wrongTime())
		certificates.update(m.cfg.Logger, m.cfg.Uptime(), m.endingCertificates())
	}
	update()
	wait.Every(ctx, 10*time.Second, update)
}

// reminder repeats a warning once a day while there are reasons for it.
type reminder struct {
	message, over string
	reasons       int           // number of reasons at the last check
	told          time.Duration // the node's uptime when the warning was last logged
}

func (r *reminder) update(log *slog.Logger, uptime time.Duration, reasons []sysapi.Warning) {
	switch {
	case len(reasons) == 0 && r.reasons > 0:
		log.Info(r.over)
	case len(reasons) > r.reasons || uptime-r.told >= 24*time.Hour:
		r.told = uptime
		for _, reason := range reasons {
			log.Warn(r.message, "reason", reason.Text, "action", reason.Action)
		}
	}
	r.reasons = len(reasons)
}

func (m *Monitor) hasShareInFolder() bool {
	_, err := os.Stat(m.cfg.ShareInFolder)
	return err == nil
}

// fileWarnings warns about share files on this machine, and secret files that other users can read.
func (m *Monitor) fileWarnings() (list []cluster.Warning) {
	if have, needed := m.cfg.Unsealer.OwnShares(); have > 0 {
		text := m.cfg.Name + " can open itself with its share files or commands, without custodians"
		if have < needed {
			text = fmt.Sprintf("%s has %d of the %d shares of an unseal in files or commands", m.cfg.Name, have, needed)
		}
		list = append(list, cluster.Warning{Kind: healthcode.ShareFiles.String(), Text: text, Action: "guard that machine as you would guard the shares"})
	}
	if m.cfg.Unsealer.HasStaleShares() {
		list = append(list, cluster.Warning{Kind: healthcode.ShareFiles.String(),
			Text:   m.cfg.Name + " was started with share files or commands of other shares than the current ones",
			Action: "give it the current shares, and restart it"})
	}
	if m.cfg.ShareInFolder != "" && m.inFolder.Get(m.hasShareInFolder) {
		list = append(list, cluster.Warning{Kind: healthcode.ShareFiles.String(),
			Text:   "on " + m.cfg.Name + ", the share " + m.cfg.ShareInFolder + " lies beside the data, so a copy of that folder shows everybody, and a lost disk takes the share with it",
			Action: "move the file to another disk, and start `up` once with --share-file and its new path"})
	}
	for _, e := range m.exposed.Get(m.cfg.Exposed) {
		list = append(list, cluster.Warning{Kind: healthcode.Permissions.String(), Text: "on " + m.cfg.Name + ", " + e.Text, Action: e.Action})
	}
	return list
}
