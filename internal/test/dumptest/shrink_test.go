package dumptest

import (
	"os"
	"slices"
	"testing"
)

// TestShrinkingACoreDumpKeepsEveryPatternMatch searches a core before and after.
func TestShrinkingACoreDumpKeepsEveryPatternMatch(t *testing.T) {
	const secret = "kV93hTzQpL07xWbA"
	var p Patterns
	p.Add(p.Class("names", Window), []byte(secret))
	p.Add(p.Class("wide", Window), []byte{'k', 0, 'V', 0, '9', 0, '3', 0})
	memory := make([]byte, 300*pageBytes+100)
	for _, at := range []int{0, 5*pageBytes - 9, 6 * pageBytes, 40 * pageBytes, 290*pageBytes - 8, len(memory) - 16} {
		copy(memory[at:], secret)
	}
	copy(memory[100*pageBytes-7:], []byte{'k', 0, 'V', 0, '9', 0, '3', 0}) // its last zero is on an empty page
	path := writeTestCore(t, segment{0x10000, memory}, segment{0x9000000, make([]byte, 3*chunkBytes)}, segment{0xa000000, []byte(secret)})
	before, err := ScanCore(path, &p)
	must(t, err)
	must(t, shrink(path))
	after, err := ScanCore(path, &p)
	must(t, err)
	places := func(f Found) (all []Place) {
		for _, c := range f.Memory {
			all = append(all, c.Places...)
		}
		return all
	}
	if len(places(before)) != 8 || !slices.Equal(places(before), places(after)) {
		t.Errorf("got %v, want %v", places(after), places(before))
	}
	if after.MemoryBytes > 30*pageBytes {
		t.Errorf("%d bytes are left of %d", after.MemoryBytes, before.MemoryBytes)
	}
	must(t, os.Truncate(path, 3*pageBytes))
	if err := shrink(path); err == nil {
		t.Error("a core that was cut short passed")
	}
}
