package gateway_test

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"cloakroom"
)

// TestMailFigures measures what bench/README.md says about the relay. UPSTREAM is a mail server on loopback, or "discard".
func TestMailFigures(t *testing.T) {
	upstream := os.Getenv("UPSTREAM")
	if upstream == "" {
		t.Skip("set UPSTREAM=discard or UPSTREAM=127.0.0.1:1025 to measure the relay")
	}
	m := newMailRig(t)
	m.upstream.discard = true
	upstream = cmp.Or(strings.TrimPrefix(upstream, "discard"), m.upstream.Addr)
	m.edit(m.upstream.Addr, upstream)
	m.restart()
	var people []cloakroom.Pseudonym
	for i := range 100 {
		people = append(people, m.person(fmt.Sprint("Ada", i), ""))
	}
	// send returns mails a second.
	send := func(server string, connections, each int, rows string) float64 {
		start := time.Now()
		var jobs []func()
		for i := range connections {
			jobs = append(jobs, func() {
				c, err := smtp.Dial(server)
				must(t, err)
				defer c.Close()
				if server == m.address {
					must(t, c.Auth(sasl.NewPlainClient("", "shop", shopSecret)))
				}
				for n := range each {
					id := people[(i+n)%len(people)]
					text := "From: orders@shop.example\r\nSubject: For " + id.Marker() + "\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n" +
						"--b\r\nContent-Type: text/html\r\n\r\n<p>Hello " + id.Marker() + "</p>"
					must(t, c.SendMail("orders@shop.example", []string{alias(id)}, io.MultiReader(strings.NewReader(text), strings.NewReader(rows), strings.NewReader("--b--"))))
				}
			})
		}
		inParallel(jobs...)
		return float64(connections*each) / time.Since(start).Seconds()
	}
	const row = "<tr><td style=\"padding:4px\"><a href=\"https://shop.example/\">A chair</a> of oak, 40 &euro;</td></tr>\r\n"
	for _, connections := range []int{1, 8} {
		var ratios, rates []float64
		for range 7 {
			straight, relayed := send(upstream, connections, 200/connections, strings.Repeat(row, 200)), send(m.address, connections, 200/connections, strings.Repeat(row, 200))
			ratios, rates = append(ratios, relayed/straight), append(rates, relayed)
		}
		t.Logf("%d connections: %.0f mails a second; beside the upstream alone %.2f", connections, slices.Sorted(slices.Values(rates))[3], slices.Sorted(slices.Values(ratios)))
	}
	if upstream != m.upstream.Addr {
		return
	}
	large := strings.Repeat(row, 10e6/len(row))
	for _, load := range []struct {
		what, rows string
		each       int
	}{{"attachment", "--b\r\nContent-Disposition: attachment\r\n\r\n" + large, 1}, {"attachment", "--b\r\nContent-Disposition: attachment\r\n\r\n" + large, 10}, {"HTML", large, 1}} {
		send(m.address, 100, load.each, load.rows)
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.relay.Process.Pid))
		must(t, err)
		t.Logf("100 connections, each with %d mails of 10 MB of %s: %s", load.each, load.what, regexp.MustCompile(`VmHWM.*`).Find(status))
	}
}
