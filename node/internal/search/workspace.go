package search

import (
	"context"
	"encoding/binary"
	"hash/maphash"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/fold"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// MaxQueryBytes bounds the text of a search for words.
const MaxQueryBytes = 1024

// Borrow takes guarded memory: it is [securemem.Pool.Get] or [securemem.Pool.More].
type Borrow func(ctx context.Context, n int) (*securemem.Buffer, error)

// workspace is the memory of one goroutine that works on the values of one field, or on the words in several.
type workspace struct {
	index   *Index
	field   Field // the first of fields
	fields  []Field
	openers []*record.Opener

	// Guarded.
	buffer             *securemem.Buffer
	block, cell, extra []byte
	value, form        []byte

	ids     []cloakroom.Pseudonym
	tokens  []cloakroom.RecordToken
	records command.Records
}

// valueSizes returns the bytes that a workspace needs for a decrypted record of some fields, and for the form of their
// values.
func valueSizes(fields []Field) (sealed, form int) {
	longest, together := MaxQueryBytes, 0 // see [Query.Test]
	for _, f := range fields {
		longest, together = max(longest, f.MaxBytes), together+f.MaxBytes+1
	}
	form = fold.Growth * longest
	if len(fields) > 1 {
		form = max(form, fold.Growth*together)
	}
	return record.SealedSize(min(longest, record.MaxValueBytes), 0, false) + record.MaxHeaderBytes, form
}

// workspaceBytes returns the guarded memory that a workspace for some fields borrows, without extra bytes.
func workspaceBytes(fields []Field) int {
	sealed, form := valueSizes(fields)
	return blockBytes + cellBytes + sealed + form
}

// newWorkspace borrows memory for the values of some fields, and extra bytes more.
func (x *Index) newWorkspace(ctx context.Context, borrow Borrow, fields []Field, extra int) (workspace, error) {
	sealed, form := valueSizes(fields)
	buffer, err := borrow(ctx, workspaceBytes(fields)+extra)
	if err != nil {
		return workspace{}, err
	}
	rest := buffer.Bytes()
	cut := func(n int) (part []byte) {
		part, rest = rest[:n:n], rest[n:]
		return part
	}
	openers := make([]*record.Opener, len(fields))
	for k, f := range fields {
		openers[k] = x.cfg.Records.Opener(f.Number)
	}
	return workspace{
		index:   x,
		field:   fields[0],
		fields:  fields,
		openers: openers,
		buffer:  buffer,
		block:   cut(blockBytes),
		cell:    cut(cellBytes),
		value:   cut(sealed),
		form:    cut(form),
		extra:   cut(extra),
	}, nil
}

const (
	blockBytes = 16            // AES block size
	cellBytes  = blockRows / 8 // the largest plaintext of a cell
)

// Close wipes the memory and gives it back.
func (w *workspace) Close() {
	for _, opener := range w.openers {
		opener.Close()
	}
	w.buffer.Release()
	clear(w.ids)
}

// Open decrypts a record of the field. The value is valid until the next call. Like all methods that see a
// value, it must run inside [securemem.Do].
func (w *workspace) Open(token *cloakroom.RecordToken, encrypted []byte) ([]byte, error) {
	return w.decrypt(0, token, encrypted)
}

// Scratch returns the empty memory into which Open decrypts. The text of a search fits too.
func (w *workspace) Scratch() []byte { return w.value[:0] }

func (w *workspace) decrypt(field int, token *cloakroom.RecordToken, encrypted []byte) ([]byte, error) {
	value, err := w.openers[field].Value(w.value[:0], token, encrypted)
	if err == nil && fold.Growth*len(value) > len(w.form) {
		return nil, cloakroom.ErrStaleSchema // max_bytes has grown since
	}
	return value, err
}

// ExactForm returns the form in which values of the field are compared for equality. It is valid until the next
// call.
func (w *workspace) ExactForm(value []byte) []byte {
	switch f := &w.field; {
	case f.Email && f.Canonical:
		return fold.Mailbox(w.form[:0], value)
	case f.Email:
		return fold.ASCII(w.form[:0], value)
	case f.Canonical:
		return fold.Canonical(w.form[:0], value)
	}
	return fold.Exact(w.form[:0], value)
}

// LooseForm returns the form in which words are searched. It is valid until the next call.
func (w *workspace) LooseForm(value []byte) []byte { return fold.Loose(w.form[:0], value) }

// Hash returns a hash of a value's exact form. It is encrypted under a key of this process,
// so it can lie in ordinary memory.
func (w *workspace) Hash(value []byte) uint64 {
	clear(w.block)
	binary.BigEndian.PutUint64(w.block, maphash.Bytes(w.index.seed, w.ExactForm(value)))
	w.index.cipher.Encrypt(w.block, w.block)
	return binary.BigEndian.Uint64(w.block)
}

// read fetches the records of the subjects into w.records and their record tokens into w.tokens, field after field.
func (w *workspace) read(replica Replica, subjects []cloakroom.RecordToken) error {
	records, n := w.index.cfg.Records, len(subjects)
	clear(w.ids) // Grow may move the list
	w.ids = slices.Grow(w.ids[:0], n)[:n]
	w.tokens = slices.Grow(w.tokens[:0], n*len(w.fields))[:n*len(w.fields)]
	if err := records.IDsOf(cloakroom.SubjectField, subjects, w.ids); err != nil {
		return err
	}
	for k, f := range w.fields {
		if err := records.Tokens(f.Number, w.ids, w.tokens[k*n:][:n]); err != nil {
			return err
		}
	}
	w.records.Reset()
	return replica.Read(w.tokens, &w.records)
}

// eachValue calls visit for each of the subjects that has a value in the field.
func (w *workspace) eachValue(replica Replica, subjects []cloakroom.RecordToken, visit func(i int, value []byte)) (err error) {
	if err := w.read(replica, subjects); err != nil {
		return err
	}
	securemem.Do(func() {
		for i := 0; i < len(subjects) && err == nil; i++ {
			var value []byte
			if encrypted := w.records.At(i); encrypted == nil {
				continue
			} else if value, err = w.Open(&w.tokens[i], encrypted); err == nil {
				visit(i, value)
			}
		}
	})
	return err
}
