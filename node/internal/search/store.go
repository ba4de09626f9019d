package search

import (
	"encoding/binary"
	"math/bits"

	"cloakroom"
	"cloakroom/securemem"
)

// The pages of an array have one of four sizes, so that the slab has few partly filled chunks.
const minPage, maxPage = 4 << 10, 32 << 10

// store allocates record memory, and encrypts the cells in it. Only [Index.Run] allocates and frees.
type store struct {
	slab        *securemem.Slab
	hasCapacity func(bytes int) bool
	aead        *securemem.AEAD
	arrays      uint64 // number of arrays made so far; gives each a unique id
}

// array is a list of cells of one size.
type array struct {
	id                   uint64
	size, perPage, count int
	pages                [][]byte
}

// newArray returns count zeroed cells. The caller must free the array even after an error.
func (s *store) newArray(size, count int) (array, error) {
	s.arrays++
	a := array{id: s.arrays, size: size, perPage: maxPage / size, count: count}
	for left := count; left > 0; left -= a.perPage {
		n := max(1<<bits.Len(uint(min(left, a.perPage)*size-1)), minPage)
		if !s.hasCapacity(n) {
			return a, cloakroom.ErrMemoryFull
		}
		page, err := s.slab.AllocPages(n)
		if err != nil {
			return a, err
		}
		a.pages = append(a.pages, page)
	}
	return a, nil
}

func (s *store) free(a *array) {
	for _, page := range a.pages {
		s.slab.FreePages(page)
	}
	*a = array{}
}

func (a *array) cell(i int) []byte {
	page := int(uint32(i) / uint32(a.perPage)) // quicker than a division of 64 bits
	return a.pages[page][(i-page*a.perPage)*a.size:][:a.size:a.size]
}

// nonceOf writes the nonce of cell i to dst. No nonce repeats: the key belongs to this process, array ids are
// unique, and each cell is encrypted once.
func (a *array) nonceOf(dst []byte, i int) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(dst[:0], a.id), uint32(i))
}

// encrypt encrypts plain into cell i, which is [securemem.TagBytes] longer.
func (s *store) encrypt(a *array, i int, plain []byte, w *workspace) {
	s.aead.Seal(a.cell(i)[:0], a.nonceOf(w.block, i), plain, nil)
}

// decrypt decrypts cell i into the workspace. The result is valid until the next call.
func (s *store) decrypt(a *array, i int, w *workspace) []byte {
	plain, err := s.aead.Open(w.cell[:0], a.nonceOf(w.block, i), a.cell(i), nil)
	if err != nil {
		panic("search: the index in memory is damaged")
	}
	return plain
}
