package state

import (
	"errors"
	"fmt"
	"math"

	"cloakroom/cluster/command"
	"cloakroom/internal/feature"
)

// commandsPerLock is how many commands are applied each time the write lock is taken.
// A read waits about 50 µs for that many.
const commandsPerLock = 32

// ErrUnknownCommand means that a newer program wrote a command. From cluster level 2 on it stops the
// machine, because other replicas may have applied the command.
var ErrUnknownCommand = errors.New("this program does not know the command: upgrade it")

// Apply applies one log entry, a decrypted batch, and appends one result per command to results.
// A batch with a broken frame gets a single Malformed result. The effect depends only on the log.
//
// index must be higher than that of the previous entry. An error means that this replica could not do
// what the others did: it ran out of memory, does not know a command, or the log went backwards.
// The machine then stops, and every later Apply returns the same error.
func (m *Machine) Apply(index uint64, batch []byte, results []command.Result) ([]command.Result, error) {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	if m.failed != nil {
		return results, m.failed
	}
	if index <= m.applied {
		return results, m.fail(fmt.Errorf("apply entry %d: the log went back from %d", index, m.applied))
	}
	hash := m.digest.next(m.hash, index, batch)
	if feature.Level(m.level).StopAtUnknown() && command.UnknownBatch(batch) {
		return results, m.fail(fmt.Errorf("apply entry %d: %w", index, ErrUnknownCommand))
	}
	items, err := command.OpenBatch(batch)
	if err != nil {
		results = append(results, command.Result{Code: command.Malformed})
	}
	for items.Len() > 0 {
		if results, err = m.applyChunk(&items, results); err != nil {
			return results, m.fail(fmt.Errorf("apply entry %d: %w", index, err))
		}
	}
	m.mu.Lock()
	m.applied = index
	m.hash = hash
	if m.wrote {
		m.changed = index
		m.wrote = false
	}
	if m.backedUp == nil || index > m.backedUp() {
		m.overwrites += m.overwrote
	}
	m.overwrote = 0
	m.mu.Unlock()
	m.notifyWatcher(index)
	return results, nil
}

// fail stops the machine permanently and returns err.
func (m *Machine) fail(err error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failed = err
	return err
}

