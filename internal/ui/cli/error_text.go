package cli

import (
	"bufio"
	"compress/bzip2"
	"compress/flate"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"cloakroom/client"
)

// ErrorText returns the text of an error, with plain words for the causes that come from
// Go's own packages.
func ErrorText(err error) string {
	if words := plainWords(err); words != "" {
		return words
	}
	var causes []error
	switch e := err.(type) {
	case interface{ Unwrap() []error }:
		causes = e.Unwrap()
	case interface{ Unwrap() error }:
		causes = []error{e.Unwrap()}
	}
	text := err.Error()
	for _, cause := range causes {
		if cause == nil {
			continue
		}
		if i := strings.LastIndex(text, cause.Error()); i >= 0 {
			text = text[:i] + ErrorText(cause) + text[i+len(cause.Error()):]
		}
	}
	return text
}

// plainWords describes an error of the standard library, and returns "" for others.
func plainWords(err error) string {
	switch e := err.(type) {
	case *fs.PathError:
		return pathWords(e)
	case *os.LinkError:
		return e.New + ": " + ErrorText(e.Err)
	case *os.SyscallError:
		return ErrorText(e.Err)
	case *client.UnreachableError:
		return "no answer from " + e.Host + ": " + transportWords(e.Err)
	case *net.OpError:
		if e.Op == "listen" && e.Addr != nil {
			return "cannot listen on " + e.Addr.String() + ": " + ErrorText(e.Err)
		}
		return ErrorText(e.Err)
	case *net.DNSError:
		if e.IsNotFound {
			return "the host name " + e.Name + " is unknown"
		}
		return "no name server answers for " + e.Name
	case *net.AddrError:
		return e.Err + ": want an address such as 127.0.0.1:8200"
	case *tls.CertificateVerificationError:
		return ErrorText(e.Err)
	case x509.UnknownAuthorityError:
		return "its certificate is signed by an unknown authority"
	case x509.HostnameError:
		return "its certificate is not valid for " + e.Host
	case x509.CertificateInvalidError:
		return strings.Replace(e.Error(), "x509:", "its", 1)
	case flate.CorruptInputError, bzip2.StructuralError:
		return "the compressed data is damaged"
	}
	for _, known := range errorWords {
		if err == known.err {
			return known.words
		}
	}
	return ""
}

var errorWords = []struct {
	err   error
	words string
}{
	{context.Canceled, "interrupted"},
	{context.DeadlineExceeded, "timed out"},
	{os.ErrDeadlineExceeded, "timed out"},
	{io.EOF, "it ends too early"},
	{io.ErrUnexpectedEOF, "it ends too early, as if it was cut off"},
	{bufio.ErrTooLong, "a line is too long"},
	{gzip.ErrChecksum, "the compressed data is damaged"},
	{gzip.ErrHeader, "the compressed data is damaged"},
	{syscall.ENOENT, "no such file"},
	{syscall.EEXIST, "it exists already, and is not overwritten"},
	{syscall.EISDIR, "it is a folder, not a file"},
	{syscall.ENOTDIR, "a file stands where the path needs a folder"},
	{syscall.EPIPE, "its reader has closed the pipe"},
	{syscall.EBADF, "it is not open for that"},
}

func pathWords(e *fs.PathError) string {
	switch e.Path {
	case os.Stdin.Name():
		return "standard input: " + ErrorText(e.Err)
	case os.Stdout.Name():
		return "standard output: " + ErrorText(e.Err)
	}
	if _, err := os.Stat(filepath.Dir(e.Path)); e.Err == syscall.ENOENT && err != nil {
		return fmt.Sprintf("%s: there is no folder %s", e.Path, filepath.Dir(e.Path))
	}
	return e.Path + ": " + ErrorText(e.Err)
}

// Package net/http has no types for these errors.
var (
	notHTTP      = regexp.MustCompile(`malformed (HTTP|MIME)|transport connection broken`)
	packageNames = regexp.MustCompile(`\b(net/http|http2?|tls|x509): `)
)

// transportWords describes why a server did not answer.
func transportWords(err error) string {
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "the server closed the connection"
	case errors.Is(err, syscall.ENOENT):
		return "there is no such socket"
	case notHTTP.MatchString(err.Error()):
		return "the server does not speak plain HTTP: check the port, or use https://"
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return "the server refused the TLS handshake: " + packageNames.ReplaceAllString(op.Err.Error(), "")
	} else if ok && op.Timeout() && !errors.As(err, new(*net.DNSError)) {
		return "timed out"
	}
	return packageNames.ReplaceAllString(ErrorText(err), "")
}
