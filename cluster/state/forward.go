package state

import (
	"bytes"

	"cloakroom/cluster/command"
)

// forward applies a Forward or Unforward. A forwarded handle belongs to no subject of this shard.
func (m *Machine) forward(c *command.Command) (command.Result, error) {
	link := &c.Links[0]
	m.plan.stored = command.AppendForward(m.plan.stored[:0], link.Record)
	change := change{key: newKey(&link.Token), flags: subject}
	found, entry, exists := m.find(&change.key)
	added := 1
	switch {
	case m.tooOld(c):
		return command.Result{Code: command.OldEpoch}, nil
	case c.Kind == command.Forward && exists:
		return command.Result{Code: command.Bound}, nil
	case c.Kind == command.Forward:
		change.record = m.plan.stored
	case entry&subject == 0 || !bytes.Equal(found, m.plan.stored):
		return command.Result{Code: command.NotFound}, nil
	default:
		change.exists, added = true, -1
	}
	m.plan.changes = append(m.plan.changes[:0], change)
	if err := m.plan.write(m); err != nil {
		return command.Result{}, err
	}
	m.counts.linked += added
	return command.Result{Code: command.Done}, nil
}

// removeReservations removes a write's reservations of unique values ([command.Reservation]), and reports whether any was missing.
func (m *Machine) removeReservations(reserved []command.Reservation) (missing bool, err error) {
	for i := range reserved {
		c := reserved[i].Command(command.Unforward)
		result, err := m.forward(&c)
		if err != nil {
			return false, err
		}
		missing = missing || result.Code != command.Done
	}
	return missing, nil
}
