//go:build !unix

package api

import "errors"

const canRawRead = false

func rawRead(uintptr, []byte) (n int, again bool, err error) { return 0, false, errors.ErrUnsupported }
