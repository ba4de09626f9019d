package gateway

import (
	"net"
	"net/textproto"
	"strings"
	"testing"
	"time"
)

func TestRedactKeepsAnSMTPErrorsReasonAndDropsPersonalData(t *testing.T) {
	got := redact("Message rejected: Email address is not verified. Ada Lovelace <mail@user.example> QWRh")
	if want := "Message rejected: Email address is not verified. ..."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheRelayGreetsAndLogsInUpstreamButNotAfterAFailedSTARTTLS(t *testing.T) {
	for mode, c := range map[string]struct{ answers, want string }{
		"off":      {"220 hi|250-hi\r\n250 auth login|334 VXNlciBOYW1l|334 cGFzc3dvcmQ=|235 ok", "EHLO shop.example|AUTH LOGIN|dQ==|cA==|"},
		"starttls": {"220 hi|250-hi\r\n250 AUTH LOGIN|502 no", "EHLO shop.example|STARTTLS|"},
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		go func() { // ends with the answers
			u := Upstream{Address: listener.Addr().String(), TLS: mode, Username: "u", password: "p", timeout: time.Minute}
			if client, err := u.connect("orders@shop.example"); err == nil {
				client.Close()
			}
		}()
		raw, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		conn, commands := textproto.NewConn(raw), []string{}
		for answer := range strings.SplitSeq(c.answers, "|") {
			conn.PrintfLine("%s", answer)
			line, _ := conn.ReadLine()
			commands = append(commands, line)
		}
		conn.Close()
		if got := strings.Join(commands, "|"); got != c.want {
			t.Errorf("%s: got %q, want %q", mode, got, c.want)
		}
	}
}
