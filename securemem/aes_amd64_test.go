//go:build !purego && !stdaes

package securemem

import (
	"bytes"
	"os"
	"os/exec"
	"testing"
)

func TestAWrongTagWritesNothing(t *testing.T) {
	if !haveOwnAES() {
		t.Skip("the assembly is not in use")
	}
	var k gcmKeys
	expandKey(&k.enc, (*[KeyBytes]byte)(random(KeyBytes)))
	hashPowers(&k)
	in, dst := random(maxShort+TagBytes), make([]byte, maxShort)
	for n := 16; n <= maxShort; n += 16 {
		if openShort(&k, &dst[0], &in[0], &in[0], n, &in[0], 43) || !bytes.Equal(dst, make([]byte, maxShort)) {
			t.Errorf("%d random bytes open, or were decrypted", n)
		}
	}
}

func TestFallbackToTheStandardLibrary(t *testing.T) {
	const inChild = "SECUREMEM_TEST_LIBRARY"
	if os.Getenv(inChild) != "" {
		if err := keysOnly(64 << 10).testCiphers(); err != nil || haveOwnAES() {
			t.Fatalf("known answers: %v; assembly in use: %v", err, haveOwnAES())
		}
		return
	}
	for _, setting := range []string{"fips140=on", "cpu.aes=off", "cpu.pclmulqdq=off", "cpu.avx=off"} {
		cmd := exec.CommandContext(t.Context(), must(os.Executable()), "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), inChild+"=1", "GODEBUG="+setting)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", setting, err, out)
		}
	}
}
