package dumptest

import (
	"debug/elf"
	"encoding/binary"
)

// A TLS record is plaintext in ordinary memory for some microseconds, between the moments when
// crypto/tls copies and encrypts it. A test must tell a dump that catches this from one that shows
// a leak. A thread that copies or encrypts has the record's address in a register, or on top of
// its stack if it has called another function. No thread has the address of a leaked record.

// The registers in NT_PRSTATUS (struct elf_prstatus in linux/elfcore.h).
const (
	registersAt = 112 // bytes
	wordBytes   = 8

	// These are for x86-64 (struct user_regs_struct). On other machines no thread counts as
	// working, so every match counts as a leak.
	syscallRegister = 15 // orig_rax, -1 outside of a system call
	stackRegister   = 19
	allRegisters    = 27
)

// topOfStack is how much of a stack is looked at, in bytes: the frames of
// crypto/tls and what it calls.
const topOfStack = 4 << 10

// addThread records the registers of a thread, unless it is in a system call.
func (f *Found) addThread(status []byte, order binary.ByteOrder) {
	if len(status) < registersAt+allRegisters*wordBytes {
		return
	}
	registers := words(status[registersAt:][:allRegisters*wordBytes], order)
	if int64(registers[syscallRegister]) < 0 {
		f.working = append(f.working, registers)
	}
}

// readStacks adds the words on top of each working thread's stack to f.working.
func (f *Found) readStacks(core *elf.File) {
	if core.Machine != elf.EM_X86_64 {
		f.working = nil
	}
	for i, registers := range f.working {
		top := registers[stackRegister]
		for _, prog := range core.Progs {
			if prog.Type == elf.PT_LOAD && top >= prog.Vaddr && top < prog.Vaddr+prog.Filesz {
				stack := make([]byte, min(topOfStack, prog.Vaddr+prog.Filesz-top)&^(wordBytes-1))
				if _, err := prog.ReadAt(stack, int64(top-prog.Vaddr)); err == nil {
					f.working[i] = append(registers, words(stack, core.ByteOrder)...)
				}
			}
		}
	}
}

func words(b []byte, order binary.ByteOrder) []uint64 {
	all := make([]uint64, len(b)/wordBytes)
	for i := range all {
		all[i] = order.Uint64(b[i*wordBytes:])
	}
	return all
}

// recordBytes is the longest record of TLS 1.3 (RFC 8446, 5.2).
const recordBytes = 5 + 16<<10 + 256

// LeftBehind returns how many matches of c no thread was working on, and how many TLS records
// these matches span. A thread works on at most one plaintext record.
func (f *Found) LeftBehind(c Count) (places, records int) {
	left := c.Places
	for _, addresses := range f.working {
		best := left
		for _, address := range addresses {
			if rest := outside(left, address); len(rest) < len(best) {
				best = rest
			}
		}
		left = best
	}
	more := c.Runs - len(c.Places) // matches beyond maxPlaces
	for from, i := uint64(0), 0; i < len(left); i++ {
		if i == 0 || left[i].Addr >= from+recordBytes {
			from = left[i].Addr
			records++
		}
	}
	return len(left) + more, records + more
}

// outside returns the places outside the TLS record that a thread with this address may be working
// on. That record is taken to begin at the first place near the address.
func outside(places []Place, address uint64) (rest []Place) {
	var from uint64
	for _, place := range places {
		near := place.Addr+recordBytes > address && place.Addr < address+recordBytes
		if near && from == 0 {
			from = place.Addr
		}
		if !near || place.Addr >= from+recordBytes {
			rest = append(rest, place)
		}
	}
	return rest
}
