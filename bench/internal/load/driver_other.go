//go:build !linux

package load

import (
	"context"
	"errors"
)

// driver lets the package compile on other systems. The benchmark needs Linux.
type driver struct{}

func newDriver(context.Context, Config) (*driver, error) { return nil, errors.ErrUnsupported }

func (*driver) run(context.Context, *Plan, schedule) (Result, error) {
	return Result{}, errors.ErrUnsupported
}

func (*driver) close() {}
