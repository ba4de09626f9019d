package cluster

import (
	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/wal"
)

// When memory or disk is nearly full, a write that adds data is refused. Two kinds of write are still accepted. A
// write that stores no value, such as the erasure of a field, always is. A write that replaces values by others that
// are no larger, as a login does, may use half of the memory and disk space that is otherwise kept free.

// headerGrowth is how many bytes the dates in a record's header can add when the same value is written again.
const headerGrowth = 8

// acquireWhenFull reconsiders a proposal that [writer.acquireMemory] has refused for lack of memory or disk, with the error
// refusal. A proposal that stores no record needs no memory. One that makes no subject larger, such as a login,
// may use half of the space that is otherwise kept free.
func (w *writer) acquireWhenFull(s *groups.Shard, p *proposal, refusal error) (*heldMemory, error) {
	stores, grows := w.effect(s, p)
	switch {
	case !stores:
		return nil, nil
	case grows:
		return nil, refusal
	case w.tracker.DisksFull(s) && w.groups.FreeDisk() < wal.DefaultFloor/2:
		return nil, refusal
	}
	halfReserve := func(limit int64) int64 { return w.tracker.Reserve(limit) / 2 }
	return w.acquireAboveReserve(s, p.growth(), halfReserve)
}

// effect reports whether a proposal stores any record, and whether it would make a subject
// of the local replica larger. If it cannot tell, it reports both.
func (w *writer) effect(s *groups.Shard, p *proposal) (stores, grows bool) {
	w.groups.MembersMu.RLock()
	defer w.groups.MembersMu.RUnlock()
	m := s.Member()
	var c command.Command
	var tokens []cloakroom.RecordToken
	var old command.Records
	for i, end := range p.ends {
		item := p.items[p.start(i)+command.ItemOverhead : end]
		if m == nil || command.Decode(item, &c) != nil || len(c.Links) > 0 {
			return true, true
		}
		if c.Kind == command.Rewrap {
			stores = true
			continue
		}
		size := 0
		tokens = tokens[:0]
		for _, f := range c.Fields {
			tokens = append(tokens, f.Token)
			if len(f.Record) > 0 {
				stores = true
				size += len(f.Record) - headerGrowth
			}
		}
		old.Reset()
		m.Machine.Read(tokens, old.Extend(len(tokens)), &old)
		if size > len(old.Buf) {
			return true, true
		}
	}
	return stores, false
}

// MemoryRefusal returns the error with which this node has refused a write for lack of memory
// in the last ten seconds, or nil.
func (c *Cluster) MemoryRefusal() error { return c.net.Tracker.MemoryRefusal() }

// HasFreeMemory reports whether that much more record memory can be used without touching the reserve.
func (c *Cluster) HasFreeMemory(bytes int) bool {
	free, limit := c.local.Config.RecordMemory()
	return limit == 0 || free-c.writer.acquired.Load()-int64(bytes) >= c.net.Tracker.Reserve(limit)
}
