package node_test

import (
	"context"
	"fmt"
	"testing"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/node/api"
)

// benchNode is a node that is called directly, without the HTTP server.
type benchNode struct {
	*node.Node
	caller api.Caller
}

func startBenchNode(b *testing.B) *benchNode {
	b.Helper()
	cfg := node.DevConfig([]byte(allToken))
	cfg.KeepDumpable, cfg.Domains = true, []string{"shop"}
	n, err := node.New(b.Context(), cfg)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { n.Close() })
	caller, err := n.APIService().Authenticate([]byte(allToken))
	if err != nil {
		b.Fatal(err)
	}
	return &benchNode{n, caller}
}

// depositOf returns a deposit of one name in a domain.
func depositOf(domain string) *api.Deposit {
	name := []byte("Ada Augusta King-Lovelace")
	return &api.Deposit{Domain: []byte(domain), Fields: []api.FieldValue{{Name: []byte("display_name"), Kind: api.String, Value: name}}}
}

func (n *benchNode) upsert(b *testing.B, person int, domain string) cloakroom.Pseudonym {
	source := &api.Source{Issuer: []byte("https://login.example.org"), Subject: fmt.Appendf(nil, "subject-%d", person)}
	done, err := n.APIService().Upsert(context.Background(), &api.Request{Caller: n.caller}, source, depositOf(domain))
	if err != nil {
		b.Fatal(err)
	}
	return done.ID
}

// BenchmarkResolve100 resolves a page without the HTTP server, by first pseudonyms and by aliases.
func BenchmarkResolve100(b *testing.B) {
	for _, domain := range []string{"default", "shop"} {
		b.Run(map[string]string{"default": "own", "shop": "aliases"}[domain], func(b *testing.B) {
			n := startBenchNode(b)
			q := &api.Query{Asked: 100, Fields: [][]byte{[]byte("display_name")}}
			for person := range 100 {
				n.upsert(b, person, "default")
				q.IDs = append(q.IDs, n.upsert(b, person, domain))
			}
			ctx := context.Background()
			b.ReportAllocs()
			for b.Loop() {
				reply, err := api.NewResolveReply(ctx, n.Pool(), q)
				if err != nil {
					b.Fatal(err)
				}
				if err := n.APIService().Resolve(ctx, &api.Request{Caller: n.caller}, q, reply); err != nil {
					b.Fatal(err)
				}
				reply.Release()
			}
		})
	}
}

// BenchmarkWrite compares the ways to write one subject. An upsert of a known person should cost at
// most a tenth more than a deposit.
func BenchmarkWrite(b *testing.B) {
	for _, c := range []struct {
		name  string
		write func(b *testing.B, n *benchNode, i int)
	}{
		{"deposit", func(b *testing.B, n *benchNode, _ int) {
			if _, err := n.APIService().Deposit(context.Background(), &api.Request{Caller: n.caller}, depositOf("")); err != nil {
				b.Fatal(err)
			}
		}},
		{"put of one", func(b *testing.B, n *benchNode, i int) {
			id := cloakroom.Pseudonym{byte(i), byte(i>>8) & 3}
			id.SetRandomForm()
			if _, err := n.APIService().Put(context.Background(), &api.Request{Caller: n.caller}, id, depositOf("")); err != nil {
				b.Fatal(err)
			}
		}},
		{"upsert of a known person", func(b *testing.B, n *benchNode, i int) { n.upsert(b, i%1024, "") }},
		{"upsert of a new person", func(b *testing.B, n *benchNode, i int) { n.upsert(b, i, "") }},
		{"upsert in a further domain", func(b *testing.B, n *benchNode, i int) { n.upsert(b, i, "shop") }},
	} {
		b.Run(c.name, func(b *testing.B) {
			n := startBenchNode(b)
			for person := range 1024 {
				if c.name != "upsert of a new person" {
					n.upsert(b, person, "")
				}
			}
			i := 0
			for b.Loop() {
				c.write(b, n, i)
				i++
			}
		})
	}
}
