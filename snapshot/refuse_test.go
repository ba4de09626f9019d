package snapshot

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"filippo.io/age"

	"cloakroom"
)

// wantRefused reads a whole file, and fails the test unless the read fails with one of the wanted errors.
func wantRefused(t *testing.T, what string, file []byte, cfg Open, want ...error) {
	t.Helper()
	_, err := readAll(file, cfg)
	for _, w := range want {
		if errors.Is(err, w) {
			return
		}
	}
	t.Errorf("%s: %v, want %v", what, err, want)
}

// A flipped bit in any byte of the file is detected.
func TestEveryFlippedByteIsRefused(t *testing.T) {
	state := noise(t, 50)
	file := written(t, headerFor(state), state)
	cfg := open(t)
	for at := range file {
		flipped := bytes.Clone(file)
		flipped[at] ^= 1 << (at % 8)
		switch {
		case at < 10:
			wantRefused(t, "magic or format", flipped, cfg, ErrFormat)
		case at < 50:
			wantRefused(t, "origin", flipped, cfg, ErrOther, ErrFormat)
		case at >= len(file)-trailerBytes:
			wantRefused(t, "trailer", flipped, cfg, ErrSignature)
		case at < headerBytes:
			wantRefused(t, "header", flipped, cfg, ErrSignature, ErrFormat, ErrDamaged, errNoSuchEpoch)
		default:
			if _, err := readAll(flipped, cfg); err == nil {
				t.Errorf("byte %d: read to the end", at)
			}
		}
	}
}

func TestEveryTruncationIsRefused(t *testing.T) {
	state := noise(t, 50)
	file := written(t, headerFor(state), state)
	for n := range file {
		wantRefused(t, "cut", file[:n], open(t), ErrDamaged, ErrFormat)
	}
	wantRefused(t, "a byte more", append(bytes.Clone(file), 0), open(t), ErrDamaged)
	wantRefused(t, "twice", append(bytes.Clone(file), file...), open(t), ErrDamaged)
}

// age authenticates each chunk separately. Missing or extra chunks must still be detected.
func TestMissingAndSwappedChunksAreRefused(t *testing.T) {
	state := noise(t, 4*chunkBytes)
	file := written(t, headerFor(state), state)
	const first, sealed = headerBytes + ageHeaderBytes + ageNonceBytes, chunkBytes + chunkTagBytes
	chunk := func(i int) []byte { return file[first+i*sealed : first+(i+1)*sealed] }
	for name, chunks := range map[string][]int{
		"the last missing":   {0, 1, 2},
		"one missing":        {0, 2, 3},
		"two swapped":        {1, 0, 2, 3},
		"one twice":          {0, 1, 1, 2, 3},
		"the last twice":     {0, 1, 2, 3, 3},
		"the last one early": {0, 1, 3, 2},
	} {
		cut := bytes.Clone(file[:first])
		for _, i := range chunks {
			cut = append(cut, chunk(i)...)
		}
		wantRefused(t, name, append(cut, file[len(file)-trailerBytes:]...), open(t), ErrDamaged)
	}
}

func TestASnapshotOfAnotherClusterGroupOrLogPositionIsRefused(t *testing.T) {
	state := noise(t, 50)
	file := written(t, headerFor(state), state)
	for name, change := range map[string]func(*Origin){
		"cluster":    func(o *Origin) { o.Cluster[15]++ },
		"group":      func(o *Origin) { o.Group++ },
		"generation": func(o *Origin) { o.Generation-- },
		"index":      func(o *Origin) { o.Index-- },
		"term":       func(o *Origin) { o.Term++ },
	} {
		cfg := open(t)
		change(&cfg.Want)
		cfg.Identity = func(cloakroom.Epoch) (age.Identity, error) {
			t.Errorf("%s: asked for an identity", name)
			return nil, errNoSuchEpoch
		}
		wantRefused(t, name, file, cfg, ErrOther)
	}
}

