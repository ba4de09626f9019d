package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

const (
	firstID  = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b"
	secondID = "00000000-0000-4000-8000-000000000002"
)

func TestListsOfIDs(t *testing.T) {
	fill := strings.NewReplacer("<1>", firstID, "<1 upper>", strings.ToUpper(firstID), "<2>", secondID).Replace
	for list, want := range map[string]string{
		"<1 upper> <2>": "", "<1>, <2>,\n": "", "[\n \"<1>\",\n \"<2>\"\n]": "", "'<1>';{<2>}": "",
		" user_id \n-----\n <1>\n\n urn:uuid:<2>": "", "\"Pseudonym\"\n\"<1>\"\n\"<2>\"": "",

		"<1>,<2>\n<2>,<1>": "several columns", "<1>\nid\n<2>": "id number 2", "0b5c1f3e\n<2>": "id number 1", "id\n": "no id",
	} {
		ids, err := parseIDs(fill(list))
		if want == "" && fmt.Sprint(texts(ids)) != fill("[<1> <2>]") || want != "" && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, %v", list, texts(ids), err)
		}
	}
}

func TestTimesAsPeopleTypeThem(t *testing.T) {
	now := time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"2026-3-1": "03-01 00:00 day", "1.3.2026": "03-01 00:00 day", "3/13/2026": "03-13 00:00 day",
		"2026-03-01T09:30:00.5+01:00": "03-01 08:30", "2026-03-01 9:30 -0130": "03-01 11:00", "2026-03-01t09:30z": "03-01 09:30",
		"2026-03-01 09:30": "03-01 09:30 assumed", "1w": "03-03 12:00", "2 days ago": "03-08 12:00", "1d12h": "03-09 00:00", "now": "03-10 12:00",
		"3/1/2026": errDayOrder.Error(), "2026-02-30": errTime.Error(), "2026-03-01 25:00": errTime.Error(), "2026-03-01 09:30 CET": errTime.Error(), "6M": errTime.Error(),
	} {
		typed, err := parseTime(text, now, -1)
		got := typed.UTC().Format("01-02 15:04") + map[bool]string{true: " day"}[typed.day] + map[bool]string{true: " assumed"}[typed.assumed]
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestSavedDocuments(t *testing.T) {
	for file, want := range map[string]string{
		"{}{\r\n}\r\n\ufeff[{}, {}]": "4 <nil>",
		"HTTP/1.1 100 Continue\r\n\r\nHTTP/2 200 \r\nA: {\r\n\r\n{}HTTP/1.1 200 OK\r\n\r\n{}": "2 <nil>",
		"\xff\xfe{\x00}\x00": "1 <nil>", "{}\n{\x00}\x00": "1 line 2 is in another encoding",
		"{}\n2 erased": "1 line 2 is not JSON", "{}\n{\"a\":\"b\nc\"}": "1 receipt 2 is not JSON",
	} {
		if documents, err := savedDocuments([]byte(file)); !strings.HasPrefix(fmt.Sprint(len(documents), " ", err), want) {
			t.Errorf("%q: got %d, %v", file, len(documents), err)
		}
	}
}

// FuzzTypedInput checks that no text makes a parser panic, or reaches a terminal with a control character.
func FuzzTypedInput(f *testing.F) {
	f.Add("id\n" + firstID)
	f.Fuzz(func(t *testing.T, text string) {
		parseIDs(text)
		parseTime(text, time.Time{}, 1)
		savedDocuments([]byte(text))
		var shown strings.Builder
		io.WriteString(&terminalWriter{terminal: &shown}, text)
		if !utf8.ValidString(shown.String()) || strings.ContainsFunc(shown.String(), func(r rune) bool { return isControl(r) && r != '\n' && r != '\t' }) {
			t.Errorf("got %q", shown.String())
		}
	})
}

func TestJSONAtATerminalKeepsItsValue(t *testing.T) {
	const value = "Zo\u00eb\x1b[2J\x7f\u009b\u202e\u2066\u200c"
	var exact, shown strings.Builder
	must(t, printJSON(escapeIfTerminal(&exact), value))
	terminal := &terminalWriter{terminal: &shown}
	for _, b := range []byte(exact.String()) { // a buffer may end inside a character
		terminal.Write([]byte{b})
	}
	var back string
	must(t, json.Unmarshal([]byte(shown.String()), &back))
	if back != value || strings.ContainsAny(shown.String(), "\x1b\x7f\u009b\u202e\u2066") || !strings.Contains(exact.String(), "\u009b\u202e") {
		t.Errorf("got %q at a terminal and %q in a pipe", shown.String(), exact.String())
	}
}

func TestNullDeviceIsNoTerminal(t *testing.T) {
	null, err := os.Open(os.DevNull)
	must(t, err)
	defer null.Close()
	if isTerminal(null) {
		t.Error("erase would ask /dev/null for a yes")
	}
}
