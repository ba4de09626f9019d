package record

import (
	"context"

	"cloakroom/securemem"
)

// pads is a pool of scratch buffers in guarded memory. A value's length, bytes and padding are
// assembled in a pad before encryption, which keeps them off the heap. Values of up to padBytes
// share a few small pads. Longer values are rare and wait for the one large pad. A pad is wiped
// before it returns to the pool.
//
// The small pads are key memory. The large pad is a request buffer that is held until Close. Key memory
// may not have 64 KiB in one piece, and a request that already holds buffers could deadlock if it
// waited for another.
type pads struct {
	all   []*securemem.Secret
	small chan *securemem.Secret
	large chan *securemem.Buffer
}

const padBytes = 1 << 10

func (p *pads) make(mem *securemem.Memory, n int) error {
	p.small = make(chan *securemem.Secret, n)
	p.large = make(chan *securemem.Buffer, 1)
	for range n {
		s, err := mem.NewSecret(padBytes)
		if err != nil {
			p.destroy()
			return err
		}
		p.all = append(p.all, s)
		p.small <- s
	}
	now, cancel := context.WithCancel(context.Background())
	cancel() // do not wait: at start-up the pool is unused, so a failure means that it is too small
	large, err := mem.Pool().Get(now, maxPaddedLen)
	if err != nil {
		p.destroy()
		return err
	}
	p.large <- large
	return nil
}

// with calls f with a zeroed pad of n bytes; n is at most maxPaddedLen. It may wait for a pad,
// but not for long, because a pad is held for only one encryption.
func (p *pads) with(n int, f func(pad []byte)) {
	if n > padBytes {
		b := <-p.large
		defer func() { p.large <- b }()
		securemem.Do(func() { callAndWipe(b.Bytes()[:n], f) })
		return
	}
	s := <-p.small
	defer func() { p.small <- s }()
	s.UseInLoop(func(b []byte) { callAndWipe(b[:n], f) })
}

func callAndWipe(pad []byte, f func(pad []byte)) {
	defer clear(pad)
	f(pad)
}

func (p *pads) destroy() {
	for _, s := range p.all {
		s.Destroy()
	}
	select {
	case b := <-p.large:
		b.Release()
	default:
	}
}
