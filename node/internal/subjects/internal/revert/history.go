package revert

import (
	"cmp"
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/audittrail"
)

// history is what the audit logs say about a person. Its methods convert the microseconds that nodes exchange.
type history audittrail.History

// writes is [audittrail.Writes]. A time is zero if there is no such write.
type writes struct {
	began, ended time.Time   // of the last write that is no damage
	damage       []time.Time // in order
	damageAfter  time.Time   // the first damage after that write
}

func writesOf(w audittrail.Writes) writes {
	at := func(microseconds int64) (t time.Time) {
		if microseconds != 0 {
			t = time.UnixMicro(microseconds)
		}
		return t
	}
	times := writes{began: at(w.Began), ended: at(w.Ended), damageAfter: at(w.DamageAfter())}
	for _, began := range w.Damage {
		times.damage = append(times.damage, at(began))
	}
	return times
}

func (h history) field(name string) writes { return writesOf(audittrail.History(h).Field(name)) }

// erasure returns the requests for erasure. open says that one of them is no damage, and that nobody has cancelled it.
func (h history) erasure() (requests writes, open bool) {
	requested, cancelled := audittrail.History(h).Erasures()
	return writesOf(requested), writesOf(requested).ended.After(writesOf(cancelled).began)
}

// unfinished reports whether a call of that action has an unknown outcome.
func (h history) unfinished(action string) bool { return slices.Contains(h.Actions, action+"?") }

// search returns the people's histories since a time, and the gaps of the audit logs.
func (c *call) search(ctx context.Context, people []*person, since time.Time) (map[*person]history, []sysapi.AuditGap, error) {
	var damage []audittrail.Damage
	owners, merged := map[cloakroom.Pseudonym]*person{}, map[*person]history{}
	for token, p := range byToken(people) {
		id, err := c.Records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return nil, nil, err
		}
		owners[id] = p
		for _, d := range p.rows {
			damage = append(damage, audittrail.Damage{ID: id, Principal: d.Principal, First: d.First.UnixMicro(), Last: d.Last.UnixMicro()})
		}
	}
	histories, gaps := c.Gate.Trail.Histories(ctx, since, damage)
	for id, h := range histories {
		merged[owners[id]] = history(h.Merge(audittrail.History(merged[owners[id]])))
	}
	return merged, gaps, nil
}

// acceptGaps adds gaps to the answer if the order accepts them. Otherwise it returns an error that names the risk.
func (c *call) acceptGaps(gaps []sysapi.AuditGap, risk string) error {
	for _, gap := range gaps {
		if !c.order.AcceptGaps {
			return cloakroom.Because(cloakroom.ErrState, "the audit logs have a gap, so a revert could "+risk+". "+
				cmp.Or(gap.Node, "cluster")+": "+gap.Detail+". Start a node that is down, or accept the risk with --accept-gaps")
		} else if !slices.Contains(c.answer.Gaps, gap) {
			c.answer.Gaps = append(c.answer.Gaps, gap)
		}
	}
	return nil
}
