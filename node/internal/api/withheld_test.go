package api

import (
	"fmt"
	"io"
	"math"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/test/golden"
	"cloakroom/internal/tlsrecord"
)

// An answer without space for its padding would leave its values on the heap.
func TestTheLongestListOfWithheldFieldsLeavesSpaceForPadding(t *testing.T) {
	names := []string{strings.Repeat("a", maxWithheld-cloakroom.MaxNameBytes-len(","))}
	for i := 1; i < cloakroom.MaxFields; i++ {
		names = append(names, fmt.Sprintf("f%063d", i))
	}
	service := &fakeService{withheld: math.MaxUint64}
	f := startTLS(t, service)
	for size := range 130 { // twice the distance between two safe lengths
		service.values = map[string]string{"a": strings.Repeat("x", size)}
		asked := names[:[]int{3, 64}[size/65]]
		c := f.dial()
		io.WriteString(c, request("GET", sub+"?fields="+strings.Join(asked, ","), "", "Connection: close", "Cloakroom-Request-Id: "+names[1]))
		answer, _ := io.ReadAll(c)
		if !strings.Contains(string(answer), "\r\nCloakroom-Withheld: "+names[0]+","+names[1]+",*\r\n") || !tlsrecord.Safe(len(answer)) {
			t.Fatalf("%d bytes: %s", len(answer), answer)
		}
	}
	service.withheld = 1<<63 | 1
	body := resolveBody(randomIDs(1), `"`+strings.Join(names, `","`)+`"`)
	if got := f.do("POST", "/v1/resolve", body).header.Get("Cloakroom-Withheld"); got != names[0]+","+names[63] {
		t.Errorf("a list that just fits: %q", got)
	}
}

// The golden file has a whole list, and one that is cut.
func TestTheListOfWithheldFieldsKeepsItsFormat(t *testing.T) {
	f := startServer(t, &fakeService{withheld: 0b1110})
	var got []byte
	for _, ending := range []string{"", strings.Repeat("x", 50)} {
		fields := fmt.Sprintf("name,email%[1]s,phone%[1]s,city%[1]s", ending)
		got = fmt.Appendln(got, f.do("GET", sub+"?fields="+fields, "").header.Get("Cloakroom-Withheld"))
	}
	golden.Check(t, "testdata/withheld-1.golden", got)
}
