package rotation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// A node rewraps batchBytes of records in each batchInterval: about 15,000 names a second. With its
// tokens and tags, a batch fits into one log entry.
const (
	batchBytes    = 96 << 10
	batchInterval = 90 * time.Millisecond
	// recordsPerCommand is small so that readers do not wait long: a shard holds its lock while it applies 32 commands.
	recordsPerCommand = 8
	proposeTimeout    = 10 * time.Second
)

// rewrapTime returns how long a node takes to rewrap that many bytes of records at its full pace.
func rewrapTime(bytes int64) time.Duration { return time.Duration(bytes/batchBytes) * batchInterval }

// Rewrap re-encrypts the records of the shards that this node leads under the new key epoch, until ctx ends. It also runs in the
// phase Forget, because a shard may have been recovered from an older copy by then.
func (r *Rotator) Rewrap(ctx context.Context) {
	r.repeat(ctx, func(view *directory.View) {
		var fault error
		if phase := view.Keys.Phase; (phase == directory.Rewrap || phase == directory.Forget) && r.keys.Check(view) == nil {
			epoch := r.activeEpoch()
			for _, s := range view.Shards {
				if err := r.rewrapShard(ctx, s.ID, epoch); err != nil {
					fault = fmt.Errorf("rewrap shard %d: %w", s.ID, err)
				}
			}
		}
		r.rewrapFault.Store(&fault)
	})
}

// rewrapShard re-encrypts a shard's records while this node leads it, and then makes the shard refuse older key epochs. It keeps
// no position between calls, because it asks only for records that are still under an old epoch.
func (r *Rotator) rewrapShard(ctx context.Context, shard cloakroom.ShardID, epoch cloakroom.Epoch) error {
	epochs := r.node.Cluster.Epochs()
	for from := (cloakroom.RecordToken{}); r.node.Cluster.Leads(shard); {
		began := r.node.Uptime()
		switch lowest, left := epochs.Count(shard, epoch); {
		case lowest >= epoch:
			return nil
		case left == 0: // if an old-epoch write has arrived since, the shard refuses, and the next round rewraps it
			return r.propose(ctx, shard, []command.Command{{Kind: command.RaiseEpoch, Value: uint64(epoch)}})
		}
		old := epochs.Below(shard, epoch, from, batchBytes)
		if len(old) == 0 {
			return nil // the next round begins at the start
		}
		from = old[len(old)-1].Token
		commands, size, err := rewrapAll(r.keys.Records().Rewrapper(), old)
		if len(commands) > 0 { // a damaged record must not keep the others back
			err = r.propose(ctx, shard, commands)
		}
		if err == nil {
			err = wait.For(ctx, began+batchInterval*time.Duration(size)/batchBytes-r.node.Uptime())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Rotator) propose(ctx context.Context, shard cloakroom.ShardID, commands []command.Command) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	_, _, err := r.node.Cluster.Propose(ctx, shard, commands)
	return err
}

// rewrapAll returns the commands that replace the records, and the size of the records. It leaves out those
// that it cannot rewrap, and returns the last such error.
func rewrapAll(w *record.Rewrapper, old []command.Field) (commands []command.Command, size int, fault error) {
	for _, f := range old {
		size += len(f.Record)
	}
	buf, fresh := make([]byte, 0, size+len(old)*command.TagBytes), make([]command.Field, 0, len(old))
	securemem.Do(func() {
		for i := range old {
			more, err := w.Append(command.AppendRewrap(buf, old[i].Record), &old[i].Token, old[i].Record)
			if err != nil {
				fault = err
				continue
			}
			fresh, buf = append(fresh, command.Field{Token: old[i].Token, Record: more[len(buf):]}), more
		}
	})
	for fields := range slices.Chunk(fresh, recordsPerCommand) {
		c := command.Command{Kind: command.Rewrap, Fields: fields}
		c.SortFields()
		commands = append(commands, c)
	}
	return commands, size, fault
}
