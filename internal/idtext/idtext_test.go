package idtext

import (
	"testing"

	"cloakroom"
)

const sample = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b"

func compare(t *testing.T, text Text) {
	t.Helper()
	want, err := cloakroom.ParsePseudonym(text[:])
	var got cloakroom.Pseudonym
	if ok := Parse(&got, &text); ok != (err == nil) || got != want {
		t.Fatalf("%q is read as %v, %v; want %v, %v", text, got, ok, want, err)
	}
	id := cloakroom.Pseudonym(text[:])
	out := []byte("<" + sample + ">")
	if Format((*Text)(out[1:]), &id); string(out) != "<"+id.String()+">" {
		t.Fatalf("%v is written as %s", id, out)
	}
}

func TestParseAndFormatMatchThePseudonymTypeForEveryByteAtEveryPosition(t *testing.T) {
	for at := range len(sample) {
		for c := range 256 {
			text := Text([]byte(sample))
			text[at] = byte(c)
			compare(t, text)
		}
	}
	compare(t, Text([]byte("00000000-0000-0000-0000-000000000000")))
}

func BenchmarkParseAndFormat(b *testing.B) {
	in, out := Text([]byte(sample)), Text{}
	var id cloakroom.Pseudonym
	b.Run("fast", func(b *testing.B) {
		for b.Loop() {
			Parse(&id, &in)
			Format(&out, &id)
		}
	})
	b.Run("plain", func(b *testing.B) {
		for b.Loop() {
			parsePlain(&id, &in)
			formatPlain(&out, &id)
		}
	})
}
