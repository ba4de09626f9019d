package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"cloakroom"
)

// Value is the value of one field: text, a JSON value of a json field, or null. It prints as
// [value] with every verb and in logs, so that no format string leaks it by accident. Create one
// with [Text], [Date], [JSON] or [Null], and read it with [Value.Text]. encoding/json sees the value itself.
type Value struct {
	_     [0]func() // == would compare the pointer, so it must not compile
	text  string
	other *otherValue // nil for text; as a pointer, it makes a Fields map a third smaller
}

// otherValue is a value that is not text.
type otherValue struct {
	raw json.RawMessage
	err error // why a sealed value could not be opened
}

// Fields are the values of a subject by field name.
type Fields map[string]Value

// Text makes a value of text.
func Text(text string) Value { return Value{text: text} }

// Date makes a value for a field of type date. It takes the day that t has in its own location.
func Date(t time.Time) Value { return Text(t.Format(time.DateOnly)) }

// JSON makes a value of one JSON value, for fields of type json. raw is not
// copied.
func JSON(raw json.RawMessage) Value {
	if raw == nil {
		raw = json.RawMessage{} // a write refuses this, whereas nil would mean null
	}
	return Value{other: &otherValue{raw: raw}}
}

// Null is the value that makes [Client.Patch] remove a field.
func Null() Value { return JSON(json.RawMessage("null")) }

// failedValue stands for a sealed value that could not be opened.
func failedValue(err error) Value {
	raw, _ := json.Marshal(map[string]string{"error": err.Error()}) // cannot fail
	return Value{other: &otherValue{raw, err}}
}

// Err returns why a sealed value could not be opened, or nil. The error names the field, and
// matches a reason of package sealed. Such a value is the JSON object {"error":"…"}, so that a
// program that does not check shows neither ciphertext nor an empty field.
func (v Value) Err() error {
	if v.IsText() {
		return nil
	}
	return v.other.err
}

// Text returns the text, or the JSON text of a value that is not text.
func (v Value) Text() string {
	if !v.IsText() {
		return string(v.other.raw)
	}
	return v.text
}

// Date returns midnight in UTC of a date. It returns false for any other value, such as a masked or a missing one.
func (v Value) Date() (time.Time, bool) {
	t, err := time.Parse(time.DateOnly, v.text) // the error would quote the value
	return t, err == nil && v.IsText()
}

// IsText reports whether the value is text and no other JSON value.
func (v Value) IsText() bool { return v.other == nil }

// MarshalJSON returns the value itself.
func (v Value) MarshalJSON() ([]byte, error) {
	if !v.IsText() {
		return bytes.Clone(v.other.raw), nil // the cache may share it
	}
	if !utf8.ValidString(v.text) {
		return nil, errNotUTF8 // json.Marshal would store another value
	}
	return json.Marshal(v.text)
}

// explain returns an error that names a field whose value cannot be sent, or nil.
func (f Fields) explain() error {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		switch v := f[name]; {
		case v.IsText() && !utf8.ValidString(v.text):
			return fmt.Errorf("field %q is not valid UTF-8: %w", name, cloakroom.ErrMalformed)
		case !v.IsText() && !json.Valid(v.other.raw):
			return fmt.Errorf("field %q is not valid JSON: %w", name, cloakroom.ErrMalformed)
		}
	}
	return nil
}

var errNotUTF8 = errors.New("a value is not valid UTF-8")

// UnmarshalJSON reads any JSON value.
func (v *Value) UnmarshalJSON(raw []byte) error {
	if len(raw) > 0 && raw[0] == '"' {
		v.other = nil
		return json.Unmarshal(raw, &v.text)
	}
	*v = JSON(bytes.Clone(raw))
	return nil
}

// Format prints a placeholder, whatever the verb.
func (v Value) Format(s fmt.State, _ rune) { io.WriteString(s, "[value]") }

// String returns a placeholder.
func (v Value) String() string { return "[value]" }

// LogValue returns a placeholder.
func (v Value) LogValue() slog.Value { return slog.StringValue("[value]") }

// LogValue returns the number of fields and none of their values: a JSON log
// handler would otherwise marshal them.
func (f Fields) LogValue() slog.Value { return slog.IntValue(len(f)) }
