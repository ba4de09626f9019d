package securemem

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"os"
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

// cipherPair holds our ciphers and the standard library's, with the same key.
type cipherPair struct {
	aead      *AEAD
	block     *Block
	wantAEAD  cipher.AEAD
	wantBlock cipher.Block
}

func newCipherPair(key []byte) cipherPair {
	m, block := keysOnly(8<<10), must(aes.NewCipher(key))
	return cipherPair{must(m.NewAEAD(key)), must(m.NewBlock(key)), must(cipher.NewGCM(block)), block}
}

// placer copies b into the i-th of four buffers.
type placer func(i int, b []byte) []byte

func onHeap(_ int, b []byte) []byte { return bytes.Clone(b) }

// atGuardPages returns placers whose copies begin and end at a page that faults.
func atGuardPages(t *testing.T) []placer {
	var pages [4][]byte
	size := os.Getpagesize()
	for i := range pages {
		reg := must(mapRegion("test", size, size, plainPages))
		t.Cleanup(func() { _ = reg.close() })
		pages[i] = reg.mem.bytes()
	}
	return []placer{
		func(i int, b []byte) []byte { return append(pages[i][:0:len(b)], b...) },
		func(i int, b []byte) []byte { return append(pages[i][size-len(b):][:0], b...) },
	}
}

func (w cipherPair) compareGCM(t *testing.T, place placer, nonce, text, ad []byte) {
	want := w.wantAEAD.Seal(nil, nonce, text, ad)
	nonce, ad = place(0, nonce), place(1, ad)
	check := func(what string, got, want []byte) {
		if !bytes.Equal(got, want) {
			t.Fatalf("%s differs for %d bytes of text and %d of additional data", what, len(text), len(ad))
		}
	}
	room := func(n int) []byte { return place(2, make([]byte, n))[:0] }
	check("Seal", w.aead.Seal(room(len(want)), nonce, place(3, text), ad), want)
	check("Open", must(w.aead.Open(room(len(text)), nonce, place(3, want), ad)), text)
	check("Seal with too little room", w.aead.Seal(room(len(want)-1), nonce, text, ad), want)
	check("Open with too little room", must(w.aead.Open(room(max(len(text)-1, 0)), nonce, want, ad)), text)
	buf := append(append(room(1+len(want)), 'x'), text...)
	buf = w.aead.Seal(buf[:1], nonce, buf[1:], ad)
	check("Seal in place", buf, append([]byte("x"), want...))
	check("Open in place", must(w.aead.Open(buf[:1], nonce, buf[1:], ad)), append([]byte("x"), text...))
}

func (w cipherPair) compareBlocks(t *testing.T, place placer, text []byte) {
	want := make([]byte, len(text))
	got := place(0, want)
	for i := 0; i < len(text); i += 16 {
		w.wantBlock.Encrypt(want[i:], text[i:])
	}
	if w.block.EncryptAll(got, place(1, text)); !bytes.Equal(got, want) {
		t.Fatalf("EncryptAll differs for %d bytes", len(text))
	}
	if w.block.DecryptAll(got, got); !bytes.Equal(got, text) {
		t.Fatalf("DecryptAll differs for %d bytes", len(text))
	}
}

func TestEveryLengthAtGuardPages(t *testing.T) {
	for _, place := range atGuardPages(t) {
		for adLen := range maxShort + 18 {
			w := newCipherPair(random(KeyBytes))
			w.compareBlocks(t, place, random(16*adLen))
			for n := range maxShort + 18 {
				w.compareGCM(t, place, random(NonceBytes), random(n), random(adLen))
			}
		}
	}
}

func FuzzCiphersMatchTheLibrary(f *testing.F) {
	f.Fuzz(func(t *testing.T, keyAndNonce, text, ad []byte) {
		var both [KeyBytes + NonceBytes]byte
		copy(both[:], keyAndNonce)
		w, nonce, whole := newCipherPair(both[:KeyBytes]), both[KeyBytes:], text[:len(text)&^15]
		w.compareGCM(t, onHeap, nonce, text, ad)
		w.compareGCM(t, onHeap, nonce, whole, ad)
		w.compareBlocks(t, onHeap, whole)
		_, got := w.aead.Open(make([]byte, 0, len(whole)), nonce, whole, ad)
		if _, want := w.wantAEAD.Open(nil, nonce, whole, ad); (got == nil) != (want == nil) {
			t.Fatalf("Open of arbitrary bytes: got %v, want %v", got, want)
		}
	})
}

