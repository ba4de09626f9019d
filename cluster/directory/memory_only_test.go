package directory

import "testing"

func TestOnlyAMemoryOnlyClusterRecordsAnAcceptedLoss(t *testing.T) {
	for mode, want := range map[string]bool{"none": true, "continuous": false} {
		v := &View{Settings: Settings{RecoveryMode: mode}, Shards: []ShardInfo{{Loss: &Loss{Had: 1}}}}
		noteMemoryOnly(v)
		acceptLoss(v, &AcceptLoss{})
		if v.MemoryOnly != want || v.LossAccepted != want {
			t.Errorf("%s: memory only is %v, and loss accepted is %v", mode, v.MemoryOnly, v.LossAccepted)
		}
	}
}
