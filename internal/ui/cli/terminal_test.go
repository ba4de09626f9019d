package cli

import (
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"
	"unicode/utf8"
)

// FuzzTerminalWriter checks that no text reaches a terminal with a control character.
func FuzzTerminalWriter(f *testing.F) {
	f.Fuzz(func(t *testing.T, text string) {
		var shown strings.Builder
		io.WriteString(&terminalWriter{terminal: &shown}, text)
		if !utf8.ValidString(shown.String()) || strings.ContainsFunc(shown.String(), func(r rune) bool { return isControl(r) && r != '\n' && r != '\t' }) {
			t.Errorf("got %q", shown.String())
		}
	})
}

func TestJSONHasNoControlCharactersAndKeepsItsValue(t *testing.T) {
	const value = "Zo\u00eb\x1b[2J\x7f\u009b\u202e\u2066\u200c"
	var piped, shown strings.Builder
	must(t, PrintJSON(&piped, value))
	terminal := &terminalWriter{terminal: &shown}
	for _, b := range []byte(`"` + strings.ReplaceAll(value, "\x1b", `\u001b`) + "\"\n") { // a buffer may end inside a character
		terminal.Write([]byte{b})
	}
	var back string
	must(t, json.Unmarshal([]byte(shown.String()), &back))
	if back != value || strings.ContainsAny(shown.String(), "\x1b\x7f\u009b\u202e\u2066") || piped.String() != shown.String() {
		t.Errorf("got %q at a terminal and %q in a pipe", shown.String(), piped.String())
	}
}

func TestNullDeviceIsNoTerminal(t *testing.T) {
	null, err := os.Open(os.DevNull)
	must(t, err)
	defer null.Close()
	if IsTerminal(null) {
		t.Error("erase would ask /dev/null for a yes")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