// applyChunk applies the next commandsPerLock items under one acquisition of mu. It decodes them and
// prefetches their buckets before it takes mu. That is safe because only the holder of applyMu
// changes which buckets the index has.
func (m *Machine) applyChunk(items *command.Batch, results []command.Result) ([]command.Result, error) {
	commands := m.commands[:min(items.Len(), commandsPerLock)]
	defer clearCommands(commands)
	var valid, unknown [commandsPerLock]bool
	for i := range commands {
		item, _ := items.Next()
		valid[i] = command.Decode(item, &commands[i]) == nil
		if valid[i] {
			m.index.prefetchCommand(&commands[i])
		} else {
			unknown[i] = command.Unknown(item)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range commands {
		result := command.Result{Code: command.Malformed}
		var err error
		if valid[i] {
			result, err = m.applyCommand(&commands[i])
		}
		fromNewerProgram := unknown[i] || result.Code == command.Unsupported
		if fromNewerProgram && feature.Level(m.level).StopAtUnknown() {
			return results, ErrUnknownCommand
		}
		if err != nil {
			return results, err
		}
		results = append(results, result)
	}
	return results, nil
}

// clearCommands zeroes commands but keeps the capacity of their slices. Otherwise they would keep
// their batch alive, and show which subjects arrived together.
func clearCommands(commands []command.Command) {
	for i := range commands {
		c := &commands[i]
		clear(c.Fields)
		clear(c.Links)
		clear(c.Reserved)
		*c = command.Command{Fields: c.Fields[:0], Links: c.Links[:0], Reserved: c.Reserved[:0]}
	}
}

// applyCommand applies one command. The caller holds applyMu and mu.
func (m *Machine) applyCommand(c *command.Command) (command.Result, error) {
	switch c.Kind {
	case command.Time, command.Level, command.RaiseEpoch: // a leader sends them again after the shard's restart from a backup
	default:
		m.wrote = true
	}
	switch c.Kind {
	case command.Time:
		m.time = max(m.time, c.Value)
		return command.Result{Code: command.Done}, nil
	case command.Rewind:
		m.time = min(m.time, c.Value)
		return command.Result{Code: command.Done}, nil
	case command.Level:
		known := c.Value >= command.FirstLevel && c.Value <= command.LastLevel
		if c.Value != 0 && !known {
			return command.Result{Code: command.Unsupported}, nil
		}
		m.schema = max(m.schema, c.SchemaEpoch)
		m.level = max(m.level, uint32(c.Value))
		return command.Result{Code: command.Done}, nil
	case command.Rewrap:
		return command.Result{Code: command.Done}, m.rewrap(c)
	case command.RaiseEpoch:
		return command.Result{Code: m.raiseEpoch(c)}, nil
	case command.Hold, command.Announce, command.Release:
		c.SchemaEpoch = m.schema // these commands write no field, so they skip the schema check
		return m.applyToSubject(c)
	case command.Forward, command.Unforward:
		return m.forward(c)
	case command.Put, command.Merge, command.Erase, command.Expire, command.Bind, command.Touch, command.Reseal:
		return m.applyToSubject(c)
	default:
		return command.Result{Code: command.Unsupported}, nil
	}
}

// applyToSubject decides a command for one subject, and executes it unless it is refused. In either case it removes
// c.Reserved, the reservations of the unique values that the command writes. If one is gone, another write may have the
// value by now, so the command is refused.
func (m *Machine) applyToSubject(c *command.Command) (command.Result, error) {
	unreserved, err := m.removeReservations(c.Reserved)
	if err != nil {
		return command.Result{}, err
	}
	if c.SchemaEpoch < m.schema {
		return command.Result{Code: command.StaleSchema}, nil
	}
	if m.tooOld(c) {
		return command.Result{Code: command.OldEpoch}, nil
	}
	m.schema = c.SchemaEpoch
	b := m.plan.begin(m, c)
	if m.plan.kindMismatch {
		return command.Result{Code: command.Malformed}, nil
	}
	b.first, b.repeated = m.superseded.find(&c.Subject, c.KeyTag)
	now := m.seconds()
	d := decide(c, &b, now)
	d = applySignUp(c, &b, d, now)
	d = enforceHold(c, &b, d)
	if unreserved && !d.refused {
		d = refuse(command.Unreserved)
	}
	if d.refused {
		r := result(d.code, &b.subject)
		if d.code == command.Replayed {
			r.Version = c.Version // the version of the first attempt, even after later writes
		}
		if d.code == command.TagConflict && !sameKey(c, &b.subject) {
			r.Version = b.first
		}
		return r, nil
	}
	last := supersededWrite{supersededKey{c.Subject, b.subject.KeyTag}, b.subject.Version}
	if err := m.plan.execute(m, c, &b, &d); err != nil {
		return command.Result{}, err
	}
	m.counts.add(m.plan.counts)
	if b.exists {
		m.overwrote++
	}
	// Remember the idempotency key of the write that this one supersedes, so that its retry is still recognized.
	keyReplaced := last.tag != (command.KeyTag{}) && d.after.KeyTag != last.tag
	subjectRemains := d.keepRecord && !d.after.Erased
	if keyReplaced && subjectRemains {
		m.superseded.add(last)
	}
	return result(d.code, &d.after), nil
}

func result(code command.Code, s *command.SubjectRecord) command.Result {
	return command.Result{Code: code, Version: s.Version, Expiry: s.Expiry, Domain: s.Domain}
}

// seconds returns the shard time in unix seconds.
func (m *Machine) seconds() uint32 {
	return uint32(min(m.time/1000, math.MaxUint32))
}
