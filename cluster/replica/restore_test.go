package replica

import (
	"context"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Restore replaces the group's state with size unencrypted bytes that a [View] wrote at index, in an
// earlier generation. The group's log continues above that index. Restore is for a new group of one
// voter. It uses Raft.Restore, because RecoverCluster loses acknowledged writes on an empty log.
func (r *Replica) Restore(state io.Reader, index uint64, size int64) error {
	if err := r.beginRequest(context.Background()); err != nil { // raft panics if it is shut down during a restore
		return err
	}
	defer r.endRequest()
	meta := &raft.SnapshotMeta{Version: 1, Index: index, Term: 1, Size: size}
	if err := r.raft.Restore(meta, plainState{state}, enqueueTimeout); err != nil {
		return fmt.Errorf("restore %s: %w", r.cfg.Group, err)
	}
	return r.stopped() // the replica is parked if the machine could not read the state
}

// plainState is a reader that tells the sink that its bytes are not encrypted.
type plainState struct{ io.Reader }

// WriteTo implements io.WriterTo: raft copies into the sink with io.Copy.
func (p plainState) WriteTo(w io.Writer) (int64, error) {
	w.(*sink).plain = true
	return io.Copy(w, p.Reader)
}
