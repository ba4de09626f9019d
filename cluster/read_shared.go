package cluster

import (
	"context"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

const (
	// sharedReadTimeout limits one shared read, so that a silent leader does not delay the reads from its successor.
	sharedReadTimeout = 100 * time.Millisecond
	// maxSharedTokens limits the record tokens that wait for the next shared read of a shard.
	maxSharedTokens = 1 << 16
)

// sharedReads merges the concurrent calls of [Cluster.ReadShared].
type sharedReads struct {
	running sync.WaitGroup // added to only under mu, and never once closed is set

	mu     sync.Mutex
	closed bool
	busy   [cloakroom.MaxShards]bool        // a goroutine is reading from the shard
	next   [cloakroom.MaxShards]*sharedRead // the read that has not begun yet, or nil
}

// sharedRead is one linearizable read of one shard, for several callers.
type sharedRead struct {
	tokens  []cloakroom.RecordToken
	done    chan struct{} // closed when records and err are set
	records command.Records
	err     error
}

// ReadShared is a linearizable [Cluster.ReadParts] that puts little load on the leaders, however many callers there are. A node has
// at most one such read in flight for each shard, and the callers that arrive meanwhile share the next one. It is for small
// records: it ignores the limit of dst, and need not set its time and schema epoch.
func (c *Cluster) ReadShared(ctx context.Context, parts []Part, dst *command.Records) {
	r := c.reader.reads.get()
	defer c.reader.reads.put(r)
	r.init(c.reader, c.groups.Ready.Load(), cloakroom.Linearizable, parts, dst)
	ended, cancel := context.WithCancel(ctx)
	cancel()
	r.readAsLeader(ended, r.pending) // a shard's only voter need not wait for anybody
	var reads [cloakroom.MaxShards]*sharedRead
	var offsets [cloakroom.MaxShards]int
	for i := range r.pending.each {
		reads[i], offsets[i] = c.joinSharedRead(&parts[i])
	}
	for i := range r.pending.each {
		if reads[i] == nil || !reads[i].succeeds(ctx) {
			r.fail(1<<i, nil)
			continue
		}
		for k := range parts[i].Tokens {
			parts[i].Spans[k] = dst.Add(reads[i].records.At(offsets[i] + k))
		}
	}
}

// joinSharedRead adds the tokens of p to the next read of its shard, and returns that read and their position in it. It returns
// nil if that read is full or the cluster is closing.
func (c *Cluster) joinSharedRead(p *Part) (read *sharedRead, offset int) {
	s := &c.reader.shared
	shard := p.Shard
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, 0
	}
	if s.next[shard] == nil {
		s.next[shard] = &sharedRead{done: make(chan struct{})}
	}
	read = s.next[shard]
	offset = len(read.tokens)
	if offset+len(p.Tokens) > maxSharedTokens {
		return nil, 0
	}
	read.tokens = append(read.tokens, p.Tokens...)
	if !s.busy[shard] {
		s.busy[shard] = true
		s.running.Go(func() { c.runSharedReads(shard) }) // ends when no read waits, and each read has a timeout
	}
	return read, offset
}

// runSharedReads makes the shared reads of a shard, one after the other. Each begins after all its callers have arrived.
func (c *Cluster) runSharedReads(shard cloakroom.ShardID) {
	s := &c.reader.shared
	for read := s.take(shard); read != nil; read = s.take(shard) {
		ctx, cancel := context.WithTimeout(c.local.Ctx, sharedReadTimeout)
		read.err = c.Read(ctx, shard, cloakroom.Linearizable, cloakroom.Index{}, read.tokens, &read.records)
		cancel()
		close(read.done)
	}
}

// take removes and returns the next read of a shard. If there is none, the shard is no longer busy.
func (s *sharedReads) take(shard cloakroom.ShardID) *sharedRead {
	s.mu.Lock()
	defer s.mu.Unlock()
	read := s.next[shard]
	s.next[shard] = nil
	s.busy[shard] = read != nil
	return read
}

// close refuses further reads, and waits for those that were accepted. The cluster's context must have ended.
func (s *sharedReads) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.running.Wait()
}

// succeeds waits for the read until ctx ends, and reports whether it has its records.
func (read *sharedRead) succeeds(ctx context.Context) bool {
	select {
	case <-read.done:
	case <-ctx.Done():
	}
	select { // another shard may have used up the time long after this one answered
	case <-read.done:
		return read.err == nil
	default:
		return false
	}
}
