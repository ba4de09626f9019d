package record

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"runtime"
	"testing"

	"cloakroom/internal/collector"
	"cloakroom/internal/test/dumptest"
	"cloakroom/securemem"
	"cloakroom/securemem/securememtest"
)

const slowChild = "CLOAKROOM_SLOW_CHILD"

// A child stores and reads slow values, under the same keys and salts as the parent. The parent can so search
// the child's memory for the result of each derivation, and for each value's key.
func TestNoKeyOfASlowValueInADump(t *testing.T) {
	switch {
	case testing.Short():
		t.Skip("dumps a process")
	case !securemem.ErasureOn():
		t.Skip("the heap is wiped only in builds with GOEXPERIMENT=runtimesecret")
	}
	codec, keys := newCodecIn(t, securememtest.Secret(t), true)
	derived := []*SlowKey{newSlowKey(t, codec, cheapArgon2), newSlowKey(t, codec, cheapScrypt), newSlowKey(t, codec, cheapArgon2)}
	kept := derived[2] // the search must find this one
	if os.Getenv(slowChild) != "" {
		guarded := <-codec.pads.large
		defer func() { codec.pads.large <- guarded }()
		for _, key := range derived[:2] {
			securemem.Do(func() {
				value := guarded.Bytes()[:len(inverted)]
				for i, c := range inverted {
					value[i] = ^c
				}
				if got := roundTrip(t, codec, key, value, guarded.Bytes()[1024:1024]); !bytes.Equal(got, value) {
					t.Error("the value differs")
				}
			})
			*key = SlowKey{}
		}
		collector.Run() // DeriveSlow has scheduled the same within a quarter of a second
		fmt.Println("ready")
		_, _ = io.Copy(io.Discard, os.Stdin)
		runtime.KeepAlive(kept)
		return
	}
	patterns := new(dumptest.Patterns)
	patterns.Add(patterns.Class("kept", 16), kept.derived[:])
	var marker []byte
	for _, c := range inverted {
		marker = append(marker, ^c)
	}
	patterns.Add(patterns.Class("value", 8), marker)
	for i, key := range derived[:2] {
		var input, raw [32]byte
		keys.PepperMAC(&input, "in", key.Header[:])
		keys.PepperMAC(&raw, "out", key.derived[:])
		patterns.Add(patterns.Class(fmt.Sprint("input ", i), 16), input[:])
		patterns.Add(patterns.Class(fmt.Sprint("result ", i), 16), key.derived[:])
		dumptest.AddKeys(patterns, []dumptest.Key{{Name: fmt.Sprint("key ", i), Bytes: raw[:]}})
	}
	found := dumptest.DumpChild(t, "slow", "TestNoKeyOfASlowValueInADump", slowChild+"=1", func(io.Reader) *dumptest.Patterns { return patterns })
	if len(found.Memory) != 1 || found.Memory[0].Class != "kept" {
		t.Errorf("found %v, want only the key that was kept", found.Memory)
	}
}
