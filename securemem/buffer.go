package securemem

import (
	"context"
	"unsafe"
)

// Buffer is guarded memory of one request. One goroutine uses it at a time. It
// prints as "[secret]"; the slice that Bytes returns does not.
type Buffer struct {
	concealed
	pool    *Pool
	at      unsafe.Pointer // nil once released
	n       int
	order   int
	account *Account // may be nil
}

// Bytes returns the buffer's memory, with the requested length and the capacity of its size
// class. The slice is invalid after [Buffer.Release] or [Buffer.Grow].
func (b *Buffer) Bytes() []byte {
	if b.at == nil {
		panic("securemem: use of a released buffer")
	}
	return unsafe.Slice((*byte)(b.at), leafBytes<<b.order)[:b.n]
}

// Grow makes the buffer at least n bytes long and keeps its content. If the capacity is too small,
// Grow copies the whole capacity to a larger block and wipes the old one. It then waits and fails
// like [Pool.More]. After an error, b is unchanged.
func (b *Buffer) Grow(ctx context.Context, n int) error {
	if n <= cap(b.Bytes()) {
		b.n = max(b.n, n)
		return nil
	}
	larger, err := b.pool.More(ctx, n)
	if err != nil {
		return err
	}
	old := b.Bytes()
	copy(larger.Bytes(), old[:cap(old)])
	*b, *larger = *larger, *b
	larger.Release()
	return nil
}

// Release wipes the buffer's whole capacity and returns it to the pool. A second Release
// panics, because another request may own the memory by then.
func (b *Buffer) Release() {
	if b.at == nil {
		panic("securemem: buffer released twice")
	}
	whole := unsafe.Slice((*byte)(b.at), leafBytes<<b.order)
	clear(whole)
	leaf := (uintptr(b.at) - b.pool.mem.addr()) / leafBytes
	b.at = nil
	b.pool.free(int32(leaf), b.order, b.account)
}
