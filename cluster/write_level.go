package cluster

import "cloakroom/cluster/command"

// raiseShardLevel queues a command that brings a shard to the cluster's level, if the shard
// is below it. m leads the shard. It waits for nothing, and the next tick tries again.
func (w *writer) raiseShardLevel(b *batcher, m *member) {
	level := w.Directory().Settings.Level
	machine, has := m.machine.(interface{ Level() uint32 })
	if !has || level < command.FirstLevel || machine.Level() >= level || !b.levelPending.CompareAndSwap(false, true) {
		return
	}
	p := w.newProposal([]command.Command{{Kind: command.Level, Value: uint64(level)}})
	p.onDone = func() { b.levelPending.Store(false) }
	if err := b.queue.push(p); err != nil {
		p.finish()
	}
}
