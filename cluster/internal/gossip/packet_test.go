package gossip

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"strings"
	"testing"

	"cloakroom/internal/test/golden"
)

// The header that precedes memberlist's own bytes matches format 1.
func TestPacketFramingAndMemberNamesMatchGoldenFile(t *testing.T) {
	const path = "testdata/packets.golden"
	incarnation := "0102030405060708090a0b0c0d0e0f10"
	got := hex.Dump(appendPacket(appendPacket([]byte{packets}, []byte("first")), []byte("second"))) +
		Member{"node-1", incarnation}.name() + "\n" + virtual(Member{"node-1", incarnation}).String() + "\n"
	golden.Check(t, path, []byte(got))
}

func TestParseNameAcceptsOnlyANodeNameWithAValidIncarnation(t *testing.T) {
	incarnation := strings.Repeat("0a", 16)
	if m, ok := parseName("n-1.x:" + incarnation); !ok || m != (Member{"n-1.x", incarnation}) {
		t.Error(m, ok)
	}
	for _, bad := range []string{"", "n", ":" + incarnation, "n:", "n:" + incarnation[1:], "n:" + strings.ToUpper(incarnation), "a/b:" + incarnation, "n:x" + incarnation} {
		if _, ok := parseName(bad); ok {
			t.Errorf("%q is a name", bad)
		}
	}
}

func FuzzPackets(f *testing.F) {
	f.Fuzz(func(t *testing.T, raw []byte) {
		in, again := bytes.NewReader(raw), []byte(nil)
		for {
			b, err := readPacket(in)
			if err != nil {
				if !errors.Is(err, errPacket) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
					t.Fatal(err)
				}
				break
			}
			if len(b) == 0 || len(b) > maxPacket {
				t.Fatalf("a packet of %d bytes", len(b))
			}
			again = appendPacket(again, b)
		}
		if !bytes.HasPrefix(raw, again) {
			t.Error("written again it is something else")
		}
	})
}

func FuzzName(f *testing.F) {
	f.Fuzz(func(t *testing.T, name string) {
		if m, ok := parseName(name); ok && m.name() != name {
			t.Errorf("%q comes back as %q", name, m.name())
		}
	})
}
