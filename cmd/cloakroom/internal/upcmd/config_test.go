package upcmd

import (
	"cmp"
	"strings"
	"testing"

	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
)

func TestAdvertisingLoopbackWarnsIfItOpensAllInterfaces(t *testing.T) {
	for _, c := range []struct {
		advertise, listen string
		want              bool
	}{
		{"127.0.0.1", "", true},
		{"localhost", "", true},
		{"::1", "", true},
		{"127.0.0.1", "127.0.0.1:9200", false},
		{"127.0.0.1", "0.0.0.0:9200", false},
		{"n1.example.org", "", false},
		{"", "", false},
	} {
		f := upFlags{advertise: c.advertise, listen: c.listen}
		text, err := newUpConfig("n1", cmp.Or(c.listen, "127.0.0.1:8200"), "off")
		if err != nil {
			t.Fatal(err)
		}
		if text, err = f.withAddresses("node.yaml", text); err != nil {
			t.Fatal(err)
		}
		file, err := nodefile.Parse("node.yaml", text)
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		f.warnOfOpenPorts(&cli.Env{Err: &log}, file)
		if got := strings.Contains(log.String(), "all interfaces"); got != c.want {
			t.Errorf("--advertise %q --listen %q: got %q, want a warning: %v", c.advertise, c.listen, &log, c.want)
		}
	}
}
