package dumptest

import (
	"bytes"
	"encoding/binary"
	"testing"
)

// status is an NT_PRSTATUS note of a thread.
func status(syscall int64, stack, register uint64) note {
	desc := make([]byte, registersAt+allRegisters*wordBytes+wordBytes)
	registers := desc[registersAt:]
	binary.LittleEndian.PutUint64(registers[syscallRegister*wordBytes:], uint64(syscall))
	binary.LittleEndian.PutUint64(registers[stackRegister*wordBytes:], stack)
	binary.LittleEndian.PutUint64(registers, register)
	return note{"CORE", ntPrstatus, desc}
}

// TestLeftBehindIgnoresOnlyRecordsThatARunningThreadPointsTo checks that a name is excused only while a thread works on the record
// that holds it.
func TestLeftBehindIgnoresOnlyRecordsThatARunningThreadPointsTo(t *testing.T) {
	const heap, stack, secret = 0x500000, 0x900000, "kV93hTzQpL07xWbA"
	var p Patterns
	p.Add(p.Class("names", Window), []byte(secret))
	memory := make([]byte, 100<<10)
	for _, at := range []int{1000, 9000, 80_000} {
		copy(memory[at:], secret)
	}
	onStack := binary.LittleEndian.AppendUint64(make([]byte, 64), heap+500)
	for _, tc := range []struct {
		name    string
		threads []note
		left    int
		records int
	}{
		{"nobody works", []note{status(-1, 0, 0)}, 3, 2},
		{"in a register", []note{status(-1, 0, heap+600)}, 1, 1},
		{"on the stack", []note{status(-1, stack+16, 0)}, 1, 1},
		{"in a system call", []note{status(1, stack, heap+600)}, 3, 2},
		{"two threads", []note{status(-1, 0, heap+600), status(-1, 0, heap+81_000)}, 0, 0},
		{"two threads at one", []note{status(-1, 0, heap+600), status(-1, stack, 0)}, 1, 1},
		{"elsewhere", []note{status(-1, 0, heap+40_000)}, 3, 2},
	} {
		core := makeCore(t, tc.threads, []segment{{heap, memory}, {stack, onStack}})
		found, err := scanCore(bytes.NewReader(core), &p)
		if err != nil || len(found.Memory) != 1 {
			t.Fatalf("%s: %v, %v", tc.name, found.Memory, err)
		}
		if left, records := found.LeftBehind(found.Memory[0]); left != tc.left || records != tc.records {
			t.Errorf("%s: %d left behind in %d records, want %d in %d", tc.name, left, records, tc.left, tc.records)
		}
	}
}
