package importer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cloakroom/client"
	"cloakroom/cmd/internal/importer"
	"cloakroom/cmd/internal/rows"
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

// olderNode refuses "keep_omitted" as 0.12.0 does.
type olderNode struct{ *client.Client }

func (n olderNode) DepositBatchJSON(ctx context.Context, key string, body []byte, count int, each func(int, client.Deposited)) error {
	if at := bytes.Index(body, []byte("keep_omitted")); at >= 0 {
		return &client.Problem{Status: http.StatusBadRequest, Detail: fmt.Sprint("unknown member at byte ", at)}
	}
	return n.Client.DepositBatchJSON(ctx, key, body, count, each)
}

func TestANodeThatCannotKeepFieldsOnlyCreatesPeople(t *testing.T) {
	const stored = "id,display_name\n00000000-0000-4000-8000-000000000001,Ada\n"
	b := newFixture(t)
	var reasons []string
	b.change = func(cfg *importer.Config) {
		cfg.Server = olderNode{b.client}
		cfg.Reject = func(f rows.Fault) { reasons = append(reasons, f.Reason) }
	}
	if got, err := b.run(t.Context(), stored, "id id"); err != nil || got.Deposited != 1 {
		t.Fatalf("the first run: got %+v, %v", got, err)
	}
	got, err := b.run(t.Context(), stored+"00000000-0000-4000-8000-000000000002,Bo\n", "id id")
	if !errors.Is(err, importer.ErrRejected) || got.Deposited != 1 || len(reasons) != 1 || !strings.Contains(reasons[0], "--update") {
		t.Errorf("the second run: got %+v, %v, %q", got, err, reasons)
	}
}
