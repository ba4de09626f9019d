package record

import (
	"errors"
	"fmt"
	"io"
	"os"
	"testing"

	"cloakroom"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/test/dumptest"
	"cloakroom/securemem"
	"cloakroom/securemem/securememtest"
)

// A value that passes through this package must leave no copy on the heap or on a stack. A child
// process checks, seals, opens and masks values that contain a marker. The parent dumps it and
// searches for the marker.

// childMode tells the test binary, run again, to be the child.
const childMode = "CLOAKROOM_RECORD_CHILD"

// inverted is the marker with every bit inverted, since the test binary's own
// constants are in the child's memory as well.
var inverted = func() (b [24]byte) {
	for i := range b {
		b[i] = ^byte('A' + (i*7+3)%26)
	}
	return b
}()

func TestNoValueInADump(t *testing.T) {
	if mode := os.Getenv(childMode); mode != "" {
		runDumpChild(t, mode == "leak")
		return
	}
	switch {
	case testing.Short():
		t.Skip("dumps a process twice")
	case !securemem.ErasureOn():
		t.Skip("stacks are wiped only in builds with GOEXPERIMENT=runtimesecret")
	}
	var marker []byte
	for _, c := range inverted {
		marker = append(marker, ^c)
	}
	for _, mode := range []string{"clean", "leak"} {
		t.Run(mode, func(t *testing.T) {
			patterns := new(dumptest.Patterns)
			patterns.Add(patterns.Class("value", 8), marker)
			dumptest.AddForms(patterns, "value", marker)
			found := dumptest.DumpChild(t, "record", "TestNoValueInADump", childMode+"="+mode, func(io.Reader) *dumptest.Patterns {
				return patterns
			})
			t.Logf("searched %d MiB: %v; registers: %v", found.MemoryBytes>>20, found.Memory, found.Registers)
			if got, want := len(found.Memory) > 0, mode == "leak"; got != want {
				t.Errorf("value found: %v, want %v", got, want)
			}
		})
	}
}

// leaked is where the child of the negative control leaves a value.
var leaked []byte

func runDumpChild(t *testing.T, leak bool) {
	codec, _ := newCodecIn(t, securememtest.Secret(t), false)
	// The values and their decrypted copies stay in guarded memory, in the large pad, which short
	// values do not need.
	guarded := <-codec.pads.large
	defer func() { codec.pads.large <- guarded }()
	rec := make([]byte, 0, 4096)
	var err error
	securemem.Do(func() {
		mem := guarded.Bytes()
		for range 200 {
			err = errors.Join(err, passThrough(codec, rec, mem))
		}
		if leak {
			leaked = append(make([]byte, 0, 64), mem[:len(inverted)]...)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	if leak && len(leaked) == 0 {
		t.Error("nothing was leaked")
	}
}

// passThrough puts values with the marker into mem and through every call.
func passThrough(codec *Codec, rec, mem []byte) error {
	for i, c := range inverted {
		mem[i] = ^c
	}
	marker := mem[:len(inverted)]
	at := mem[64:64:1024]
	values := map[fieldtype.Type][]byte{
		fieldtype.Text:   marker,
		fieldtype.Email:  append(append(at, marker...), "@example.org"...),
		fieldtype.JSON:   append(append(append(at[256:256:512], `{"`...), marker...), `":1,"x":"y"}`...),
		fieldtype.Sealed: append(append(append(append(mem[512:512:1024], marker...), marker...), marker...), marker...),
	}
	for typ, value := range values {
		if err := Check(typ, value, 0); (err != nil) != (typ == fieldtype.Sealed) { // a value in clear is no envelope
			return fmt.Errorf("check %v: %w", typ, err)
		}
		_ = Check(fieldtype.Date, value, 0)
		rec, err := codec.Seal(rec, cloakroom.RecordToken{}, 2, 0, 0, false, value)
		if err != nil {
			return err
		}
		opened, _, err := codec.Open(mem[2048:2048:4096], cloakroom.RecordToken{}, 2, rec)
		if err != nil {
			return err
		}
		codec.Handle(value, marker)
		if _, err := Mask(mem[4096:4096:8192], typ, opened); err != nil {
			return err
		}
	}
	return nil
}
