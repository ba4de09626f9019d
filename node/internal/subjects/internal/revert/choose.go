package revert

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
)

// choose decides from which backup each record comes. That is the last one before the person's first change. A field that somebody
// has written since comes from a later backup, if there is one between that write and the damage to the field. So does any
// field of a person whose first change is older than every backup.
func (g *gatherer) choose(ctx context.Context) (err error) {
	var histories map[*person]history
	if slices.ContainsFunc(g.people, func(p *person) bool { return g.before(p.first()) != g.before(p.last()) }) {
		since := g.sent[0].Completed.Add(-time.Minute) // a backup lacks what was written while it ran
		if first := g.firstChange(); first.Before(since) {
			since = first
		}
		if histories, _, err = g.search(ctx, g.people, since); err != nil { // with gaps, a history has no times of damage
			return err
		}
	}
	g.from = map[cloakroom.RecordToken]int{}
	for _, p := range g.people {
		earliest := g.before(p.first())
		g.from[p.Token] = earliest
		for _, number := range g.rules.Declared {
			token, err := g.Records.Token(number, p.id)
			if err != nil {
				return err
			}
			chosen := chooseBackup(g.sent, earliest, histories[p].field(g.rules.ByNumber[number].Name), g.order.Overwrite)
			g.from[token], g.from[p.Token] = chosen, max(chosen, g.from[p.Token])
		}
	}
	return nil
}

func chooseBackup(sent []sysapi.RevertBackup, earliest int, w writes, overwrite bool) int {
	damage := w.damageAfter
	if overwrite && len(w.damage) > 0 {
		damage = w.damage[0]
	}
	if w.ended.IsZero() && earliest >= 0 || damage.IsZero() {
		return earliest
	}
	// After earlier damage, a backup is good only if it has the write that has corrected the field.
	if later := sysapi.LastBefore(sent, damage); later > earliest && (damage.Equal(w.damage[0]) || sent[later].Completed.After(w.ended)) {
		return later
	}
	return earliest
}

func (g *gatherer) firstChange() time.Time {
	return slices.MinFunc(g.people, func(a, b *person) int { return a.first().Compare(b.first()) }).first()
}

func (g *gatherer) before(t time.Time) int { return sysapi.LastBefore(g.sent, t) }

// backupOf returns the backup from which a record comes, or nil if there is none that can be used.
func (g *gatherer) backupOf(token cloakroom.RecordToken) *backup.Archive {
	if i := g.from[token]; i >= 0 {
		return g.backups[i]
	}
	return nil
}
