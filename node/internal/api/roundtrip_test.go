package api

import (
	"bufio"
	"bytes"
	"net"
	"strconv"
)

func roundTrip(c net.Conn, r *bufio.Reader, text []byte) error {
	if _, err := c.Write(text); err != nil {
		return err
	}
	length := 0
	for {
		line, err := r.ReadSlice('\n')
		if err != nil {
			return err
		}
		if n, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			length, _ = strconv.Atoi(string(bytes.TrimSpace(n)))
		}
		if len(line) == 2 {
			break
		}
	}
	_, err := r.Discard(length)
	return err
}

func fastService() *fakeService {
	return &fakeService{fast: true, quoted: []byte(`"display_name":`), values: map[string]string{"display_name": "Ada Byron King of Lovelace"}}
}

func fixedBytes(n int) func(*Config) {
	content := bytes.Repeat([]byte{'x'}, n)
	return func(c *Config) { c.Fixed = func(string, string) []byte { return content } }
}
