package importer_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	"cloakroom/client"
	"cloakroom/cmd/internal/importer"
)

// bodyWatcher shows every body to see before it is sent.
type bodyWatcher struct {
	*client.Client
	see func(body []byte)
}

func (w bodyWatcher) DepositBatchJSON(ctx context.Context, key string, body []byte, n int, each func(int, client.Deposited)) error {
	w.see(body)
	return w.Client.DepositBatchJSON(ctx, key, body, n, each)
}

func TestDefaultBatchesOfNewPeopleAreAtMost256KiB(t *testing.T) {
	const people = 2000
	b := newFixture(t)
	b.change = func(cfg *importer.Config) {
		cfg.BatchRows = 0 // the default
		cfg.Server = bodyWatcher{b.client, func(body []byte) {
			if len(body) > 256<<10 || !bytes.HasSuffix(body, []byte(`"if_absent":true}`)) {
				t.Errorf("a body of %d bytes ends in %s", len(body), body[len(body)-20:])
			}
		}}
	}
	var file strings.Builder
	file.WriteString("key,display_name\n")
	for i := range people {
		fmt.Fprintf(&file, "k%d,%s\n", i, strings.Repeat("n", 100))
	}
	if got, err := b.run(t.Context(), file.String(), "key key"); err != nil || got.Deposited != people {
		t.Errorf("got %+v, %v", got, err)
	}
}
