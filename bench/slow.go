package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/internal/kdf"
)

// slowReader reads one person's slow value.
type slowReader struct {
	http       *http.Client
	url, token string
}

func (s *slowReader) do(ctx context.Context, method, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, s.url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + s.token}, "Content-Type": {"application/json"}}
	resp, err := s.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode/100 == 2 {
		return err
	}
	return fmt.Errorf("%s of a slow value: status %d: %w", method, resp.StatusCode, load.ErrBusy)
}

// slow measures one read of a slow value at the default cost.
func (r *run) slow(ctx context.Context) error {
	c, err := r.startCluster(ctx, options{})
	if err != nil {
		return err
	}
	reader, err := r.storeSlowValue(ctx, c.nodes[0])
	if err != nil {
		return err
	}
	var reads, derivations []float64
	for range 5 * r.Rounds {
		began := time.Now()
		if err := r.retryBusy(ctx, func() error { return reader.do(ctx, http.MethodGet, "") }); err != nil {
			return err
		}
		read := time.Now()
		kdf.Cost{}.WithDefaults().Key(make([]byte, 32), make([]byte, 16))
		reads, derivations = append(reads, read.Sub(began).Seconds()*1000), append(derivations, time.Since(read).Seconds()*1000)
	}
	r.addCost("ms for reading one slow value", "the bare derivation", [2][]float64{reads, derivations})
	return nil
}

// storeSlowValue declares a slow field, and gives one person a value.
func (r *run) storeSlowValue(ctx context.Context, n *node) (*slowReader, error) {
	admin, err := n.client(ctx, "admin", "--action", "schema-read,schema-write")
	if err != nil {
		return nil, err
	}
	schema, err := admin.Schema(ctx)
	if err != nil {
		return nil, err
	}
	document, _ := json.Marshal(schema) // cannot fail
	const field = `{"name":"passport","type":"text","protection":"slow","purposes":["display"],"max_retention":"1y"},`
	if _, err := admin.SetSchema(ctx, bytes.Replace(document, []byte(`"fields":[`), []byte(`"fields":[`+field), 1)); err != nil {
		return nil, err
	}
	reader := &slowReader{
		http: &http.Client{Transport: &http.Transport{}},
		url:  fmt.Sprintf("http://%s/v1/subjects/%v", n.api, r.population.ID(uint64(r.People))),
	}
	r.cleanup(reader.http.CloseIdleConnections)
	if reader.token, err = n.cluster.createPrincipal(ctx, "slow", "--action", "deposit,read", "--field", "passport"); err != nil {
		return nil, err
	}
	return reader, r.retryBusy(ctx, func() error { return reader.do(ctx, http.MethodPut, `{"fields":{"passport":"C01X00T47"}}`) })
}
