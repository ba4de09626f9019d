//go:build linux

package securemem

import (
	"bytes"
	"errors"
	"os"
	"runtime"
	"syscall"
	"testing"

	"cloakroom/internal/test/dumptest"
)

// callVar names the entry of cipherCalls that the child runs.
const callVar = "SECUREMEM_TEST_CALL"

type testCiphers struct {
	gcm, chacha *AEAD
	block       *Block
}

// cipherCalls are made outside Do. The standard library has separate code for long and for short messages.
var cipherCalls = map[string]func(c testCiphers, b []byte){
	"seal 32":      func(c testCiphers, b []byte) { c.gcm.Seal(b[:0], b[500:512], b[:32], b[400:443]) },
	"seal 100":     func(c testCiphers, b []byte) { c.gcm.Seal(b[:0], b[500:512], b[:100], nil) },
	"seal 300":     func(c testCiphers, b []byte) { c.gcm.Seal(b[:0], b[500:512], b[:300], nil) },
	"open 100":     func(c testCiphers, b []byte) { _, _ = c.gcm.Open(b[:0], b[500:512], b[:100], nil) },
	"xchacha seal": func(c testCiphers, b []byte) { c.chacha.Seal(b[:0], b[488:512], b[:100], nil) },
	"xchacha open": func(c testCiphers, b []byte) { _, _ = c.chacha.Open(b[:0], b[488:512], b[:100], nil) },
	"encrypt":      func(c testCiphers, b []byte) { c.block.EncryptAll(b, b) },
	"decrypt":      func(c testCiphers, b []byte) { c.block.DecryptAll(b, b) },
}

// The kernel saves a thread's registers on its signal stack, which is ordinary memory. So a
// cipher must leave no key in them, or on the goroutine's stack.
func TestASignalAfterACipherCallCopiesNoKeyToOrdinaryMemory(t *testing.T) {
	if !haveSecretmem() || !ErasureOn() {
		t.Skip("needs memfd_secret and GOEXPERIMENT=runtimesecret")
	}
	key := maskedKey()
	for i := range key {
		key[i] = ^key[i]
	}
	patterns := new(dumptest.Patterns)
	dumptest.AddKeys(patterns, []dumptest.Key{{Bytes: key[:]}})
	for name := range cipherCalls {
		t.Run(name, func(t *testing.T) {
			cmd := childCommand(t, "signal after a call", false)
			// The runtime's own signals would overwrite the saved registers.
			cmd.Env = append(cmd.Env, callVar+"="+name, "GOGC=off", "GODEBUG=asyncpreemptoff=1")
			var stderr bytes.Buffer
			cmd.Stderr = &stderr
			memory, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			scan := patterns.NewScan()
			if err := errors.Join(scan.Range(0, memory), cmd.Wait()); err != nil {
				skipIfTaken(t, stderr.String())
				t.Fatalf("%v: %s", err, &stderr)
			}
			if found := scan.Counts(); len(found) > 0 || scan.Bytes() < 1<<20 {
				t.Errorf("found %v in %d bytes, want nothing in at least 1 MiB", found, scan.Bytes())
			}
		})
	}
}

// childSignalAfterCall calls a cipher, sends that thread a signal, and prints the process's memory.
func childSignalAfterCall() error {
	m, err := Open(Config{Backend: BackendSecretmem, Limit: 1 << 20})
	if err != nil {
		return err
	}
	key, err := m.NewSecret(KeyBytes)
	if err != nil {
		return err
	}
	var c testCiphers
	var faults [3]error
	key.Use(func(b []byte) {
		for i, masked := range maskedKey() {
			b[i] = ^masked
		}
		c.gcm, faults[0] = m.NewAEAD(b)
		c.chacha, faults[1] = m.NewXAEAD(b)
		c.block, faults[2] = m.NewBlock(b)
	})
	if err := errors.Join(faults[:]...); err != nil {
		return err
	}
	runtime.GC()
	runtime.GC()

	signalled := make(chan error)
	go func() {
		runtime.LockOSThread()
		process, thread := os.Getpid(), syscall.Gettid()
		cipherCalls[os.Getenv(callVar)](c, bytes.Repeat([]byte{1}, 512)) // encrypted zeros would be the GHASH key
		signalled <- syscall.Tgkill(process, thread, syscall.SIGURG)
		select {} // keeps the thread and both stacks
	}()
	if err := <-signalled; err != nil {
		return err
	}
	return readSelf(func(b []byte) { _, _ = os.Stdout.Write(b) })
}
