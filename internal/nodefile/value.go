package nodefile

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/dates"
)

// value parses the text of one key into a field of File.
type value struct {
	want string // describes the valid texts, for the reference and for faults
	set  func(text string) error
	text func() string // the field's current value, in a form that can be compared
}

// errWant is the error of value.set when value.want explains the fault well enough.
var errWant = errors.New("not what is expected")

// bind returns a value that parses a text with parse, and stores the result in *into.
func bind[T any](into *T, want string, parse func(text string) (T, error)) value {
	return value{want, func(text string) error {
		v, err := parse(text)
		if err == nil {
			*into = v
		}
		return err
	}, func() string { return fmt.Sprint(*into) }}
}

// matching returns a value that stores a valid text unchanged.
func matching(into *string, want string, valid func(text string) bool) value {
	return bind(into, want, func(text string) (string, error) {
		if !valid(text) {
			return "", errWant
		}
		return text, nil
	})
}

func name(into *string) value {
	return matching(into, "1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first", cloakroom.ValidName)
}

// optional makes v ignore an empty text.
func optional(v value) value {
	set := v.set
	v.set = func(text string) error {
		if text == "" {
			return nil
		}
		return set(text)
	}
	return v
}

func path(into *string) value {
	return matching(into, "a path; a relative one is taken from the folder of this file", func(text string) bool {
		return text != "" && !strings.ContainsRune(text, 0)
	})
}

func choice(into *string, of ...string) value {
	return matching(into, wantOne(of), func(text string) bool { return slices.Contains(of, text) })
}

func boolean(into *bool) value {
	return bind(into, "true or false", func(text string) (bool, error) {
		text = strings.ToLower(text)
		if text != "true" && text != "false" {
			return false, errWant
		}
		return text == "true", nil
	})
}

func wantOne(of []string) string {
	if len(of) == 1 {
		return of[0]
	}
	return strings.Join(of[:len(of)-1], ", ") + " or " + of[len(of)-1]
}

// mode parses recovery.mode. It refuses "periodic", which this version does not offer. Treating it
// as "none" would lose data that the user expects on disk, and as "continuous" would write too much.
func mode(into *string) value {
	return bind(into, "continuous or none", func(text string) (string, error) {
		switch text {
		case "continuous", "none":
			return text, nil
		case "periodic":
			return "", errors.New("periodic is not in this version: want continuous or none")
		}
		return "", errWant
	})
}

func number(into *int, from, to int) value {
	return bind(into, fmt.Sprintf("a number from %d to %d", from, to), func(text string) (int, error) {
		n, err := strconv.Atoi(text)
		if err != nil || n < from || n > to {
			return 0, errWant
		}
		return n, nil
	})
}

func oneOf(into *int, of ...int) value {
	texts := make([]string, len(of))
	for i, n := range of {
		texts[i] = strconv.Itoa(n)
	}
	return bind(into, wantOne(texts), func(text string) (int, error) {
		n, err := strconv.Atoi(text)
		if err != nil || !slices.Contains(of, n) {
			return 0, errWant
		}
		return n, nil
	})
}

func timeSpan(into *time.Duration, from, to time.Duration) value {
	want := fmt.Sprintf("a time such as 90s or 10m, from %s to %s", formatDuration(from), formatDuration(to))
	return bind(into, want, func(text string) (time.Duration, error) {
		d, err := dates.ParseDuration(text)
		if err != nil || d < from || d > to {
			return 0, errWant
		}
		return d, nil
	})
}

// formatDuration formats d without trailing zero units, as in "10m".
func formatDuration(d time.Duration) string {
	text := d.String()
	if rest, whole := strings.CutSuffix(text, "m0s"); whole {
		text = rest + "m"
	}
	if rest, whole := strings.CutSuffix(text, "h0m"); whole {
		text = rest + "h"
	}
	return text
}

func size(into *int64, from, to int64) value {
	want := "a size such as 512MiB or 4GiB, from " + sizeText(from) + " to " + sizeText(to)
	return bind(into, want, func(text string) (int64, error) {
		n, ok := ParseSize(text)
		if !ok || n < from || n > to {
			return 0, errWant
		}
		return n, nil
	})
}

var sizeUnits = [...]string{"KiB", "MiB", "GiB", "TiB"}

// ParseSize returns the bytes of a size such as 512MiB, and whether it is one.
func ParseSize(text string) (int64, bool) {
	for i, unit := range sizeUnits {
		digits, ok := strings.CutSuffix(text, unit)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(digits, 10, 32)
		shift := 10 * (i + 1)
		if err == nil && n > 0 && n < 1<<(50-shift) {
			return n << shift, true
		}
	}
	return 0, false
}

func sizeText(n int64) string {
	unit := 0
	for n >>= 10; n >= 1024 && n%1024 == 0 && unit < len(sizeUnits)-1; n >>= 10 {
		unit++
	}
	return strconv.FormatInt(n, 10) + sizeUnits[unit]
}

func hostPort(into *string) value { return matching(into, "HOST:PORT", validHostPort) }

func validHostPort(text string) bool {
	host, port, err := net.SplitHostPort(text)
	if err != nil || strings.ContainsAny(host, " /@") {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && strconv.FormatUint(n, 10) == port
}

// maxSocketPath is the longest path that fits into a unix socket address.
const maxSocketPath = 107

func hostPortOrSocket(into *string) value {
	return bind(into, "HOST:PORT, or unix:/path", func(text string) (string, error) {
		socket := socketOf(text)
		switch {
		case socket == "" && strings.HasPrefix(text, "unix:"):
			return "", errors.New("the path of the socket has to begin with /")
		case len(socket) > maxSocketPath:
			return "", fmt.Errorf("the path of a socket has at most %d bytes", maxSocketPath)
		case socket == "" && !validHostPort(text):
			return "", errWant
		}
		return text, nil
	})
}

// socketOf returns the path in unix:/path, or "".
func socketOf(listen string) string {
	socket, is := strings.CutPrefix(listen, "unix:")
	if !is || !strings.HasPrefix(socket, "/") {
		return ""
	}
	return socket
}
