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
// has written since comes from a later backup, if there is one between that write and the damage to the field.
func (r *run) choose(ctx context.Context) error {
	if len(r.sent) > 1 && slices.ContainsFunc(r.people, func(p *person) bool { return r.before(p.first) != r.before(p.last) }) {
		if _, err := r.search(ctx, r.sent[0].Completed.Add(-time.Minute)); err != nil { // a backup lacks what was written while it ran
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
			if damage := w.DamageAfter(); w.Ended != 0 && damage != 0 {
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

func (r *run) before(t time.Time) int { return sysapi.LastBefore(r.sent, t) }

// backupOf returns the backup from which a record comes, or nil if there is none that can be used.
func (r *run) backupOf(token cloakroom.Token) *backup.Archive {
	if i := r.from[token]; i >= 0 {
		return r.backups[i]
	}
	return nil
}
