//go:build linux

package hosts

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cloakroom/internal/test/ports"
)

// kmsStandIn answers the calls Encrypt and Decrypt of AWS KMS. Its ciphertexts are random names for what it remembers.
type kmsStandIn struct {
	down       atomic.Bool
	aliasMoved atomic.Bool // the alias names another key than the one that has encrypted
	plaintexts sync.Map
}

func (k *kmsStandIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if k.down.Load() {
		panic(http.ErrAbortHandler) // drops the connection
	}
	var call struct {
		KeyID                     string
		EncryptionContext         map[string]string
		Plaintext, CiphertextBlob []byte
	}
	err := json.NewDecoder(r.Body).Decode(&call)
	name := func(blob []byte) string { return fmt.Sprint(call.EncryptionContext, blob) }
	plaintext, known := k.plaintexts.Load(name(call.CiphertextBlob))
	switch target := r.Header.Get("X-Amz-Target"); {
	case err == nil && target == "TrentService.Encrypt":
		blob := []byte("\x00\xff" + rand.Text())
		k.plaintexts.Store(name(blob), call.Plaintext)
		json.NewEncoder(w).Encode(map[string]any{"CiphertextBlob": blob})
	case call.KeyID != "" && k.aliasMoved.Load():
		http.Error(w, `{"__type":"IncorrectKeyException"}`, http.StatusBadRequest)
	case known && target == "TrentService.Decrypt":
		json.NewEncoder(w).Encode(map[string]any{"Plaintext": plaintext})
	default:
		http.Error(w, `{"__type":"InvalidCiphertextException"}`, http.StatusBadRequest)
	}
}

func TestIntegrationShareInACloudKMS(t *testing.T) {
	integration(t, "/usr/bin/aws") // Debian's; an aws on the PATH may be version 1
	t.Parallel()
	kms := new(kmsStandIn)
	server := httptest.NewServer(kms)
	defer server.Close()
	f := newFleet(t, nil)
	addrs, err := ports.Free(3)
	must(t, err)
	// Debian's version ignores AWS_ENDPOINT_URL, so the recipe's commands get the flag.
	local := strings.NewReplacer("/etc/cloakroom", f.Dir, "/mnt/keys", f.Dir+"/keys", "/mnt/backups", "none", "/run/share", f.Dir+"/share", "aws kms", "/usr/bin/aws --endpoint-url "+server.URL+" kms")
	shell := func(script string) *exec.Cmd {
		cmd := exec.Command("sh", "-ec", local.Replace(script))
		cmd.Dir, cmd.Env = f.Dir, []string{"PATH=" + filepath.Dir(f.Program) + ":/usr/bin:/bin", "HOME=" + f.Dir, "RUNTIME_DIRECTORY=" + f.Dir,
			"CLOAKROOM_ADDR=" + addrs[0], "CLOAKROOM_OPERATOR_ADDR=" + addrs[1], "CLOAKROOM_TOKEN_FILE=cloakroom-data/app.token",
			"AWS_ACCESS_KEY_ID=dummy", "AWS_SECRET_ACCESS_KEY=dummy", "AWS_DEFAULT_REGION=eu-central-1", "AWS_EC2_METADATA_DISABLED=true", "AWS_MAX_ATTEMPTS=1"}
		return cmd
	}
	do := func(script string) string {
		t.Helper()
		stdout := mustRun(f.t, shell(script))
		return strings.TrimSpace(stdout)
	}
	page := keysBlocks(t, "A share command for `up`")
	up := func(flags, await string) *Process {
		t.Helper()
		p := start(t, shell("exec "+strings.TrimSpace(page[0])+" --memory-lock off --listen "+addrs[0]+flags))
		p.AwaitLine(t, await, defaultTimeout)
		return p
	}

	do("mkdir /mnt/keys")
	p := up("", "ready http")
	resolve := "cloakroom resolve --field display_name " + do(`echo '{"display_name":"Ada"}' | cloakroom deposit`) + " | grep Ada"
	do("cloakroom backup save backup.tar --token-file cloakroom-data/operator.token; cp /mnt/keys/share /run/share")
	do(keysBlocks(t, "With a cloud KMS")[0])
	do(page[1])
	do("if grep -rl cloakroom-share-1. .; then exit 1; fi")
	p.Kill()

	kms.down.Store(true)
	kms.aliasMoved.Store(true)
	p = up("", "and printed: Connection was closed")
	do("cloakroom status --token-file '' | grep 'share command 1: it failed'")
	kms.down.Store(false)
	p.AwaitLine(t, "ready http", defaultTimeout)
	do(resolve)
	p.Kill()

	must(t, os.RemoveAll(filepath.Join(f.Dir, "cloakroom-data")))
	up(" --restore backup.tar --accept-unknown-erasures", "ready http")
	do(resolve)
}