func TestPublishedVectors(t *testing.T) {
	// From NIST's gcmEncryptExtIV256.rsp.
	for i, v := range []struct{ key, nonce, text, ad, sealed string }{
		{"92e11dcdaa866f5ce790fd24501f92509aacf4cb8b1339d50c9c1240935dd08b", "ac93a1a6145299bde902f21a",
			"2d71bcfa914e4ac045b2aa60955fad24", "1e0889016f67601c8ebea4943bc23ad6",
			"8995ae2e6df3dbf96fac7b7137bae67feca5aa77d51d4a0a14d9c51e1da474ab"},
		{"83688deb4af8007f9b713b47cfa6c73e35ea7a3aa4ecdb414dded03bf7a0fd3a", "0b459724904e010a46901cf3",
			"33d893a2114ce06fc15d55e454cf90c3", "794a14ccd178c8ebfd1379dc704c5e208f9d8424",
			"cc66bee423e3fcd4c0865715e95866960fb291bd3dba94a1dfd8b286cfb97ac5"},
		{"5853c020946b35f2c58ec427152b840420c40029636adcbb027471378cfdde0f", "eec313dd07cc1b3e6b068a47",
			"ce7458e56aef9061cb0c42ec2315565e6168f5a6249ffd31610b6d17ab64935e", "1389b522c24a774181700553f0246bbabdd38d6f",
			"eadc3b8766a77ded1a58cb727eca2a9790496c298654cda78febf0da16b6903b3d49a5b32fde7eafcce90079217ffb57"},
		{nistKey, nistNonce, nistText, nistAdditional, nistSealed},
	} {
		if !newCipherPair(fromHex(v.key)).aead.matchesVector(fromHex(v.sealed), fromHex(v.nonce), fromHex(v.text), fromHex(v.ad)) {
			t.Errorf("GCM vector %d fails", i)
		}
	}
	// FIPS 197, appendix C.3.
	got := bytes.Repeat(fromHex("00112233445566778899aabbccddeeff"), 9)
	newCipherPair(fromHex("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f")).block.EncryptAll(got, got)
	if !bytes.Equal(got, bytes.Repeat(fromHex("8ea2b7ca516745bfeafc49904b496089"), 9)) {
		t.Error("the AES vector fails")
	}
}

func TestEveryBitOfAShortMessageCounts(t *testing.T) {
	a := newCipherPair(random(KeyBytes)).aead
	for n := 16; n <= maxShort; n += 16 {
		for _, adLen := range []int{16, 17, 43, 48, 55, maxShort} {
			nonce, ad := random(NonceBytes), random(adLen)
			sealed := a.Seal(nil, nonce, random(n), ad)
			for p, part := range [][]byte{nonce, ad, sealed} {
				for bit := range 8 * len(part) {
					dst := bytes.Repeat([]byte{1}, n)
					part[bit/8] ^= 1 << (bit % 8)
					if got, err := a.Open(dst[:0], nonce, sealed, ad); err == nil || got != nil || !bytes.Equal(dst, make([]byte, n)) {
						t.Fatalf("%d and %d bytes, bit %d of part %d changed: opens, or leaves bytes", n, adLen, bit, p)
					}
					part[bit/8] ^= 1 << (bit % 8)
				}
			}
		}
	}
}

func TestMisuseOfACipherPanics(t *testing.T) {
	w, nonce, ad, buf := newCipherPair(random(KeyBytes)), random(NonceBytes), random(43), make([]byte, 256)
	for what, f := range map[string]func(){
		"Seal, short nonce":      func() { w.aead.Seal(buf[:0], nonce[:11], buf[:32], ad) },
		"Open, long nonce":       func() { _, _ = w.aead.Open(buf[:0], ad[:13], buf[:48], ad) },
		"Seal, shifted":          func() { w.aead.Seal(buf[:1], nonce, buf[:32], ad) },
		"Open, shifted":          func() { _, _ = w.aead.Open(buf[:0], nonce, buf[31:79], ad) },
		"Seal over its data":     func() { w.aead.Seal(buf[:0], nonce, buf[:32], buf[47:90]) },
		"Open over its data":     func() { _, _ = w.aead.Open(buf[:0], nonce, buf[:48], buf[:43]) },
		"Encrypt, short block":   func() { w.block.Encrypt(buf[:15], ad) },
		"EncryptAll, shifted":    func() { w.block.EncryptAll(buf[16:48], buf[:32]) },
		"EncryptAll, half block": func() { w.block.EncryptAll(buf[:24], buf[:24]) },
		"DecryptAll, short dst":  func() { w.block.DecryptAll(buf[:16], buf[:32]) },
	} {
		wantPanic(t, what, f)
	}
}

// A keyring holds up to 256 sealing keys and about 70 block ciphers.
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
	if t.Logf("room for %d sealing keys", n); n < 256+32 {
		t.Error("want 256, and 32 that were dropped but are still in use")
	}
}
