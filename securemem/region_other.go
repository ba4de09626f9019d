//go:build unix && !linux

package securemem

import (
	"errors"
	"math"
	"unsafe"

	"golang.org/x/sys/unix"
)

const mapNoReserve = 0

func mapSecret(unsafe.Pointer, int) error { return errors.ErrUnsupported }

func lockOnFault(mem []byte) error { return unix.Mlock(mem) }

// advise does nothing: only Linux has MADV_DONTDUMP and MADV_DONTFORK.
func advise([]byte, protection) error { return nil }

// discard does nothing: only Linux promises zeros afterwards.
func discard([]byte, protection) {}

func probeSecretmem() (have bool, seccompErr error) { return false, nil }

func secretLimit() int64 { return math.MaxInt64 }
