package dumptest

import (
	"debug/elf"
	"encoding/binary"
	"fmt"
	"io"
)

// FindSchedules returns the keys of all complete AES-128 and AES-256 encryption schedules in
// the memory of a core file, in either byte order. It is a faster substitute for aeskeyfind that
// needs no installed program, but tolerates no bit errors.
func FindSchedules(path string) ([][]byte, error) {
	finder := scheduleFinder{box: sbox(), seen: map[string]bool{}}
	err := eachSegment(path, func(r io.Reader) error { return inChunks(r, maxSchedule-4, finder.search) })
	return finder.keys, err
}

const maxSchedule = 240 // bytes of an AES-256 schedule

type scheduleFinder struct {
	box  [256]byte
	seen map[string]bool
	keys [][]byte
}

// search checks every aligned offset at which a schedule would fit into b.
func (f *scheduleFinder) search(b []byte) {
	for at := 0; at+176 <= len(b); at += 4 {
		if at+8 <= len(b) && binary.LittleEndian.Uint64(b[at:]) == 0 {
			at += zeros(b[at+8:]) &^ 3
			continue
		}
		f.look(b[at:], 4, 176)
		f.look(b[at:], 8, maxSchedule)
	}
}

// look calls try for each byte order in which one byte of the first word after the key
// matches. This cheap test saves most of the work.
func (f *scheduleFinder) look(b []byte, keyWords, size int) {
	if len(b) < size {
		return
	}
	last, next := b[4*(keyWords-1):4*keyWords], b[4*keyWords:4*keyWords+4]
	if b[1]^next[1] == f.box[last[2]] {
		f.try(b, keyWords, binary.BigEndian)
	}
	if b[2]^next[2] == f.box[last[1]] {
		f.try(b, keyWords, binary.LittleEndian)
	}
}

// try checks one word of the schedule and, if it matches, the whole schedule.
func (f *scheduleFinder) try(b []byte, keyWords int, order binary.ByteOrder) {
	last := order.Uint32(b[4*(keyWords-1):])
	if order.Uint32(b[4*keyWords:]) != order.Uint32(b)^subWord(f.box, last<<8|last>>24)^0x01000000 {
		return
	}
	var key []byte
	for i := range keyWords {
		key = binary.BigEndian.AppendUint32(key, order.Uint32(b[4*i:]))
	}
	enc, _ := expandKey(key)
	for i, w := range enc {
		if order.Uint32(b[4*i:]) != w {
			return
		}
	}
	if !f.seen[string(key)] {
		f.seen[string(key)] = true
		f.keys = append(f.keys, key)
	}
}

func eachSegment(path string, visit func(r io.Reader) error) error {
	core, err := elf.Open(path)
	if err != nil {
		return fmt.Errorf("read core: %w", err)
	}
	defer core.Close()
	for _, prog := range core.Progs {
		if prog.Type == elf.PT_LOAD {
			if err := visit(prog.Open()); err != nil {
				return fmt.Errorf("read core: %w", err)
			}
		}
	}
	return nil
}

// inChunks calls visit for successive chunks of r. Each chunk begins with the last keep bytes
// of the previous one.
func inChunks(r io.Reader, keep int, visit func([]byte)) error {
	buf := make([]byte, keep+chunkBytes)
	kept := 0
	for {
		n, err := io.ReadFull(r, buf[kept:kept+chunkBytes])
		visit(buf[:kept+n])
		switch err {
		case nil:
			kept = copy(buf, buf[kept+n-min(keep, kept+n):kept+n])
		case io.EOF, io.ErrUnexpectedEOF:
			return nil
		default:
			return err
		}
	}
}
