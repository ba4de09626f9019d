package bench

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"

	"github.com/jackc/pgx/v5/pgtype"

	"cloakroom/bench/internal/server"
	"cloakroom/internal/test/ports"
)

// vault calls a Vault server over kept connections.
type vault struct {
	http        http.Client
	addr, token string
}

// transitItem is a member of a batch, or of its answer.
type transitItem struct {
	Plaintext  []byte `json:"plaintext,omitempty"`
	Ciphertext string `json:"ciphertext,omitempty"`
}

// vaultColumn starts Vault with an audit file, and returns a column that its transit engine encrypts.
// The development mode keeps the key in memory, where a production server caches it too.
func (r *run) vaultColumn(ctx context.Context) (column, error) {
	addrs, err := ports.Free(2) // it takes the next port for its cluster
	if err != nil {
		return column{}, err
	}
	dir, err := r.tempDir()
	if err != nil {
		return column{}, err
	}
	v := &vault{http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: r.Connections, DisableCompression: true}}, addrs[0], rand.Text()}
	r.cleanup(v.http.CloseIdleConnections)
	_, err = r.launch(ctx, server.Config{Name: "Vault", Until: "Development mode should NOT", ReadyTimeout: startTimeout,
		Env:     []string{"HOME=" + dir, "VAULT_DEV_ROOT_TOKEN_ID=" + v.token, "GOGC="},
		Command: []string{r.Vault, "server", "-dev", "-dev-no-store-token", "-dev-listen-address=" + v.addr, "-log-level=warn"}})
	if err != nil {
		return column{}, err
	}
	var health struct{ Version string }
	if err := v.call(ctx, http.MethodGet, "sys/health", nil, &health); err != nil {
		return column{}, err
	}
	if err := v.setUp(ctx, filepath.Join(dir, "audit.log")); err != nil {
		return column{}, err
	}
	return column{name: "a column under the transit engine of Vault " + health.Version, table: "transit", kind: "text", store: "$2", load: "name",
		encrypt: v.transit(ctx, "encrypt", func(b []byte) transitItem { return transitItem{Plaintext: b} }),
		decrypt: v.transit(ctx, "decrypt", func(b []byte) transitItem { return transitItem{Ciphertext: string(b)} }),
	}, nil
}

// setUp enables the audit file and the transit engine, and creates the key.
func (v *vault) setUp(ctx context.Context, auditFile string) error {
	type object = map[string]any
	audit := object{"type": "file", "options": object{"file_path": auditFile}}
	if err := v.call(ctx, http.MethodPost, "sys/audit/file", audit, nil); err != nil {
		return err
	}
	if err := v.call(ctx, http.MethodPost, "sys/mounts/transit", object{"type": "transit"}, nil); err != nil {
		return err
	}
	return v.call(ctx, http.MethodPost, "transit/keys/names", object{}, nil)
}

// transit sends all values in one batch.
func (v *vault) transit(ctx context.Context, operation string, item func([]byte) transitItem) transform {
	return func(_ []pgtype.UUID, values [][]byte) error {
		batch := make([]transitItem, len(values))
		for i, value := range values {
			batch[i] = item(value)
		}
		var answer struct {
			Data struct {
				Results []transitItem `json:"batch_results"`
			}
		}
		err := v.call(ctx, http.MethodPost, "transit/"+operation+"/names", map[string]any{"batch_input": batch}, &answer)
		if err != nil {
			return err
		}
		if len(answer.Data.Results) != len(values) {
			return errWrongName
		}
		for i, result := range answer.Data.Results {
			values[i] = result.Plaintext
			if result.Ciphertext != "" {
				values[i] = []byte(result.Ciphertext)
			}
		}
		return nil
	}
}

func (v *vault) call(ctx context.Context, method, path string, body, answer any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+v.addr+"/v1/"+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("X-Vault-Token", v.token)
	response, err := v.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("call Vault's %s: %s", path, response.Status)
	}
	if text, err = io.ReadAll(response.Body); err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(text, answer)
}
