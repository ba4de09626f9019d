package keyring

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"reflect"
	"strings"
	"testing"

	"filippo.io/age"

	"cloakroom/internal/test/golden"
	"cloakroom/securemem"
	"cloakroom/securemem/recovery"
)

// fileGolden was sealed to goldenIdentity by the keys 00….
const fileGolden = "testdata/keyring-1.age"

func goldenRecovery(t testing.TB) (recovery.Public, age.Identity) {
	t.Helper()
	id, err := age.ParseHybridIdentity(goldenIdentity)
	if err != nil {
		t.Fatal(err)
	}
	return recovery.Public{Recipient: id.Recipient().String(), Threshold: 2, Shares: []recovery.Hash{{1}, {2}, {3}}}, id
}

func sealFile(t testing.TB, k *Keyring) ([]byte, age.Identity) {
	t.Helper()
	public, id := goldenRecovery(t)
	file, err := k.SealFile(public)
	if err != nil {
		t.Fatal(err)
	}
	return file, id
}

func TestKeyringFileFormat1(t *testing.T) {
	k := newTestKeyring(t, testConfig(t))
	file, id := sealFile(t, k)
	end := bytes.IndexByte(file, '\n') + 1
	golden.Write(t, fileGolden, file)
	golden.Seed(t, "FuzzReadFileHeader", "golden", file)
	golden.Seed(t, "FuzzReadFileHeader", "header", file[:end])
	golden.Seed(t, "FuzzReadFileHeader", "spaces", append([]byte(" "), file[:end]...))
	stored := golden.Read(t, fileGolden)
	if !bytes.Equal(stored[:end], file[:end]) {
		t.Errorf("the header changed:\n got %swant %s", file[:end], stored[:end])
	}
	for name, file := range map[string][]byte{"golden": stored, "new": file} {
		back, h, err := OpenFile(testConfig(t), file, id)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		defer back.Close()
		if back.Hash() != k.Hash() || h.Version != 1 || h.Hash != recovery.Hash(k.Hash()) || h.Recovery.Threshold != 2 {
			t.Errorf("%s: version %d, header %+v", name, back.Version(), h)
		}
	}
	if len(file) > 8<<10 {
		t.Errorf("a new keyring takes %d bytes on disk", len(file))
	}
}

func TestFileOfARotatedKeyringOpens(t *testing.T) {
	k := newTestKeyring(t, testConfig(t))
	for range 30 {
		if err := k.Rotate(); err != nil {
			t.Fatal(err)
		}
	}
	file, id := sealFile(t, k)
	back, h, err := OpenFile(testConfig(t), file, id)
	if err != nil || h.Version != 31 || back.Hash() != k.Hash() {
		t.Fatalf("version %d: %v", h.Version, err)
	}
	back.Close()
}

func TestOpenFileRefusesADamagedFileAnotherClusterOrAWrongIdentity(t *testing.T) {
	k := newTestKeyring(t, testConfig(t))
	file, id := sealFile(t, k)
	cfg := testConfig(t)
	refused := func(name string, cfg Config, file []byte, id age.Identity) {
		t.Helper()
		if back, h, err := OpenFile(cfg, file, id); err == nil || back != nil || h.Version != 0 {
			t.Errorf("%s: opened", name)
		} else if len(err.Error()) > 200 {
			t.Errorf("%s: the error quotes the file", name)
		}
	}
	for i := 0; i < len(file); i += 1 + i/20 { // every byte of the header is near the front
		bad := bytes.Clone(file)
		bad[i] ^= 4
		refused("a byte changed", cfg, bad, id)
	}
	for _, n := range []int{0, 1, 100, bytes.IndexByte(file, '\n') + 1, len(file) / 2, len(file) - 1} {
		refused("cut", cfg, file[:n], id)
	}
	refused("longer", cfg, append(bytes.Clone(file), 0), id)
	refused("too long", cfg, append(bytes.Clone(file), make([]byte, MaxFileBytes)...), id)
	other := testConfig(t)
	other.Cluster[0] ^= 1
	refused("another cluster", other, file, id)
	stranger, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	refused("another identity", cfg, file, stranger)
}

