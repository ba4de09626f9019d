package cluster

import "cloakroom/cluster/command"

// raiseShardLevel queues a command that brings a shard to the cluster level, if the shard is
// below it. m leads the shard. It does not wait; if the command is lost, the next tick retries.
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
