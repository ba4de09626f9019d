package placement

// Deposits leave a reserve of record memory free, so that erasures always succeed and accepted
// writes can be stored. A record of a new size takes a new block of memory in its shard, and fills
// only a part of it.
const (
	memoryReserve = 10      // the reserve is at least a tenth of the limit
	shardSlack    = 2 << 20 // spare bytes per shard: one block for each size of record
)

// Reserve returns how much record memory deposits must leave free in a cluster with so many shards. If limit is too
// small for the slack of all shards, the reserve is half of it.
func Reserve(limit int64, shards int) int64 {
	return max(limit/memoryReserve, min(limit/2, int64(shards)*shardSlack))
}

// Room returns the record memory that deposits may fill: limit without the [Reserve].
func Room(limit int64, shards int) int64 { return limit - Reserve(limit, shards) }

// Headroom returns how much record memory a new replica must leave for deposits, besides the [Reserve].
// A node with less than that is nearly full.
func Headroom(limit int64) int64 { return limit / 20 }

// NodesFor returns how many nodes hold all replicas of the shards in balance, if each has room for perNode. It
// returns 0 if no number does.
func NodesFor(shards, replication, perNode int) int {
	switch {
	case perNode <= 0:
		return 0
	case perNode >= shards:
		return 1
	}
	return (shards*replication + perNode - 1) / perNode
}

// LimitFor returns the record memory that each of so many nodes needs for its replicas and its reserve, if a shard
// takes shardBytes.
func LimitFor(shards, replication, nodes int, shardBytes int64) int64 {
	replicas := shards * min(replication, nodes)
	perNode := (replicas + nodes - 1) / nodes
	bytes := int64(perNode) * shardBytes
	slack := min(bytes, int64(shards)*shardSlack)
	reserve := max(bytes/(memoryReserve-1), slack)
	return bytes + reserve
}
