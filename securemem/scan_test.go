//go:build linux

package securemem

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/test/dumptest"
)

// TestCiphersLeaveNoKeyOnTheHeap loads keys and then looks for them and their schedules
// in all of the process's own readable memory.
func TestCiphersLeaveNoKeyOnTheHeap(t *testing.T) {
	if !haveSecretmem() {
		t.Skip("the kernel has no memfd_secret")
	}
	if !ErasureOn() {
		t.Skip("the promise needs GOEXPERIMENT=runtimesecret")
	}
	runChild(t, "keys on the heap", false)
}

// TestScanFindsPlantedKey shows that the scan can fail.
func TestScanFindsPlantedKey(t *testing.T) { runChild(t, "planted key", false) }

// maskedKey is the test's key, each byte inverted, so that neither the key nor a
// needle for it stands in the binary or on the heap of the searching process.
func maskedKey() [KeyBytes]byte {
	var masked [KeyBytes]byte
	for i := range masked {
		masked[i] = byte(i*i*7 + 31*i + 99)
	}
	return masked
}

// loadKeys fills guarded memory with cipher states of the one key, which is
// unmasked into guarded memory only.
func loadKeys() (*Memory, error) {
	m, err := Open(Config{Backend: BackendSecretmem, Limit: 1 << 20})
	if err != nil {
		return nil, err
	}
	key, err := m.NewSecret(KeyBytes)
	if err != nil {
		return nil, err
	}
	var faults []error
	key.Use(func(b []byte) {
		for i, c := range maskedKey() {
			b[i] = ^c
		}
		for range 20 {
			aead, err := m.NewAEAD(b)
			faults = append(faults, err)
			block, err := m.NewBlock(b)
			faults = append(faults, err)
			if aead != nil && block != nil {
				aead.Seal(nil, make([]byte, NonceBytes), make([]byte, 40), nil)
				aead.Seal(make([]byte, 0, 48), make([]byte, NonceBytes), make([]byte, 32), make([]byte, 43))
				block.Encrypt(make([]byte, 16), make([]byte, 16))
			}
		}
	})
	runtime.GC()
	runtime.GC()
	return m, errors.Join(faults...)
}

func childKeysOnHeap() error {
	m, err := loadKeys()
	if err != nil {
		return err
	}
	found, scanned, err := scanSelf(maskedKey())
	if err != nil {
		return err
	}
	if found != 0 {
		return fmt.Errorf("the key stands in %d places of %d bytes", found, scanned)
	}
	if scanned < 1<<20 {
		return fmt.Errorf("only %d bytes were scanned", scanned)
	}
	return m.Close()
}

func childPlantedKey() error {
	planted := heapCipher()
	found, _, err := scanSelf(maskedKey())
	runtime.KeepAlive(planted)
	if err != nil {
		return err
	}
	if found == 0 {
		return errors.New("a key schedule on the heap was not found")
	}
	return nil
}

// heapCipher is what NewAEAD avoids: an ordinary state on the Go heap.
func heapCipher() cipher.AEAD {
	key := make([]byte, KeyBytes)
	for i, c := range maskedKey() {
		key[i] = ^c
	}
	block, err := aes.NewCipher(key)
	clear(key)
	if err != nil {
		panic(err)
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		panic(err)
	}
	return aead
}

// scanSelf counts where the unmasked needle stands in the process's readable
// and writable memory. The first half of an AES-256 key is round key 0, so a
// schedule holds the key itself.
func scanSelf(masked [KeyBytes]byte) (found, scanned int, err error) {
	err = readSelf(func(b []byte) {
		found += countMasked(b, masked)
		scanned += len(b)
	})
	return found, scanned, err
}

// readSelf passes the process's readable and writable memory to visit, piece by piece.
func readSelf(visit func([]byte)) error {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return err
	}
	mem, err := os.Open("/proc/self/mem")
	if err != nil {
		return err
	}
	defer func() { _ = mem.Close() }()
	window := make([]byte, 1<<20)
	defer clear(window)
	lines := bufio.NewScanner(bytes.NewReader(maps))
	for lines.Scan() {
		var from, to uint64
		var flags string
		if _, err := fmt.Sscanf(lines.Text(), "%x-%x %s", &from, &to, &flags); err != nil {
			return err
		}
		if !strings.HasPrefix(flags, "rw") {
			continue
		}
		for at := from; at < to; at += uint64(len(window)) {
			n, _ := mem.ReadAt(window[:min(uint64(len(window)), to-at)], int64(at))
			visit(window[:n])
		}
	}
	return nil
}

// countMasked counts the unmasked first halves; states are aligned to words.
func countMasked(b []byte, masked [KeyBytes]byte) int {
	found := 0
	for at := 0; at+aes.BlockSize <= len(b); at += 4 {
		same := true
		for i := 0; same && i < aes.BlockSize; i++ {
			same = b[at+i] == ^masked[i]
		}
		if same {
			found++
		}
	}
	return found
}

// TestAESKeyFind takes a core dump the way root would and runs the forensic
// tool on it.
func TestAESKeyFind(t *testing.T) {
	for _, tool := range []string{"gcore", "aeskeyfind"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed", tool)
		}
	}
	if !haveSecretmem() || !ErasureOn() {
		t.Skip("needs memfd_secret and GOEXPERIMENT=runtimesecret")
	}
	if strings.Contains(os.Getenv("GODEBUG"), "cpu.all=off") {
		t.Skip("the portable AES stores its words in a byte order that aeskeyfind does not know")
	}
	if testing.Short() {
		t.Skip("long: aeskeyfind searches a process")
	}
	key := maskedKey()
	for i := range key {
		key[i] = ^key[i]
	}
	isOurs := func(found []byte) bool { return bytes.Equal(found, key[:]) }
	if found := keysInDump(t, "wait with heap keys"); !slices.ContainsFunc(found, isOurs) {
		t.Errorf("the key of an ordinary cipher is not among %d found: the test cannot fail", len(found))
	}
	if found := keysInDump(t, "wait with keys"); len(found) > 0 {
		t.Errorf("%d keys found in a core dump", len(found))
	}
}

// keysInDump dumps a child that waits and returns what aeskeyfind says.
func keysInDump(t *testing.T, child string) [][]byte {
	t.Helper()
	cmd := childCommand(t, child, false)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = stdin.Close()
		_ = cmd.Wait()
	}()
	if line, err := bufio.NewReader(stdout).ReadString('\n'); err != nil || line != "ready\n" {
		_ = stdin.Close()
		_ = cmd.Wait()
		skipIfTaken(t, stderr.String())
		t.Fatalf("child says %q, %v: %s", line, err, &stderr)
	}
	core, err := dumptest.Dump(t.Context(), cmd.Process.Pid, t.TempDir(), "core")
	if errors.Is(err, dumptest.ErrNoRights) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	keys, err := dumptest.FindAESKeys(t.Context(), core)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func childWaitWithKeys() error {
	m, err := loadKeys()
	if err != nil {
		return err
	}
	waitForParent()
	return m.Close()
}

func childWaitWithHeapKeys() error {
	planted := heapCipher()
	waitForParent()
	runtime.KeepAlive(planted)
	return nil
}

// waitForParent says that the child is ready and waits for the end of stdin.
func waitForParent() {
	_, _ = os.Stdout.WriteString("ready\n")
	_, _ = io.Copy(io.Discard, os.Stdin)
}
