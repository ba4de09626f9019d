package expiry

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/audit"
	"cloakroom/node/internal/access"
)

// wipeBatch is a list of commands, with the fields whose values each command wipes.
type wipeBatch struct {
	commands []command.Command
	fields   [][]*access.Field
}

func (w *wipeBatch) add(c command.Command, fields []*access.Field) {
	w.commands, w.fields = append(w.commands, c), append(w.fields, fields)
}

// Wiped returns how many expired subjects and values this node has wiped as a leader since it started.
func (s *Sweeper) Wiped() (subjects, values uint64) { return s.subjects.Load(), s.values.Load() }

// wipe proposes the commands, and counts and audits those that the shard applied. A broken audit log does not
// stop it, because that must not delay wiping.
func (s *Sweeper) wipe(ctx context.Context, shard cloakroom.ShardID, w *wipeBatch) error {
	results, _, err := s.Cluster.Propose(ctx, shard, w.commands)
	if err != nil {
		return err
	}
	subjects, values := 0, make(map[*access.Field]int)
	for i := range results {
		if results[i].Code != command.Done {
			continue
		}
		if w.commands[i].Flags&command.HasExpected == 0 {
			subjects++
		}
		for _, f := range w.fields[i] {
			values[f]++
		}
	}
	for f, n := range values {
		s.note(audit.Entry{Action: "expire-values", Fields: []string{f.Name}}, n)
		s.values.Add(uint64(n))
	}
	if subjects > 0 {
		s.note(audit.Entry{Action: "expire-subjects"}, subjects)
		s.subjects.Add(uint64(subjects))
	}
	return nil
}

func (s *Sweeper) note(entry audit.Entry, count int) {
	entry.Asked, entry.Found, entry.Outcome = count, count, "ok"
	if err := s.Gate.Log.Write(context.Background(), &entry); err != nil {
		s.Logger.Warn("an expiry could not be recorded", "error", err)
	}
}
