package connect

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/client"
)

func TestProgressIsPrintedEveryFewSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		report := PrintProgress(&out)
		report(client.Progress{})
		for _, p := range []client.Progress{
			{Field: "email", Percent: 30}, {Field: "email", Percent: 60}, {Field: "email", Percent: 90}, {},
			{Field: "email", Percent: 20}, {Field: "phone", Percent: 5}, {Field: "phone", Percent: 10},
		} {
			<-time.After(3 * time.Second)
			report(p)
		}
		want := `No answer yet: the node is checking stored values, or waiting for a leader…
Checking email for duplicates: 60 %
Checking email for duplicates again: 20 %
Checking phone for duplicates: 10 %
`
		if out.String() != want {
			t.Errorf("got\n%s", &out)
		}
	})
}
