package api

import (
	"bufio"
	"crypto/tls"
	"slices"
	"testing"
)

// Both paths wipe the buffer of crypto/tls. Neither may wipe a request that still waits in it.
func TestPipelinedRequestsSurviveAnyRecordSize(t *testing.T) {
	var text []byte
	var want []int
	for _, ids := range []int{1, 100, 250, 500} {
		read := request("POST", "/v1/resolve", manyIDs(ids))
		text = append(text, read+request("GET", sub, "")+read...)
		want = append(want, 200, 200, 200)
	}
	text = slices.Concat(text, []byte(request("POST", "/v1/subjects", depositBody)), text)
	want = slices.Concat(want, []int{201}, want)

	f := startTLS(t, new(fakeService), withLimits(func(l *Limits) {
		*l = Limits{Header: waitTimeout, Stall: waitTimeout, Body: waitTimeout, Request: waitTimeout, Read: waitTimeout, Write: waitTimeout}
	}))
	f.client.DynamicRecordSizingDisabled = true
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, size := range []int{700, maxHeadBytes - 1, maxHeadBytes, maxHeadBytes + 1, 2 * maxHeadBytes, 16 << 10} {
			f.client = f.client.Clone()
			f.client.MinVersion, f.client.MaxVersion = version, version
			c := f.dial()
			go func() {
				for record := range slices.Chunk(text, size) {
					c.Write(record)
				}
			}()
			r := bufio.NewReader(c)
			for i, status := range want {
				if got := readTestResponse(t, r, "POST").status; got != status {
					t.Fatalf("%s, records of %d bytes, request %d: got %d, want %d", tls.VersionName(version), size, i, got, status)
				}
			}
		}
	}
}
