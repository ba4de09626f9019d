package keyring

import (
	"bufio"
	"crypto"
	"crypto/mlkem"
	"crypto/sha3"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/collector"
	"cloakroom/internal/test/dumptest"
	"cloakroom/securemem"
	"cloakroom/securemem/hybrid"
	"cloakroom/securemem/recovery"
	"cloakroom/securemem/securememtest"
)

// A dump of the process, even by root, must contain no key. A child process creates a keyring, calls
// all its methods and waits. The parent dumps it, and searches for every key: raw, in hex, and as AES,
// HMAC and SHA-256 states.

// childMode tells the test binary, run again, to be the child.
const childMode = "CLOAKROOM_KEYRING_CHILD"

func TestNoKeyInADump(t *testing.T) {
	if mode := os.Getenv(childMode); mode != "" {
		runDumpChild(t, mode == "leak")
		return
	}
	if testing.Short() {
		t.Skip("long: it dumps a process twice")
	}
	if !securemem.ErasureOn() {
		t.Skip("keys are wiped from the heap only in builds with GOEXPERIMENT=runtimesecret")
	}
	for _, c := range []struct {
		mode string
		leak bool
	}{{"clean", false}, {"leak", true}} {
		t.Run(c.mode, func(t *testing.T) {
			found := dumptest.DumpChild(t, "keyring", "TestNoKeyInADump", childMode+"="+c.mode, func(from io.Reader) *dumptest.Patterns {
				return readKeys(t, from)
			})
			t.Logf("searched %d MiB in %d segments: %v; registers: %v", found.MemoryBytes>>20, found.Segments, found.Memory, found.Registers)
			if got := len(found.Memory) > 0; got != c.leak {
				t.Errorf("keys found: %v, want %v", got, c.leak)
			}
		})
	}
}

// readKeys reads the keys that the child prints, up to "ready".
func readKeys(t *testing.T, from io.Reader) *dumptest.Patterns {
	t.Helper()
	patterns := new(dumptest.Patterns)
	other := patterns.Class("another form of a key", 16)
	var keys []dumptest.Key
	for lines := bufio.NewScanner(from); lines.Scan(); {
		kind, rest, _ := strings.Cut(lines.Text(), " ")
		if kind == "ready" {
			if len(keys) < 20 {
				t.Fatalf("child told %d keys", len(keys))
			}
			dumptest.AddKeys(patterns, keys)
			return patterns
		}
		text, name, _ := strings.Cut(rest, " ")
		b, err := hex.DecodeString(text)
		if err != nil {
			continue // a line of the testing package
		}
		for i := range b {
			b[i] = ^b[i]
		}
		switch kind {
		case "key":
			keys = append(keys, dumptest.Key{Name: name, Bytes: b})
			patterns.Add(other, padded(b, 0x36))
			patterns.Add(other, padded(b, 0x5c))
		case "state":
			patterns.Add(other, b)
		}
	}
	t.Fatal("child ended before it was ready")
	return nil
}

func padded(key []byte, with byte) []byte {
	b := make([]byte, len(key))
	for i, c := range key {
		b[i] = c ^ with
	}
	return b
}

// leaked is where the child of the negative control leaves a key.
var leaked []byte

