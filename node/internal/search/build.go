package search

import (
	"context"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/fold"
	"cloakroom/securemem"
)

// readBatch is how many records are read while a replica's lock is held once.
const readBatch = 256

// allSubjects returns the living subjects of a replica, in order. Each worker lists one range of record tokens.
func (x *Index) allSubjects(ctx context.Context, replica Replica) ([]cloakroom.RecordToken, error) {
	workers := min(runtime.GOMAXPROCS(0), maxWorkers)
	lists := make([][][]cloakroom.RecordToken, workers)
	err := x.inParallel(ctx, workers, func(ctx context.Context, worker int, pacer *wait.Pacer) error {
		after := rangeEnd(worker-1, workers)
		last := rangeEnd(worker, workers)
		for ctx.Err() == nil {
			pacer.Yield()
			tokens, err := replica.Living(after, maxQueued)
			if err != nil {
				return err
			}
			tokens = slices.DeleteFunc(tokens, func(token cloakroom.RecordToken) bool { return compareTokens(token, last) > 0 })
			if len(tokens) == 0 {
				break
			}
			after = tokens[len(tokens)-1]
			if tokens, err = onlyLiving(replica, tokens, pacer); err != nil {
				return err
			}
			lists[worker] = append(lists[worker], tokens)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.Concat(slices.Concat(lists...)...), nil
}

// rangeEnd divides the record tokens into n ranges, and returns the last token of range i. For -1, that is the zero
// token.
func rangeEnd(i, n int) (last cloakroom.RecordToken) {
	if i < 0 {
		return last
	}
	for k := range last {
		last[k] = 0xff
	}
	last[0] = byte(256*(i+1)/n - 1)
	return last
}

// onlyLiving removes the tokens of handles and secondary pseudonyms, and of subjects that are gone.
func onlyLiving(replica Replica, tokens []cloakroom.RecordToken, pacer *wait.Pacer) ([]cloakroom.RecordToken, error) {
	living := tokens[:0]
	var records command.Records
	for some := range slices.Chunk(tokens, readBatch) {
		pacer.Yield()
		records.Reset()
		if err := replica.Read(some, &records); err != nil {
			return nil, err
		}
		for i, token := range some {
			if subject, err := command.DecodeSubject(records.At(i)); err == nil && !subject.Erased && !subject.Secondary {
				living = append(living, token)
			}
		}
	}
	return living, nil
}

// build makes a segment from the current values of the given subjects.
func (x *Index) build(ctx context.Context, replica Replica, fields []Field, subjects []cloakroom.RecordToken) (*segment, error) {
	g, err := x.newSegment(fields, len(subjects))
	if err != nil {
		return nil, err
	}
	for row := range subjects {
		x.yieldAt(row)
		copy(g.tokens.cell(row), subjects[row][:])
	}
	for i := 0; i < len(fields) && len(subjects) > 0; i++ {
		b := &fieldBuilder{index: x, replica: replica, field: fields[i], subjects: subjects, to: &g.fields[i]}
		if err := b.build(ctx); err != nil {
			x.free(g)
			return nil, err
		}
	}
	return g, nil
}

// fieldBuilder fills the part of a segment for one field. Its workers take one block of rows at a time.
type fieldBuilder struct {
	index    *Index
	replica  Replica
	field    Field
	subjects []cloakroom.RecordToken
	to       *fieldIndex

	hashes []uint64     // one for each row
	taken  atomic.Int64 // number of blocks that workers have begun
}

func (b *fieldBuilder) build(ctx context.Context) error {
	x := b.index
	b.hashes = make([]uint64, len(b.subjects))
	defer clear(b.hashes)
	workers := workersFor(b.field, len(b.subjects), x.cfg.Memory.Pool().MaxBuffer())
	if err := x.inParallel(ctx, workers, b.work); err != nil {
		return err
	}
	return x.writeHashes(ctx, b.field, b.hashes, b.to)
}

// work hashes the values of blocks and writes their columns, until no block is left.
func (b *fieldBuilder) work(ctx context.Context, _ int, pacer *wait.Pacer) error {
	ctx = securemem.WithAccount(ctx)
	x := b.index
	pool := x.cfg.Memory.Pool()
	w, err := x.newWorkspace(ctx, pool.Get, []Field{b.field}, 0)
	if err != nil {
		return err
	}
	defer w.Close()
	shape := shapeOf(len(b.subjects))
	var block plainBlock
	if b.field.Partial {
		buffer, err := pool.More(ctx, columnCount*shape.rows/8)
		if err != nil {
			return err
		}
		defer buffer.Release()
		block = buffer.Bytes()
	}
	for ctx.Err() == nil {
		n := int(b.taken.Add(1)) - 1
		if n >= shape.blocks {
			break
		}
		first := n * shape.rows
		end := min(first+shape.rows, len(b.subjects))
		// A subject without a value keeps this random hash, so that sizes reveal nothing.
		for row := first; row < end; row++ {
			b.hashes[row] = rand.Uint64()
		}
		for from := first; from < end; from += readBatch {
			pacer.Yield()
			err := w.eachValue(b.replica, b.subjects[from:min(from+readBatch, end)], func(i int, value []byte) {
				b.hashes[from+i] = w.Hash(value)
				if b.field.Partial {
					block.add(from+i-first, fold.Value(w.form[:0], value), x.grams)
				}
			})
			if err != nil {
				return err
			}
		}
		if b.field.Partial {
			x.store.encryptBlock(&b.to.columns, n, block, &w)
		}
	}
	return nil
}
