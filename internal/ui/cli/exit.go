package cli

import (
	"errors"
	"fmt"
)

// The exit codes.
const (
	ExitOK     = 0
	ExitFailed = 1
	ExitUsage  = 2
	ExitNotNow = 3

	// ExitPermanent is EX_CONFIG. It cannot be 2, because a Go program that crashes exits with 2.
	ExitPermanent = 78
)

// codeError is an error with an exit code.
type codeError struct {
	error
	code int
}

func (e *codeError) Unwrap() error { return e.error }

// WithCode returns err with an exit code. The outermost code of an error counts.
func WithCode(code int, err error) error { return &codeError{err, code} }

// CodeOf returns the exit code that err was given, if any.
func CodeOf(err error) (code int, ok bool) {
	if e, ok := errors.AsType[*codeError](err); ok {
		return e.code, true
	}
	return 0, false
}

// UsageError marks err as a mistake in the command line.
func UsageError(err error) error { return WithCode(ExitUsage, err) }

// Usagef formats an error about a mistake in the command line.
func Usagef(format string, args ...any) error { return UsageError(fmt.Errorf(format, args...)) }

// hintError is an error with advice for the user.
type hintError struct {
	error
	hint string
}

func (e *hintError) Unwrap() error { return e.error }

// WithHint returns err with advice on what to do next. An empty hint suppresses the general advice.
func WithHint(err error, hint string) error { return &hintError{err, hint} }

// HintOf returns the outermost hint that err was given, if any.
func HintOf(err error) (hint string, ok bool) {
	if e, ok := errors.AsType[*hintError](err); ok {
		return e.hint, true
	}
	return "", false
}

// ErrReported is a failure whose message is already printed.
var ErrReported = errors.New("failed")

// PartialError is the failure of a command that has done a part of its work.
type PartialError struct{ Err error }

// Error returns the text of the cause.
func (e *PartialError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *PartialError) Unwrap() error { return e.Err }

// StoppedAt returns the error of a command that has done its work for names[:i], and has failed for names[i].
func StoppedAt(names []string, i int, err error) error {
	if i == 0 {
		return err
	}
	return &PartialError{Err: fmt.Errorf("stopped at %s: %w", names[i], err)}
}
