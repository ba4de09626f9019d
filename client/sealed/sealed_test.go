package sealed

import (
	"bytes"
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/hpke"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"cloakroom"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// file returns a file of testdata. OpenSSL has made the key pair there.
func file(name string) string { return string(must(os.ReadFile("testdata/" + name))) }

func reader() *PrivateKey { return must(ParsePrivateKey([]byte(file("reader.key")))) }

type hexBytes []byte

func (b *hexBytes) UnmarshalText(text []byte) (err error) {
	*b, err = hex.DecodeString(string(text))
	return err
}

// crypto/hpke takes no ephemeral key, so only the recipient's side of the vectors can be checked.
func TestVectorsOfRFC9180(t *testing.T) {
	var v struct {
		Info, IkmR, SkRm, PkRm, Enc hexBytes
		Encryptions                 []struct{ Aad, Pt, Ct hexBytes }
		Exports                     []struct {
			Context hexBytes `json:"exporter_context"`
			Value   hexBytes `json:"exported_value"`
		}
	}
	if err := json.Unmarshal([]byte(file("rfc9180.json")), &v); err != nil || len(v.Encryptions) == 0 || len(v.Exports) == 0 {
		t.Fatal("no vectors", err)
	}
	key := must(newPrivateKey(must(ecdh.X25519().NewPrivateKey(v.SkRm))))
	derived := must(hpke.DHKEM(ecdh.X25519()).DeriveKeyPair(v.IkmR))
	if !bytes.Equal(key.public.key.Bytes(), v.PkRm) || !bytes.Equal(derived.PublicKey().Bytes(), v.PkRm) {
		t.Error("wrong public key")
	}
	recipient := must(hpke.NewRecipient(v.Enc, key.key(), hpke.HKDFSHA256(), hpke.AES256GCM(), v.Info))
	for i, e := range v.Encryptions {
		if got, err := recipient.Open(e.Aad, e.Ct); err != nil || !bytes.Equal(got, e.Pt) {
			t.Errorf("encryption %d: %x, %v", i, got, err)
		}
	}
	for i, e := range v.Exports {
		if got := must(recipient.Export(string(e.Context), len(e.Value))); !bytes.Equal(got, e.Value) {
			t.Errorf("export %d: %x", i, got)
		}
	}
}

func TestFormat1StaysReadable(t *testing.T) {
	got, err := Open([]*PrivateKey{reader()}, "diagnosis", "patient-17", strings.TrimSpace(file("format1.golden")))
	if got != "Ménière's disease" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestEachReaderOpensAPaddedValue(t *testing.T) {
	a, b := reader(), must(GenerateKey())
	readers := []*PublicKey{a.Public(), b.Public()}
	for value, blocks := range map[string]int{"": 1, "\x00": 1, "À\x00": 1, strings.Repeat("x", 63): 1, strings.Repeat("x", 64): 2} {
		text := must(Seal(readers, "f", "c", value))
		if size := len(must(base64.StdEncoding.DecodeString(text))); size != 2+2*(10+48+64*blocks) {
			t.Errorf("%q has %d bytes", value, size)
		}
		for _, key := range []*PrivateKey{a, b} {
			if got, err := Open([]*PrivateKey{must(GenerateKey()), key}, "f", "c", text); got != value || err != nil {
				t.Errorf("%q: got %q, %v", value, got, err)
			}
		}
		if !HasReaders(text, []*PublicKey{b.Public(), a.Public()}) || HasReaders(text, readers[:1]) {
			t.Error("HasReaders is wrong")
		}
	}
}

func TestSealRejectsInvalidArgumentsAndOversizedValues(t *testing.T) {
	one := []*PublicKey{reader().Public()}
	for name, c := range map[string]struct {
		readers               []*PublicKey
		label, context, value string
	}{
		"no reader":    {nil, "f", "c", "v"},
		"nine readers": {slices.Repeat(one, 9), "f", "c", "v"},
		"long label":   {one, strings.Repeat("f", 65), "c", "v"},
		"zero byte":    {one, "f\x00", "c", "v"},
		"no context":   {one, "f", "", "v"},
		"long context": {one, "f", strings.Repeat("c", 256), "v"},
		"not UTF-8":    {one, "f", "c", "\xff"},
	} {
		if _, err := Seal(c.readers, c.label, c.context, c.value); !errors.Is(err, cloakroom.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := Seal(one, "f", "c", strings.Repeat("v", 1<<16)); !errors.Is(err, cloakroom.ErrTooLarge) {
		t.Error(err)
	}
}

func TestOpenNoticesEveryChange(t *testing.T) {
	keys := []*PrivateKey{reader()}
	raw := must(base64.StdEncoding.DecodeString(file("format1.golden")))
	open := func(raw []byte) error {
		_, err := Open(keys, "diagnosis", "patient-17", base64.StdEncoding.EncodeToString(raw))
		return err
	}
	for i := range raw {
		flipped := slices.Clone(raw)
		flipped[i] ^= 1
		want := ErrMismatch
		if i < 12 {
			want = slices.Concat([]error{ErrFormat, ErrDamaged}, slices.Repeat([]error{ErrOtherReader}, 8), []error{ErrDamaged, ErrDamaged})[i]
		}
		if err := open(flipped); !errors.Is(err, want) {
			t.Errorf("byte %d: %v", i, err)
		}
		if err := open(raw[:i]); !errors.Is(err, ErrDamaged) {
			t.Errorf("%d bytes: %v", i, err)
		}
	}
	if err := open(append(raw, 0)); !errors.Is(err, ErrDamaged) {
		t.Errorf("a byte more: %v", err)
	}
}

func TestPEMKeysParseDespiteCRLFBOMIndentationOrSurroundingText(t *testing.T) {
	private, public := file("reader.key"), file("reader.pub")
	if key := reader(); string(key.PEM()) != private || string(key.Public().PEM()) != public {
		t.Error("the PEM differs from that of OpenSSL")
	}
	for name, save := range map[string]func(string) string{
		"CRLF":       func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"BOM":        func(s string) string { return "\ufeff" + s },
		"text":       func(s string) string { return "Here is the key:\n\n" + s + "\nRegards" },
		"indented":   func(s string) string { return "  " + strings.ReplaceAll(s, "\n", " \n  ") },
		"no newline": strings.TrimSpace,
		"both":       func(string) string { return public + private },
	} {
		_, err1 := ParsePrivateKey([]byte(save(private)))
		_, err2 := ParsePublicKey([]byte(save(public)))
		if err := errors.Join(err1, err2); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestParsingAnUnusableKeySaysWhatIsWrongWithIt(t *testing.T) {
	block := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	rsaKey, edKey := must(rsa.GenerateKey(rand.Reader, 1024)), ed25519.NewKeyFromSeed(make([]byte, 32))
	private := file("reader.key")
	for _, c := range [][2]string{
		{file("reader.pub"), "is a public key"},
		{block(privateBlock, must(x509.MarshalPKCS8PrivateKey(rsaKey))), "an RSA key"},
		{block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(rsaKey)), "an RSA key"},
		{block(privateBlock, must(x509.MarshalPKCS8PrivateKey(edKey))), "an Ed25519 key"},
		{block("ENCRYPTED PRIVATE KEY", []byte("x")), "passphrase"},
		{block(privateBlock, []byte("x")), "damaged"},
		{private[:60], "truncated"},
		{private + private, "several"},
		{"", "no PEM block"},
	} {
		if _, err := ParsePrivateKey([]byte(c[0])); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("got %v, want %q", err, c[1])
		}
	}
	for text, want := range map[string]string{private: "is a private key", block(publicBlock, must(x509.MarshalPKIXPublicKey(rsaKey.Public()))): "an RSA key"} {
		if _, err := ParsePublicKey([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAPrivateKeyIsNeverPrinted(t *testing.T) {
	key := reader()
	//nolint:staticcheck // the test shows that JSON holds nothing of the key
	if got := fmt.Sprintf("%v %+v %#v %x %s", key, *key, key, key, must(json.Marshal(key))); got != "[secret] [secret] [secret] [secret] {}" {
		t.Error(got)
	}
}

func FuzzOpen(f *testing.F) {
	keys := []*PrivateKey{reader()}
	f.Fuzz(func(t *testing.T, raw []byte) {
		for _, text := range []string{string(raw), base64.StdEncoding.EncodeToString(raw)} {
			if got, err := Open(keys, "diagnosis", "patient-17", text); err == nil && (got != "Ménière's disease" || !Valid(text)) {
				t.Errorf("opened %q", got)
			}
		}
	})
}

func FuzzParseKey(f *testing.F) {
	f.Fuzz(func(t *testing.T, text []byte) {
		_, _ = ParsePrivateKey(text) // it must not panic
		if key, err := ParsePublicKey(text); err == nil && must(ParsePublicKey(key.PEM())).id != key.id {
			t.Error("the key has changed")
		}
	})
}
