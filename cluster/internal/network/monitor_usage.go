package network

import "cloakroom/cluster/wire"

// localUsage returns this node's request counts and record memory.
func (mo *Monitor) localUsage() (reply wire.Usage) {
	if mo.local.Config.Usage != nil {
		reply.Reads, reply.Writes, reply.Memory = mo.local.Config.Usage()
	}
	shards := mo.groups.Ready.Load()
	if shards == nil {
		return reply
	}
	leaders := mo.Leaders(mo.local.Directory())
	for _, shard := range *shards {
		if leaders[shard.ID] == mo.local.Name {
			subjects, _, _ := mo.groups.Count(shard)
			reply.Subjects += uint64(subjects)
		}
	}
	return reply
}
