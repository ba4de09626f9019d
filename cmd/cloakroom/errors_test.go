package main

import (
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
)

// startRawServer returns the address of a server that sends the text to every caller and hangs up.
func startRawServer(t *testing.T, text string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() { // ends with the listener
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			conn.Read(make([]byte, 4096))
			io.WriteString(conn, text)
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

func TestNoMessageIsARawErrorOfGo(t *testing.T) {
	t.Parallel()
	raw := regexp.MustCompile(`\b(open|read|mkdir|stat) /|strconv|time: |EOF|dial |context |x509|tls:|net/http|parse error|\x1b`)
	get, folder := "get "+firstID+" --timeout 1s --addr ", t.TempDir()
	for args, want := range map[string]string{
		get + startRawServer(t, ""):                                                                              "no answer from",
		get + startRawServer(t, "SSH-2.0-\x1b[2J\r\n"):                                                           "no answer from",
		get + "unix:" + folder + "/none":                                                                         "no answer from",
		get + "https://" + startRawServer(t, "") + " --cacert " + folder + "/no/ca":                              "there is no folder",
		"events --once --timeout 1s --addr " + startRawServer(t, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n"): "keep the old cursor",
		"node check-config --config " + folder:                                                                   "is a folder",
		"principals token " + folder + "/new/":                                                                   "is a folder",
		"import - --batch many":                                                                                  "want a whole number",
		"import - --ttl 6M":                                                                                      "such as 90s",
		"import - --strict=maybe":                                                                                "true or false",
		`resolve --field a"b`:                                                                                    "a quote is misplaced",
	} {
		if code, _, stderr := runInProcess("", strings.Fields(args)...); code == 0 || !strings.Contains(stderr, want) || raw.MatchString(stderr) {
			t.Errorf("%s: exit code %d: %s", args, code, stderr)
		}
	}
}
