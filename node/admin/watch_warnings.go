package admin

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"cloakroom/cluster"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/stage"
)

// OwnWarnings lists the problems that only this node can see: expiring certificates, an implausible time,
// a failing audit log, exposed files, and refusals for lack of memory or budget. It needs no keys.
func (d *Desk) OwnWarnings() (list []cluster.Warning) {
	for _, w := range slices.Concat(d.endingCertificates(), d.wrongTime()) {
		list = append(list, cluster.Warning(w))
	}
	if trouble := d.cfg.Audit.Trouble(); trouble != "" {
		list = append(list, cluster.Warning{Kind: sysapi.WarnAudit, Text: "the audit log of " + d.cfg.Name + " " + trouble, Action: "make room on its disk, or repair it"})
	}
	return slices.Concat(list, d.fileWarnings(), d.refusedWrites(), d.budgetWarnings())
}

// refusedWrites reports a write that this node has just refused for lack of memory.
func (d *Desk) refusedWrites() []cluster.Warning {
	if d.cfg.Stage.Get() != stage.Ready {
		return nil
	}
	err := d.cluster.MemoryRefusal()
	if err == nil {
		return nil
	}
	return []cluster.Warning{{Kind: sysapi.WarnMemoryFull, Text: fmt.Sprintf("%s has refused writes in the last ten seconds (%v)", d.cfg.Name, err),
		Action: "send smaller batches; if this lasts, raise memory.limit of the full node and restart it, or erase subjects"}}
}

func (d *Desk) wrongTime() []sysapi.Warning {
	if now := d.cfg.Now(); now.Before(dates.Earliest()) {
		return []sysapi.Warning{{Kind: sysapi.WarnClock, Text: fmt.Sprintf("the clock of %s shows %s", d.cfg.Name, dates.Stamp(now)), Action: "set it"}}
	}
	if d.cfg.Stage.Get() != stage.Ready {
		return nil
	}
	ahead, remedy := d.cluster.TimeAhead(), "that time goes back within an hour, once all nodes are up and upgraded"
	if ahead == 0 {
		return nil
	}
	if d.cluster.Directory().Settings.Level == 0 {
		remedy = "raise the cluster's level to let that time go back"
	}
	return []sysapi.Warning{{Kind: sysapi.WarnClock, Action: "check the clocks; if they are right, " + remedy,
		Text: fmt.Sprintf("values on %s expire by a time that is %s the clocks", d.cfg.Name, dates.Offset(ahead))}}
}

func (d *Desk) endingCertificates() []sysapi.Warning {
	list := d.cfg.Door.EndingCertificates()
	if text := dates.ChainEnding(d.cfg.APIChain(), d.cfg.Now()); text != "" {
		list = append(list, sysapi.Warning{Kind: sysapi.WarnCertificate, Text: fmt.Sprintf("in api.tls.cert of %s, %s", d.cfg.Name, text), Action: "replace the file"})
	}
	return list
}

// WatchDates logs certificates that expire soon and an implausible time, until ctx ends. It logs a problem
// when it appears, and then daily.
func (d *Desk) WatchDates(ctx context.Context) {
	certificates := reminder{message: "a certificate needs attention", over: "the certificates are in order again"}
	clock := reminder{message: "the time needs attention", over: "the time is in order again"}
	update := func() {
		clock.update(d.cfg.Logger, d.cfg.Uptime(), d.wrongTime())
		certificates.update(d.cfg.Logger, d.cfg.Uptime(), d.endingCertificates())
	}
	update()
	wait.Every(ctx, 10*time.Second, update)
}

// reminder repeats a warning once a day while there are reasons for it.
type reminder struct {
	message, over string
	reasons       int           // at the last check
	told          time.Duration // uptime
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