// runDumpChild is the child: it writes its keys with all bits inverted.
func runDumpChild(t *testing.T, leak bool) {
	cfg := testConfig(t)
	cfg.Memory, cfg.Rand, cfg.Now = securememtest.Secret(t), nil, nil
	k := newTestKeyring(t, cfg)
	useEverything(t, k)
	blob, err := k.Encode()
	if err != nil {
		t.Fatal(err)
	}
	var other *Keyring
	blob.Use(func(b []byte) { other, err = Decode(cfg, b) })
	if err != nil {
		t.Fatal(err)
	}
	blob.Destroy()
	useEverything(t, other)
	other.Close()

	useFile(t, cfg, k)

	printKeys(k)
	useAPICA(t, k) // last: one collection must be enough
	if leak {
		k.ring.Load().newest(dataKey).secret.Use(func(b []byte) {
			leaked = make([]byte, len(b))
			copy(leaked, b)
		})
	}
	collector.Run()
	fmt.Println("\nready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	t.Log(len(leaked))
}

func useEverything(t *testing.T, k *Keyring) {
	var sum [32]byte
	for round := range 3 {
		if _, err := k.TokenCipher(2 + 0); err != nil {
			t.Fatal(err)
		}
		_, _, aead, err := k.Sealing(1)
		if err != nil {
			t.Fatal(err)
		}
		aead.Seal(nil, make([]byte, 12), []byte("text"), nil)
		if _, err := k.Opening(1, 77); err != nil {
			t.Fatal(err)
		}
		for range 100 {
			k.RequestMAC(&sum, "context", []byte("part"))
			k.CredentialMAC(&sum, &[32]byte{1})
			k.SourceMAC(&sum, "context", []byte("issuer"), []byte("subject"))
			k.MemberMAC(&sum, []byte("statement"))
		}
		for range 10 {
			k.Sign("receipt", []byte("message"))
			if _, err := k.CA().Sign(nil, []byte("certificate"), crypto.Hash(0)); err != nil {
				t.Fatal(err)
			}
		}
		useSnapshots(t, k)
		useDirectory(t, k)
		if round == 0 {
			if err := k.Rotate(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// useAPICA signs with the P-256 key, and prints the key in both byte orders.
func useAPICA(t *testing.T, k *Keyring) {
	_ = k.derive(k.ring.Load().newest(caKey).secret, apiCAPurpose, []byte{0}, func(key []byte) error {
		printSecret("key", apiCAPurpose, key)
		slices.Reverse(key)
		printSecret("state", "words of a big number", key)
		return nil
	})
	signer, err := k.APICA()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { signer.Public() }) // it is alive in the dump
	if _, err := signer.Sign(nil, make([]byte, 32), crypto.SHA256); err != nil {
		t.Fatal(err)
	}
}

// useFile creates a recovery secret, seals the keyring to it, and opens it with enough shares. It
// prints the shares, their values and the seed.
func useFile(t *testing.T, cfg Config, k *Keyring) {
	public, shares, err := recovery.Make(cfg.Memory, cfg.Cluster, 2, 3)
	if err != nil {
		t.Fatal(err)
	}
	file, err := k.SealFile(*public)
	if err != nil {
		t.Fatal(err)
	}
	g, err := recovery.NewCollector(recovery.Config{Memory: cfg.Memory, Cluster: cfg.Cluster, Public: *public})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	for _, s := range shares[:2] {
		var seed *securemem.Secret
		s.Use(func(text []byte) {
			_, seed, err = g.Offer(text)
			printSecret("state", "share", text[len("cloakroom-share-1."):])
			var raw [46]byte
			if _, err := base64.RawURLEncoding.Decode(raw[:], text[len("cloakroom-share-1."):]); err == nil {
				printSecret("key", "value of a share", raw[10:42])
			}
			clear(raw[:])
		})
		if err != nil {
			t.Fatal(err)
		}
		if seed == nil {
			continue
		}
		opened, _, err := OpenFile(cfg, file, hybrid.NewIdentity(seed))
		if err != nil {
			t.Fatal(err)
		}
		useEverything(t, opened)
		opened.Close()
		seed.Use(func(b []byte) {
			printSecret("key", "recovery seed", b)
			printIdentity(printSecret, b)
		})
		seed.Destroy()
	}
	for _, s := range shares {
		s.Destroy()
	}
}

// useDirectory seals and opens entries of the directory's log.
func useDirectory(t *testing.T, k *Keyring) {
	for range 100 {
		encrypted, err := k.SealDirectory(nil, 0, 1, []byte("entry"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := k.OpenDirectory(nil, 0, 1, encrypted); err != nil {
			t.Fatal(err)
		}
	}
}

// useSnapshots wraps and unwraps a file key, as snapshot does through age.
func useSnapshots(t *testing.T, k *Keyring) {
	epoch, recipient := k.SnapshotRecipient()
	identity, err := k.SnapshotIdentity(epoch)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		stanzas, err := recipient.Wrap(make([]byte, 16))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := identity.Unwrap(stanzas); err != nil {
			t.Fatal(err)
		}
	}
}

// printSecret writes something secret, inverted, to stdout.
func printSecret(kind, name string, b []byte) {
	inverted := make([]byte, len(b))
	for i, c := range b {
		inverted[i] = ^c
	}
	fmt.Printf("\n%s %x %s\n", kind, inverted, name)
}

// printKeys writes every key, inverted, to stdout.
func printKeys(k *Keyring) {
	r := k.ring.Load()
	for i, e := range r.entries {
		e.secret.Use(func(b []byte) {
			printSecret("key", fmt.Sprintf("key %d of purpose %d", i, e.purpose), b)
			switch e.purpose {
			case signingKey, caKey:
				s, prefix := expandSeed(b)
				printSecret("state", "scalar", s.Bytes())
				printSecret("state", "prefix", prefix[:])
			case snapshotKey:
				printIdentity(printSecret, b)
			}
		})
	}
	derived := func(e *entry, purpose string, context ...byte) {
		_ = k.derive(e.secret, purpose, context, func(key []byte) error {
			printSecret("key", purpose, key)
			return nil
		})
	}
	derived(r.newest(indexKey), "slot")
	derived(r.newest(indexKey), "source")
	derived(r.newest(indexKey), "token", 0, 2)
	for e := range *k.entries.Load() {
		derived(r.find(dataKey, uint32(e)), entryPurpose)
	}
	for id := range *k.openings.Load() {
		derived(r.find(dataKey, uint32(id>>32)), "sealing", 0, 0, 0, byte(id))
	}
	for _, m := range []*mac{k.request, k.creds, k.source} {
		m.lanes[0].state.Use(func(b []byte) {
			// The struct (96 bytes), two hashes (120 each) and two saved states
			// (112 each) lie behind the scratch; a hash begins with its eight
			// words, a saved state with four bytes and the same, big-endian.
			for _, at := range []int{96, 216, 336 + 4, 448 + 4} {
				printSecret("state", "hash state", b[macScratch+at:macScratch+at+32])
			}
		})
	}
}

// printIdentity prints the expansion of an X-Wing seed (draft-connolly-cfrg-xwing-kem): the two seeds
// of ML-KEM-768 (FIPS 203), their secret vector with two bytes per number as in the library, and the
// X25519 scalar.
func printIdentity(tell func(kind, name string, b []byte), seed []byte) {
	parts := sha3.SumSHAKE256(seed, 96)
	tell("key", "ML-KEM d", parts[:32])
	tell("key", "ML-KEM z", parts[32:64])
	tell("key", "X25519", parts[64:])
	key, err := mlkem.NewDecapsulationKey768(parts[:64])
	if err != nil {
		panic(err)
	}
	vector := reflect.ValueOf(key).Elem().FieldByName("key").Elem().FieldByName("s")
	var b []byte
	for i := range vector.Len() {
		for j := range vector.Index(i).Len() {
			b = binary.NativeEndian.AppendUint16(b, uint16(vector.Index(i).Index(j).Uint()))
		}
	}
	tell("state", "ML-KEM s", b)
}
