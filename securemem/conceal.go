package securemem

import (
	"fmt"
	"io"
	"log/slog"
)

// concealedText is printed in place of every secret.
const concealedText = "[secret]"

// concealed is embedded by every type that holds plaintext or keys. Its methods have value receivers,
// so that both a secret and a pointer to one are concealed.
//
// fmt does not call these methods if the secret is an unexported field of another struct. So the
// embedding types must also hold their memory behind an unsafe.Pointer, which fmt prints as an address.
type concealed struct{}

// Format writes "[secret]" for every verb and flag.
func (concealed) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, concealedText) }

// String returns "[secret]".
func (concealed) String() string { return concealedText }

// GoString returns "[secret]".
func (concealed) GoString() string { return concealedText }

// MarshalText returns "[secret]".
func (concealed) MarshalText() ([]byte, error) { return []byte(concealedText), nil }

// MarshalJSON returns "[secret]" as a JSON string.
func (concealed) MarshalJSON() ([]byte, error) { return []byte(`"` + concealedText + `"`), nil }

// LogValue returns "[secret]".
func (concealed) LogValue() slog.Value { return slog.StringValue(concealedText) }
