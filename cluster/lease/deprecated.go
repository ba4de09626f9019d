package lease

import "time"

// Deprecated: Use [Grant].
type Standing = Grant

// Deprecated: Use [Table.Record].
func (t *Table) Enter(term uint64, id, node string, now, length time.Duration, index func() uint64) uint64 {
	return t.Record(term, id, node, now, length, index)
}

// Deprecated: Use [Table.Bootstrap].
func (t *Table) Found(term uint64) { t.Bootstrap(term) }

// Deprecated: Use [Table.PriorLeaseExpiry].
func (t *Table) Young(term uint64, now, length time.Duration) time.Duration {
	return t.PriorLeaseExpiry(term, now, length)
}
