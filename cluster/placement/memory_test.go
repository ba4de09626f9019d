package placement

import "testing"

func TestTheComputedMemoryLimitIsTheLowestThatFitsAllShards(t *testing.T) {
	for _, shards := range []int{1, 8, 64} {
		for _, shardBytes := range []int64{1 << 20, 6 << 20, 5 << 30} {
			for nodes := 1; nodes <= 12; nodes++ {
				nodesWith := func(limit int64) int { return NodesFor(shards, 3, int((limit-Reserve(limit, shards))/shardBytes)) }
				limit := LimitFor(shards, 3, nodes, shardBytes)
				if enough, less := nodesWith(limit+10), nodesWith(limit-1<<10); enough == 0 || enough > nodes || less > 0 && less <= nodes {
					t.Errorf("%d shards of %d bytes, %d nodes: the limit %d takes %d nodes, and a lower one %d", shards, shardBytes, nodes, limit, enough, less)
				}
			}
		}
	}
}
