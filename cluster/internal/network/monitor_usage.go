package network

import (
	"context"

	"cloakroom/cluster/wire"
)

// usageOf returns another node's request counts and record memory, or zeros if it does not answer.
func (mo *Monitor) usageOf(ctx context.Context, node string) (reply wire.UsageReply) {
	if mo.net.Invoke(ctx, node, wire.Usage, new(wire.Empty).Append(nil), &reply) != nil {
		return wire.UsageReply{}
	}
	return reply
}

// ServeUsage returns this node's request counts and record memory to another node.
func (mo *Monitor) ServeUsage(body []byte) ([]byte, error) {
	if err := new(wire.Empty).Decode(body); err != nil {
		return nil, err
	}
	reply := mo.localUsage()
	return reply.Append(nil), nil
}

func (mo *Monitor) localUsage() (reply wire.UsageReply) {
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
