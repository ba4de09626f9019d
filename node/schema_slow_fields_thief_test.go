package node_test

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"testing"

	"golang.org/x/crypto/argon2"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/node/record"
)

// thief has a copy of a node's folder, the shares and the source code. It starts its own node on the copy, takes the keys and
// records, and decrypts them without any grant, budget or queue.
type thief struct {
	node    *node.Node
	field   cloakroom.FieldNumber
	opener  *record.Opener
	tokens  []cloakroom.RecordToken
	records [][]byte
	scratch []byte
}

func newThief(t testing.TB, n *node.Node, field string) *thief {
	t.Helper()
	number := n.DirectoryView().Schema.Field([]byte(field)).Number
	tokens, records, err := n.StoredRecords(t.Context(), number)
	if err != nil || len(records) == 0 {
		t.Fatalf("%d records: %v", len(records), err)
	}
	return &thief{n, number, n.Codec().Opener(number), tokens, records, make([]byte, 0, 1024)}
}

// ordinary decrypts record i with the cluster's keys alone.
func (th *thief) ordinary(i int) ([]byte, error) {
	return th.opener.Value(th.scratch, &th.tokens[i], th.records[i])
}

// slow decrypts a slow value as node/record/slow.go describes it, with the given function in place of Argon2id.
func (th *thief) slow(i int, derive func(secret, salt []byte, passes, kib uint32, lanes uint8, size uint32) []byte) ([]byte, error) {
	envelope, err := th.ordinary(i)
	if err != nil {
		return nil, err
	}
	var x, key [32]byte
	th.node.Keyring().PepperMAC(&x, "in", envelope[:20])
	th.node.Keyring().PepperMAC(&key, "out", derive(x[:], envelope[4:20], uint32(envelope[3]), uint32(envelope[2])<<10, 1, 32))
	block, _ := aes.NewCipher(key[:])
	gcm, _ := cipher.NewGCM(block)
	padded, err := gcm.Open(nil, envelope[20:32], envelope[32:], envelope[:20])
	if err != nil {
		return nil, err
	}
	return padded[2:][:binary.BigEndian.Uint16(padded)], nil
}

func TestEachSlowValueNeedsItsOwnKeyDerivationEvenWithStolenKeys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.addFields(slowField).want(t, 200, "")
		for range 3 {
			l.deposit(withPassport)
		}
		l.powerCut("n1") // from here on there are only the folder and the shares
		l.resolveLatest([]string{newID()}, `["email"]`)
		if name, err := newThief(t, l.node, "display_name").ordinary(0); string(name) != "Ada Lovelace" {
			t.Errorf("an ordinary value: %q, %v", name, err)
		}
		th := newThief(t, l.node, "passport")
		var last []byte
		pay := func(secret, salt []byte, passes, kib uint32, lanes uint8, size uint32) []byte {
			last = argon2.IDKey(secret, salt, passes, kib, lanes, size)
			return last
		}
		reuse := func([]byte, []byte, uint32, uint32, uint8, uint32) []byte { return last }
		for i := range 3 { // all have the same value
			if envelope, err := th.ordinary(i); err != nil || bytes.Contains(envelope, []byte(passport)) {
				t.Errorf("value %d shows without a derivation: %v", i, err)
			}
			if _, err := th.slow(i, reuse); err == nil {
				t.Errorf("value %d opens with the derivation of another", i)
			}
			if value, err := th.slow(i, pay); string(value) != passport {
				t.Errorf("value %d: %q, %v", i, value, err)
			}
		}
	})
}
