package upcmd

import (
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/nodefile"
)

func TestEditKeepsTheRestOfTheFile(t *testing.T) {
	t.Setenv("NAME", "n7")
	for _, api := range []string{"", "api:\n", "api: ~\n", "api: { listen: 127.0.0.1:1 }\n", "api:\r\n  listen: 127.0.0.1:1 # old\r\n"} {
		before := "# mine\nnode: { name: !env \"${NAME}\", data: d }\n" + api + "cluster: { listen: 127.0.0.1:9 }\nmemory: { lock: off }\n"
		text, err := editConfig([]byte(before), map[string]string{"api.listen": "[::]:7", "api.tls": "internal", "api.names": "all 10.0.0.1"})
		if err != nil {
			t.Fatal(err)
		}
		f, err := nodefile.Parse("n.yaml", text)
		if err != nil {
			t.Fatal(err)
		}
		if f.API.Listen != "[::]:7" || f.Node.Name != "n7" || f.Memory.Lock != "off" || !strings.Contains(string(text), "# mine") {
			t.Errorf("%q became:\n%s", api, text)
		}
		if got := f.JoinNames(); !slices.Equal(got, []string{"all:9"}) {
			t.Errorf("got the names %q for a join", got)
		}
	}
}
