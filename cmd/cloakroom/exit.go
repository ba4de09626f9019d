package main

import (
	"errors"
	"fmt"
)

// The exit codes.
const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
	exitNotNow = 3

	// exitPermanent is EX_CONFIG. It cannot be 2, because a Go program that crashes exits with 2.
	exitPermanent = 78
)

// codeError is an error with an exit code.
type codeError struct {
	error
	code int
}

func (e *codeError) Unwrap() error { return e.error }

// withCode returns err with an exit code. The outermost code of an error counts.
func withCode(code int, err error) error { return &codeError{err, code} }

// codeOf returns the exit code that err was given, if any.
func codeOf(err error) (code int, ok bool) {
	if e, ok := errors.AsType[*codeError](err); ok {
		return e.code, true
	}
	return 0, false
}

// usage marks err as a mistake in the command line.
func usage(err error) error { return withCode(exitUsage, err) }

// usagef formats an error about a mistake in the command line.
func usagef(format string, args ...any) error { return usage(fmt.Errorf(format, args...)) }

// hintError is an error with advice for the user.
type hintError struct {
	error
	hint string
}

func (e *hintError) Unwrap() error { return e.error }

// withHint returns err with advice on what to do next. An empty hint suppresses the general advice.
func withHint(err error, hint string) error { return &hintError{err, hint} }

// givenHint returns the outermost hint that err was given, if any.
func givenHint(err error) (hint string, ok bool) {
	if e, ok := errors.AsType[*hintError](err); ok {
		return e.hint, true
	}
	return "", false
}

// errReported is a failure whose message is already printed.
var errReported = errors.New("failed")

// partialError is the failure of a command that has done a part of its work.
type partialError struct{ Err error }

// Error returns the text of the cause.
func (e *partialError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *partialError) Unwrap() error { return e.Err }