// An attacker who can write to the disk cannot make the node collect shares for another secret, or
// pass off an old keyring as a new one.
func TestFileHeaderIsAuthenticated(t *testing.T) {
	k := newTestKeyring(t, testConfig(t))
	file, id := sealFile(t, k)
	for from, to := range map[string]string{
		`"threshold":2`: `"threshold":1`, `"version":1`: `"version":2`,
		`"shares":["01`: `"shares":["ff`,
	} {
		bad := bytes.Replace(file, []byte(from), []byte(to), 1)
		if bytes.Equal(bad, file) {
			t.Fatalf("no %s in the header", from)
		}
		if _, err := ReadFileHeader(bad); err != nil {
			t.Errorf("%s: the header is well formed: %v", to, err)
		}
		if _, _, err := OpenFile(testConfig(t), bad, id); !errors.Is(err, ErrFile) {
			t.Errorf("%s: %v", to, err)
		}
	}
}

// The file is sealed correctly, but its header has another hash or version than its content, as if a
// faulty release had written it.
func TestOpenFileChecksTheBlobAgainstTheHeader(t *testing.T) {
	k := newTestKeyring(t, testConfig(t))
	public, id := goldenRecovery(t)
	to, err := public.AgeRecipient()
	if err != nil {
		t.Fatal(err)
	}
	for name, h := range map[string]FileHeader{
		"good":    {Version: 1, Hash: k.Hash()},
		"hash":    {Version: 1, Hash: recovery.Hash{1}},
		"version": {Version: 2, Hash: k.Hash()},
	} {
		h.Format, h.Cluster, h.Recovery = fileFormat, testCluster, public
		line, err := h.line()
		if err != nil {
			t.Fatal(err)
		}
		sum, file := sha256.Sum256(line), bytes.NewBuffer(line)
		if err := encryptAge(file, to, sum[:], encoded(t, k)); err != nil {
			t.Fatal(err)
		}
		back, _, err := OpenFile(testConfig(t), file.Bytes(), id)
		if name == "good" {
			if err != nil {
				t.Fatal(err)
			}
			back.Close()
		} else if !errors.Is(err, ErrFile) {
			t.Errorf("another %s: %v", name, err)
		}
	}
}

func TestSealFileRefusesInvalidRecoveryDataOrAClosedKeyring(t *testing.T) {
	k := newTestKeyring(t, testConfig(t))
	public, _ := goldenRecovery(t)
	bad := public
	bad.Recipient = "age1xyz"
	if _, err := k.SealFile(bad); err == nil || strings.Contains(err.Error(), "xyz") {
		t.Errorf("no recipient: %v", err)
	}
	bad = public
	bad.Threshold = 4
	if _, err := k.SealFile(bad); err == nil {
		t.Error("a threshold above the shares")
	}
	k.Close()
	if _, err := k.SealFile(public); !errors.Is(err, ErrClosed) {
		t.Errorf("closed: %v", err)
	}
}

func FuzzReadFileHeader(f *testing.F) {
	f.Fuzz(func(t *testing.T, file []byte) {
		h, err := ReadFileHeader(file)
		if err != nil {
			if !errors.Is(err, ErrFile) {
				t.Fatalf("got %v, want ErrFile", err)
			}
			return
		}
		line, err := h.line()
		if err != nil || !bytes.HasPrefix(file, line) {
			t.Errorf("%q is written %q, %v", file, line, err)
		}
	})
}

// A running node opens its file for a recovery order. Its ciphers lie all over the key
// memory by then, and leave only short gaps.
func TestOpenFileSucceedsInFragmentedKeyMemory(t *testing.T) {
	const gap = 2 << 10
	cfg := testConfig(t)
	file, id := sealFile(t, newTestKeyring(t, cfg))
	var all []*securemem.Secret
	for s, err := cfg.Memory.NewSecret(1); err == nil; s, err = cfg.Memory.NewSecret(1) {
		all = append(all, s)
	}
	for _, s := range all {
		var at uintptr
		if s.Use(func(b []byte) { at = reflect.ValueOf(b).Pointer() }); at%gap == 0 {
			t.Cleanup(s.Destroy)
		} else {
			s.Destroy()
		}
	}
	k, _, err := OpenFile(cfg, file, id)
	if err != nil {
		t.Fatal(err)
	}
	k.Close()
}
