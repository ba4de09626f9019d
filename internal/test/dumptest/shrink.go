package dumptest

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
)

// A dump of a Go process has over a gigabyte of untouched address space. shrink reads it once
// and removes it, so that the searches cover only the rest.

const (
	pageBytes = 4096
	// gapPages is how many empty pages in a row end a segment. A shorter gap stays in the segment.
	// So does the first page of any gap, because a pattern may end in its zeros.
	gapPages = 16
)

// piece is a segment of the smaller core.
type piece struct {
	prog *elf.Prog
	from uint64 // offset in prog, in bytes
	size uint64
}

// shrink rewrites the core file at path without its empty pages. A file that
// was cut short is an error.
func shrink(path string) error {
	core, err := elf.Open(path)
	if err != nil {
		return fmt.Errorf("read core: %w", err)
	}
	defer core.Close()
	var pieces []piece
	for _, prog := range core.Progs {
		if prog.Type == elf.PT_LOAD {
			if pieces, err = touched(pieces, prog); err != nil {
				return fmt.Errorf("read core: segment at %#x: %w", prog.Vaddr, err)
			}
		} else {
			pieces = append(pieces, piece{prog, 0, prog.Filesz})
		}
	}
	smaller := path + ".part"
	if err := writeCore(smaller, core, pieces); err != nil {
		return errors.Join(err, os.Remove(smaller))
	}
	return os.Rename(smaller, path)
}

// touched appends the pieces of a segment that are not empty.
func touched(pieces []piece, prog *elf.Prog) ([]piece, error) {
	var empty [pageBytes]byte
	buf := make([]byte, 256*pageBytes)
	last := piece{prog: prog}
	gap := 0
	for at := uint64(0); at < prog.Filesz; {
		chunk := buf[:min(uint64(len(buf)), prog.Filesz-at)]
		if _, err := prog.ReadAt(chunk, int64(at)); err != nil {
			return nil, err
		}
		for len(chunk) > 0 {
			page := chunk[:min(pageBytes, len(chunk))]
			if !bytes.Equal(page, empty[:len(page)]) {
				if gap >= gapPages && last.size > 0 {
					pieces = append(pieces, last)
					last.size = 0
				}
				if last.size == 0 {
					last.from = at
				}
				gap = 0
				last.size = min(at+2*pageBytes, prog.Filesz) - last.from
			} else {
				gap++
			}
			at += uint64(len(page))
			chunk = chunk[len(page):]
		}
	}
	if last.size > 0 {
		pieces = append(pieces, last)
	}
	return pieces, nil
}

// writeCore writes a core file of 64 bits: header, table of segments, segments.
func writeCore(path string, core *elf.File, pieces []piece) error {
	const headerSize, progSize = 64, 56
	out, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	if core.Class != elf.ELFCLASS64 || len(pieces) >= 0xffff { // ELF stores a larger count elsewhere
		return fmt.Errorf("write core: %v with %d segments", core.Class, len(pieces))
	}
	header := elf.Header64{Type: uint16(core.Type), Machine: uint16(core.Machine), Version: uint32(core.Version),
		Phoff: headerSize, Ehsize: headerSize, Phentsize: progSize, Phnum: uint16(len(pieces))}
	copy(header.Ident[:], []byte{0x7f, 'E', 'L', 'F', byte(core.Class), byte(core.Data), byte(core.Version)})
	var head bytes.Buffer
	binary.Write(&head, core.ByteOrder, header)
	at := uint64(headerSize + progSize*len(pieces))
	for _, p := range pieces {
		binary.Write(&head, core.ByteOrder, elf.Prog64{Type: uint32(p.prog.Type), Flags: uint32(p.prog.Flags),
			Off: at, Vaddr: p.prog.Vaddr + p.from, Filesz: p.size, Memsz: p.size})
		at += p.size
	}
	if _, err := out.Write(head.Bytes()); err != nil {
		return err
	}
	for _, p := range pieces {
		if _, err := io.Copy(out, io.NewSectionReader(p.prog, int64(p.from), int64(p.size))); err != nil {
			return err
		}
	}
	return out.Close()
}
