package node_test

import (
	"context"
	"fmt"
	"testing"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
)

// benchNode is a node that is called directly, without the HTTP server.
type benchNode struct {
	*node.Node
	caller *access.Caller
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
	caller, err := n.APICallers().Authenticate([]byte(allToken), "")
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
	done, err := n.APIRoutes().Sources.Upsert(context.Background(), &api.WriteRequest{Request: &api.Request{Caller: n.caller}}, source, depositOf(domain))
	if err != nil {
		b.Fatal(err)
	}
	return done.ID
}