// The cases are one snapshot's header on another's state, and a state that an attacker encrypted to the public recipient.
func TestASnapshotWithAForgedOrMismatchedSignatureIsRefused(t *testing.T) {
	state := noise(t, 50)
	file := written(t, headerFor(state), state)
	later := headerFor(state)
	later.Created++
	other := written(t, later, state)
	wantRefused(t, "another's header", append(bytes.Clone(other[:headerBytes]), file[headerBytes:]...), open(t), ErrSignature)
	wantRefused(t, "another's trailer", append(bytes.Clone(file[:len(file)-trailerBytes]), other[len(other)-trailerBytes:]...), open(t), ErrSignature)

	_, forger, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	cfg := seal(t)
	cfg.Sign = func(context string, message []byte) ([8]byte, []byte) {
		return [8]byte{0xaa, 1}, ed25519.Sign(forger, append([]byte(context+"\x00"), message...))
	}
	var forged bytes.Buffer
	w, err := NewWriter(&forged, headerFor(state), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(state); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	wantRefused(t, "a forger's", forged.Bytes(), open(t), ErrSignature)
}

func TestASnapshotEncryptedForAnotherKeyIsRefused(t *testing.T) {
	state := noise(t, 50)
	h := headerFor(state)
	h.Epoch++
	wantRefused(t, "an unknown epoch", written(t, h, state), open(t), errNoSuchEpoch)

	stranger, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	cfg := open(t)
	cfg.Identity = func(cloakroom.Epoch) (age.Identity, error) { return stranger, nil }
	wantRefused(t, "another identity", written(t, headerFor(state), state), cfg, ErrDamaged)
}

// Only the length in the header is wrong. Such a file needs the signing key.
func TestASnapshotWhoseHeaderStatesAWrongLengthIsRefused(t *testing.T) {
	state := noise(t, 50)
	for name, payload := range map[string]int64{"shorter": 49, "longer": 51, "much longer": maxPayload} {
		file := written(t, headerFor(state), state)
		h := headerFor(state)
		h.Payload = payload
		copy(file, h.append(nil))
		wantRefused(t, name, file, open(t), ErrDamaged)
	}
}

// age accepts headers with many stanzas and of up to 2 MiB. Format 1 allows only one form, and the
// reader refuses all others.
func TestASnapshotEncryptedForSeveralRecipientsIsRefused(t *testing.T) {
	state := noise(t, 50)
	h := headerFor(state)
	resealed := func(recipients ...age.Recipient) []byte {
		var stream bytes.Buffer
		w, err := age.Encrypt(&stream, recipients...)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(state); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		return resigned(t, h.append(nil), stream.Bytes())
	}
	own := hybrid(t).Recipient()
	if _, err := readAll(resealed(own), open(t)); err != nil {
		t.Fatalf("sealed and signed anew: %v: the test shows nothing", err)
	}
	two, many := []age.Recipient{own, own}, make([]age.Recipient, 50)
	for i := range many {
		many[i] = own
	}
	wantRefused(t, "two recipients", resealed(two...), open(t), ErrDamaged)
	stream, one := int64(len(resealed(two...))), int64(len(resealed(own)))
	h.Payload += stream - one // so that the whole has the length it should
	wantRefused(t, "two recipients and a state as much shorter", resealed(two...), open(t), ErrDamaged)
	h.Payload = int64(len(state))
	wantRefused(t, "a header of 80 kB", resealed(many...), open(t), ErrDamaged)
}

// resigned returns a file with a valid signature over any content.
func resigned(t testing.TB, header, stream []byte) []byte {
	t.Helper()
	sha := newReadAhead(bytes.NewReader(nil)).sha
	sha.Write(stream)
	key, sig := seal(t).Sign(Context, sha.Sum(bytes.Clone(header)))
	file := append(bytes.Clone(header), stream...)
	return append(append(file, key[:]...), sig...)
}

func TestInvalidHeadersAreRefused(t *testing.T) {
	for name, change := range map[string]func(*Header){
		"no cluster":           func(h *Header) { h.Cluster = [16]byte{} },
		"generation 0":         func(h *Header) { h.Generation = 0 },
		"created before 1970":  func(h *Header) { h.Created = -1 },
		"epoch 0":              func(h *Header) { h.Epoch = 0 },
		"no range of epochs":   func(h *Header) { h.Lowest = h.Highest + 1 },
		"half a range":         func(h *Header) { h.Lowest = 0 },
		"more living than all": func(h *Header) { h.Living, h.Erased = h.Records+1, 0 },
		"more erased than all": func(h *Header) { h.Living, h.Erased = 1, h.Records },
		"counts that overflow": func(h *Header) { h.Living, h.Erased = 2, 1<<64-2 },
		"a negative length":    func(h *Header) { h.Payload = -1 },
		"a length too great":   func(h *Header) { h.Payload = maxPayload + 1 },
	} {
		h := headerFor(make([]byte, 50))
		change(&h)
		if _, err := NewWriter(io.Discard, h, seal(t)); err == nil {
			t.Errorf("%s: written", name)
		}
		if _, err := ReadHeader(bytes.NewReader(h.append(nil))); !errors.Is(err, ErrFormat) {
			t.Errorf("%s: read: %v, want ErrFormat", name, err)
		}
	}
	h := headerFor(nil)
	h.Lowest, h.Highest = 0, 0
	if _, err := ReadHeader(bytes.NewReader(h.append(nil))); err != nil {
		t.Errorf("a header without records: %v", err)
	}
}

// A connection that breaks is not a damaged snapshot.
func TestErrorsOfTheSourceArePassedOn(t *testing.T) {
	state := noise(t, 2*chunkBytes)
	file := written(t, headerFor(state), state)
	broken := errors.New("connection reset")
	for _, n := range []int{0, 50, headerBytes, headerBytes + 700, 70_000, len(file) - trailerBytes, len(file) - 1, len(file)} {
		from := io.MultiReader(bytes.NewReader(file[:n]), iotest.ErrReader(broken))
		r, err := NewReader(from, open(t))
		if err == nil {
			_, err = io.ReadAll(r)
		}
		if !errors.Is(err, broken) {
			t.Errorf("broken after %d bytes: %v", n, err)
		}
	}
}

// The reader keeps returning its first error, or EOF.
func TestReaderErrorIsSticky(t *testing.T) {
	state := noise(t, 50)
	file := written(t, headerFor(state), state)
	good, err := NewReader(bytes.NewReader(file), open(t))
	if err != nil {
		t.Fatal(err)
	}
	file = bytes.Clone(file)
	file[len(file)-1] ^= 1
	bad, err := NewReader(bytes.NewReader(file), open(t))
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if _, err := io.ReadAll(good); err != nil {
			t.Errorf("good: %v", err)
		}
		if _, err := io.ReadAll(bad); !errors.Is(err, ErrSignature) {
			t.Errorf("bad: %v, want ErrSignature", err)
		}
	}
}
