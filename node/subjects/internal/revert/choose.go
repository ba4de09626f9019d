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
func (r *run) choose(ctx context.Context) error {
	if slices.ContainsFunc(r.people, func(p *person) bool { return r.before(p.first) != r.before(p.last) }) {
		since := r.sent[0].Completed.Add(-time.Minute) // a backup lacks what was written while it ran
		if first := r.firstChange(); first.Before(since) {
			since = first
		}
		if _, err := r.search(ctx, since); err != nil {
			return err
		}
	}
	r.from = map[cloakroom.Token]int{}
	for _, p := range r.people {
		earliest := r.before(p.first)
		r.from[p.Token] = earliest
		for _, number := range r.rules.Declared {
			token, err := r.Records.Token(number, p.id)
			if err != nil {
				return err
			}
			chosen, w := earliest, p.history.Field(r.rules.ByNumber[number].Name)
			damage := w.DamageAfter()
			if r.order.Overwrite && len(w.Damage) > 0 {
				damage = w.Damage[0]
			}
			if (w.Ended != 0 || earliest < 0) && damage != 0 {
				// After earlier damage, a backup is good only if it has the write that has corrected the field.
				if later := r.before(time.UnixMicro(damage)); later > chosen && (damage == w.Damage[0] || r.sent[later].Completed.UnixMicro() > w.Ended) {
					chosen = later
				}
			}
			r.from[token], r.from[p.Token] = chosen, max(chosen, r.from[p.Token])
		}
	}
	return nil
}

func (r *run) firstChange() time.Time {
	return slices.MinFunc(r.people, func(a, b *person) int { return a.first.Compare(b.first) }).first
}

func (r *run) before(t time.Time) int { return sysapi.LastBefore(r.sent, t) }

// backupOf returns the backup from which a record comes, or nil if there is none that can be used.
func (r *run) backupOf(token cloakroom.Token) *backup.Archive {
	if i := r.from[token]; i >= 0 {
		return r.backups[i]
	}
	return nil
}
