//go:build !linux

package load

import (
	"errors"
)

// OnCores runs do. Only Linux can choose the cores.
func OnCores(cores []int, do func() error) error {
	if len(cores) > 0 {
		return errors.ErrUnsupported
	}
	return do()
}
