package api

import "strings"

// crypto/tls leaves the plaintext of writes of certain lengths on the heap (internal/tlsrecord). Replies of
// those lengths get a padding header.

// paddingHeader is the padding header with an empty value. appendPadding inserts dots before its CRLF.
const paddingHeader = "Padding: \r\n"

var dots = strings.Repeat(".", headroom)

// appendDots appends n dots. n must not exceed headroom.
func appendDots(dst []byte, n int) []byte { return append(dst, dots[:n]...) }

// appendPadding appends a padding header of n bytes to a header block that
// ends with its empty line.
func appendPadding(block []byte, n int) []byte {
	const end = "\r\n"
	block = append(block[:len(block)-len(end)], paddingHeader[:len(paddingHeader)-len(end)]...)
	return append(appendDots(block, n-len(paddingHeader)), end+end...)
}
