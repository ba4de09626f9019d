package groups

import "context"

// Found waits until m, the only voter of a new group, leads it, and then calls propose for the group's first command.
//
// Even an only voter can lose its lead: on a busy machine its election timeout may come before the election that it
// asks for at its start, which then deposes it. Found calls propose again in the next term, so that must be harmless.
func (m *Member) Found(ctx context.Context, propose func() error) error {
	for first := true; ; first = false {
		if err := m.Replica.AwaitLead(ctx); err != nil {
			return err
		}
		term, leads := m.Replica.Lead()
		if leads && first {
			m.Granted.Bootstrap(term) // there was no earlier leader
		}
		err := propose()
		now, leads := m.Replica.Lead()
		keptLead := leads && now == term
		if err == nil || keptLead {
			return err
		}
	}
}
