package securemem

import (
	"bytes"
	"encoding/hex"
	"os"
	"os/exec"
	"testing"
)

// keysOnly returns a Memory that has nothing but a key region, on the heap.
func keysOnly(n int) *Memory { return &Memory{keys: newKeyHeap(make([]byte, n))} }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func fromHex(text string) []byte { return must(hex.DecodeString(text)) }

func newCiphers(key []byte) (*AEAD, *Block) {
	m := keysOnly(8 << 10)
	return must(m.NewAEAD(key)), must(m.NewBlock(key))
}

// The standard library has another state for each of these settings, and each must survive the move.
func TestCiphersWorkInFIPSModeAndWithoutAESInstructions(t *testing.T) {
	const inChild = "SECUREMEM_TEST_LIBRARY"
	if os.Getenv(inChild) != "" {
		if err := keysOnly(64 << 10).testCiphers(); err != nil {
			t.Fatal(err)
		}
		return
	}
	for _, setting := range []string{"fips140=on", "cpu.aes=off", "cpu.pclmulqdq=off"} {
		cmd := exec.CommandContext(t.Context(), must(os.Executable()), "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), inChild+"=1", "GODEBUG="+setting)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", setting, err, out)
		}
	}
}

func TestCiphersMatchPublishedVectors(t *testing.T) {
	// From NIST's gcmEncryptExtIV256.rsp.
	for i, v := range []struct{ key, nonce, text, ad, encrypted string }{
		{"92e11dcdaa866f5ce790fd24501f92509aacf4cb8b1339d50c9c1240935dd08b", "ac93a1a6145299bde902f21a",
			"2d71bcfa914e4ac045b2aa60955fad24", "1e0889016f67601c8ebea4943bc23ad6",
			"8995ae2e6df3dbf96fac7b7137bae67feca5aa77d51d4a0a14d9c51e1da474ab"},
		{"83688deb4af8007f9b713b47cfa6c73e35ea7a3aa4ecdb414dded03bf7a0fd3a", "0b459724904e010a46901cf3",
			"33d893a2114ce06fc15d55e454cf90c3", "794a14ccd178c8ebfd1379dc704c5e208f9d8424",
			"cc66bee423e3fcd4c0865715e95866960fb291bd3dba94a1dfd8b286cfb97ac5"},
		{"5853c020946b35f2c58ec427152b840420c40029636adcbb027471378cfdde0f", "eec313dd07cc1b3e6b068a47",
			"ce7458e56aef9061cb0c42ec2315565e6168f5a6249ffd31610b6d17ab64935e", "1389b522c24a774181700553f0246bbabdd38d6f",
			"eadc3b8766a77ded1a58cb727eca2a9790496c298654cda78febf0da16b6903b3d49a5b32fde7eafcce90079217ffb57"},
	} {
		aead, _ := newCiphers(fromHex(v.key))
		nonce, text, ad, encrypted := fromHex(v.nonce), fromHex(v.text), fromHex(v.ad), fromHex(v.encrypted)
		if !bytes.Equal(aead.Seal(nil, nonce, text, ad), encrypted) || !bytes.Equal(must(aead.Open(nil, nonce, encrypted, ad)), text) {
			t.Errorf("GCM vector %d fails", i)
		}
	}
	// FIPS 197, appendix C.3.
	got := bytes.Repeat(fromHex("00112233445566778899aabbccddeeff"), 9)
	_, block := newCiphers(fromHex("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"))
	block.EncryptAll(got, got)
	if !bytes.Equal(got, bytes.Repeat(fromHex("8ea2b7ca516745bfeafc49904b496089"), 9)) {
		t.Error("the AES vector fails")
	}
}

func TestAFailedOpenLeavesNoPlaintext(t *testing.T) {
	aead, _ := newCiphers(random(KeyBytes))
	nonce, ad, dst := random(NonceBytes), random(43), bytes.Repeat([]byte{1}, 32)
	encrypted := aead.Seal(nil, nonce, random(len(dst)), ad)
	encrypted[len(encrypted)-1] ^= 1
	if got, err := aead.Open(dst[:0], nonce, encrypted, ad); err == nil || got != nil || !bytes.Equal(dst, make([]byte, len(dst))) {
		t.Error("a wrong tag opens, or leaves bytes")
	}
}

func TestMisuseOfACipherPanics(t *testing.T) {
	aead, block := newCiphers(random(KeyBytes))
	nonce, ad, buf := random(NonceBytes), random(43), make([]byte, 256)
	for what, f := range map[string]func(){
		"Seal, short nonce":      func() { aead.Seal(buf[:0], nonce[:11], buf[:32], ad) },
		"Open, long nonce":       func() { _, _ = aead.Open(buf[:0], ad[:13], buf[:48], ad) },
		"Seal, shifted":          func() { aead.Seal(buf[:1], nonce, buf[:32], ad) },
		"Open, shifted":          func() { _, _ = aead.Open(buf[:0], nonce, buf[31:79], ad) },
		"Seal over its data":     func() { aead.Seal(buf[:0], nonce, buf[:32], buf[47:90]) },
		"Open over its data":     func() { _, _ = aead.Open(buf[:0], nonce, buf[:48], buf[:43]) },
		"Encrypt, short block":   func() { block.Encrypt(buf[:15], ad) },
		"EncryptAll, shifted":    func() { block.EncryptAll(buf[16:48], buf[:32]) },
		"EncryptAll, half block": func() { block.EncryptAll(buf[:24], buf[:24]) },
		"DecryptAll, short dst":  func() { block.DecryptAll(buf[:16], buf[:32]) },
	} {
		wantPanic(t, what, f)
	}
}

// A keyring holds up to 256 subkeys and about 70 block ciphers.
func TestTheSmallKeyRegionHoldsAFullKeyring(t *testing.T) {
	m, key := keysOnly(keyBytesSmall), random(KeyBytes)
	for range 16 {
		must(m.NewSecret(1 << 10)) // pads and hash states
	}
	for range 70 {
		must(m.NewBlock(key))
	}
	n := 0
	for ; ; n++ {
		before := m.keys.inUse()
		if _, err := m.NewAEAD(key); err != nil {
			if m.keys.inUse() != before {
				t.Error("a refused cipher keeps key memory")
			}
			break
		}
	}
	if t.Logf("room for %d subkeys", n); n < 256+32 {
		t.Error("want 256, and 32 that were dropped but are still in use")
	}
}
