package snapshot

import (
	"bytes"
	"encoding/hex"
	"testing"

	"filippo.io/age"

	"cloakroom"
	"cloakroom/internal/test/golden"
)

const goldenFile = "testdata/snapshot-1.hex"

var goldenState = []byte("the state of a replica, in the form of its own")

// Format 1 must stay readable. All fields have different values, so that a swap is noticed.
func TestTheGoldenSnapshotIsReadAndRewrittenWithTheSameHeader(t *testing.T) {
	golden.Write(t, goldenFile, golden.Hex(written(t, headerFor(goldenState), goldenState)))
	file := golden.ReadHex(t, goldenFile)
	state, err := readAll(file, open(t))
	if err != nil || !bytes.Equal(state, goldenState) {
		t.Errorf("read %q, %v", state, err)
	}
	h, err := ReadHeader(bytes.NewReader(file))
	if err != nil || h != headerFor(goldenState) {
		t.Errorf("header: %+v, %v", h, err)
	}
	// The parts of the file that are not random are written as before.
	again := written(t, h, goldenState)
	if len(again) != len(file) || !bytes.Equal(again[:headerBytes], file[:headerBytes]) {
		t.Errorf("written again: %d bytes, header\n%swant %d,\n%s",
			len(again), golden.Hex(again[:headerBytes]), len(file), golden.Hex(file[:headerBytes]))
	}
}

// The header as the table in docs/reference/storage-format.md draws it.
func TestHeaderIsEncodedAsDocumented(t *testing.T) {
	h := headerFor(goldenState)
	want := "434c4b534e415053" + "0001" + "c1010203000000000000000000000000" + "00000004" + "00000002" +
		"000000000000004d" + "0000000000000005" + "000001a3185c507b" + "0003" + "0001" + "0004" +
		"000000000000000a" + "0000000000000004" + "0000000000000001" + "000000000000002e"
	if got := hex.EncodeToString(h.append(nil)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestSizeGivesTheLengthOfASnapshot(t *testing.T) {
	for payload, want := range map[int64]int64{
		0:              96 + 1643 + 16 + 72,
		1:              96 + 1643 + 16 + 72 + 1,
		chunkBytes:     96 + 1643 + 16 + 72 + 65536,
		chunkBytes + 1: 96 + 1643 + 32 + 72 + 65537,
		1 << 30:        96 + 1643 + 16*16384 + 72 + 1<<30,
		maxPayload:     96 + 1643 + 16<<46 + 72 + 1<<62 - 1,
	} {
		if got := Size(payload); got != want {
			t.Errorf("Size(%d) = %d, want %d", payload, got, want)
		}
	}
}

// Only the golden file reads to the end under the cluster's key. Under a key that accepts every
// signature, any file that does has the documented format.
func FuzzRead(f *testing.F) {
	golden := golden.ReadHex(f, goldenFile)
	f.Add(golden, false)
	f.Add(golden, true)
	strict, lax := open(f), open(f)
	lax.Verify = func([8]byte, string, []byte, []byte) bool { return true }
	id := hybrid(f)
	lax.Identity = func(cloakroom.Epoch) (age.Identity, error) { return id, nil }
	f.Fuzz(func(t *testing.T, file []byte, forge bool) {
		cfg := strict
		if forge {
			cfg = lax
			if h, err := ReadHeader(bytes.NewReader(file)); err == nil {
				cfg.Want = h.Origin
			}
		}
		state, err := readAll(file, cfg)
		switch h, bad := ReadHeader(bytes.NewReader(file)); {
		case err != nil:
		case !forge && !bytes.Equal(file, golden):
			t.Error("read to the end, and nobody signed it")
		case bad != nil || h.Payload != int64(len(state)) || Size(h.Payload) != int64(len(file)):
			t.Errorf("%d bytes of state in %d: %+v", len(state), len(file), h)
		case !bytes.Equal(h.append(nil), file[:headerBytes]):
			t.Errorf("%x encodes to %x", file[:headerBytes], h.append(nil))
		}
	})
}
