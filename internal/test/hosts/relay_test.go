//go:build linux

package hosts

import (
	"cmp"
	"context"
	"fmt"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/test/ports"
)

// startRelay runs today's gateway in front of the nodes, of which the first must run. rcpt returns the relay's refusal of a
// recipient. It sends no mail, so there is no upstream.
func startRelay(t *testing.T, f *Fleet, names ...string) (rcpt func(id string) error) {
	addrs, err := ports.Free(3)
	must(t, err)
	var urls []string
	for _, name := range names {
		urls = append(urls, f.Node(name).URL())
	}
	const secret = "the secret of the shop"
	f.write("relay", secret)
	must(t, os.WriteFile(filepath.Join(f.Dir, "gateway.yaml"), fmt.Appendf(nil, `cloakroom: { addresses: [%s] }
listen: %s
applications: [{ id: shop, secret_file: relay.token }]
mail: { listen: %s, upstream: { address: %s }, senders: [{ application: shop, from: shop@shop.example }] }
`, strings.Join(urls, ", "), addrs[0], addrs[1], addrs[2]), 0o600))
	defer func(was string) { f.Program = was }(f.Program)
	f.Program = program(t, "")
	f.Node(names[0]).Do("access", "gateway", "init", "--config", "gateway.yaml")
	start(t, prepare(f.console.Command(context.Background(), f.Program, "gateway", "run", "--config", "gateway.yaml"), f.Dir)).AwaitLine(t, "ready ", defaultTimeout)
	return func(id string) error {
		var person cloakroom.Pseudonym
		c, err := smtp.Dial(addrs[1])
		if err != nil {
			return err
		}
		defer c.Close()
		if err := cmp.Or(person.UnmarshalText([]byte(id)), c.Auth(smtp.PlainAuth("", "shop", secret, "127.0.0.1")), c.Mail("shop@shop.example")); err != nil {
			return err
		}
		return c.Rcpt(person.Marker() + "@people.invalid")
	}
}
