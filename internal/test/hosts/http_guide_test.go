//go:build linux

package hosts

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/internal/test/ports"
)

// httpGuideChecks use the functions of use/http-api.md, in the form of its console blocks.
const httpGuideChecks = `
$ touch rows/$OBJECTED rows/$RESTRICTED rows/$LEAVING; page $OBJECTED $RESTRICTED $LEAVING
Nora Berg
Customer …
Customer …
$ test "$(log_in nora@example.org)" = $OBJECTED && log_in ivo@example.org; log_in mia@example.org; log_in ''; log_in nonsense
unknown
unknown
unknown
unknown
$ page $(seq 1000) ${OBJECTED^^} | uniq -c
1000 Customer
…1 Nora Berg
$ TOKEN=wrong page $ADA; TOKEN=wrong log_in ada@example.org
Customer …
try again later
$ sign_up $FORM Ivo ivo@example.org; sign_up short Ivo new@example.org; sign_up $FORM Ivo nonsense; sign_up $FORM 'Grace Hopper' grace@example.org
/problems/value-taken email
the form has no key
/problems/schema email
/problems/erased
$ (commit() { false; }; sign_up $FORM 'Joan Clark' joan@example.org) || log_in joan@example.org; customers ''; customers '?!'
unknown
Ada King
Nora Berg
type more
$ test "$(sign_up $FORM 'Joan Clarke' joan@example.org)" = "$(log_in joan@example.org)" && echo corrected
corrected
$ before=$(ls rows | wc -l)
$ (commit() { touch rows/$1; (commit() { touch rows/$1; }; sign_up other-$FORM Winner race@example.org > winner); }; sign_up $FORM Loser race@example.org)
/problems/value-taken email
$ page $(log_in race@example.org); echo $(($(ls rows | wc -l) - before))
Winner
1
$ for i in $(seq 3); do
    sign_up $i-$FORM Twice twice$i@example.org & sign_up $i-$FORM Twice twice$i@example.org; wait
  done | sort | uniq -c | grep -cvE '^ *2 [0-9a-f-]{36}$'; echo $(($(ls rows | wc -l) - before - 1 - 3))
0
0
$ call GET /v1/subjects/$RESTRICTED '' -H 'Cloakroom-Purpose: display' | problem; edit $LEAVING $VERSION '{"display_name":"Mia"}' | problem
/problems/not-found
/problems/erased
$ VERSION=$(call GET /v1/subjects/$OBJECTED '' -H 'Cloakroom-Purpose: display' | jq -r .version)
$ for i in 1 2; do
    call PATCH /v1/subjects/$OBJECTED '{"fields":{"display_name":"Nora Dahl"}}' -H "If-Match: \"$VERSION\"" -H 'Idempotency-Key: repeated'
  done | uniq
{"id":"…","version":"…"}
$ call POST /v1/subjects/$LEAVING/erasure | jq -r .state; call DELETE /v1/subjects/$ADA | problem
scheduled
/problems/denied
$ NODES=$DOWN page $ADA; NODES=$PROXY page $ADA; DEADLINE=1 NODES=$DOWN log_in ada@example.org
Customer …
Customer …
try again later
$ for failed in $DOWN $PROXY/frozen; do
    for try in $(seq 20); do # on a stalled machine, a page rightly shows a label
      name=$(NODES="$failed $NODES" page $ADA); [[ $name = Customer* ]] || break
    done; echo $name
  done
Ada King
Ada King
$ SECONDS=0; NODES=$(seq -f "$PROXY/frozen/%g" 20) page $ADA; echo $((SECONDS < 20))
Customer …
1
$ (call() { echo asked >> calls; false; }; page $(seq 1001) | wc -l; cat calls)
1001
asked
$ SECONDS=0; DEADLINE=1 NODES=$PROXY/frozen call GET /v1/schema; echo $((SECONDS < 18))
{"type":"unreachable"}
1
$ NODES=$PROXY call POST /busy-for-an-hour
{"type":"unreachable"}
$ VERSION=$(call GET "/v1/subjects/$ADA?fields=display_name" '' -H 'Cloakroom-Purpose: display' | jq -r .version)
$ (edit $ADA $VERSION '{"display_name":"Ada King"}' > /dev/null && test -n "$INDEX" && INDEX=nonsense page $ADA)
Customer …
$ NODES=$PROXY call POST /busy-once
served
$ NODES=$DEV TOKEN=the-token-of-the-tests call DELETE /v1/subjects/$ADA | problem
/problems/denied
`

// The page is entered as written, in one shell. Only the ports differ, and the nodes do not lock their memory.
func TestTheHTTPGuideBuildsAShop(t *testing.T) {
	needsHTTPTools(t)
	addrs, err := ports.Free(4)
	must(t, err)
	r, blocks := pageInAFolder(t, "use/http-api.md", strings.NewReplacer("127.0.0.1:8200", addrs[0]))
	if len(blocks) != 3 || len(blocks["sh"]) != 2 {
		t.Fatal("the page has a block that nothing runs")
	}
	outside := r.folder
	r.folder = filepath.Join(outside, "shop")
	must(t, os.Mkdir(r.folder, 0o700))
	r.save(t, "schema.yaml", blocks["yaml"][0])
	dev := startLine(t, r, blocks["sh"][1], "--memory-limit 64MiB")
	startLine(t, r, blocks["sh"][0], "--listen "+addrs[0]).AwaitLine(t, "In the same folder", defaultTimeout)
	dev.AwaitLine(t, "ready http", defaultTimeout)
	shop := addCustomers(t, outside, addrs[0], addrs[1])
	proxy := httptest.NewServer(busyOnce(t))
	defer proxy.Close()
	r.env = append(r.env, shop.Env()...)
	r.env = append(r.env, "DOWN=http://"+addrs[3], "PROXY="+proxy.URL, "DEV="+regexp.MustCompile(`ready (http\S+)`).FindStringSubmatch(dev.Log())[1])

	entries := strings.Split("\n"+strings.Join(blocks["console"], "")+httpGuideChecks, "\n$ ")[1:]
	script := ""
	for _, entry := range entries {
		command, _ := splitEntry(entry)
		script += command + "\nprintf '\\0'\n"
	}
	stdout, stderr, _ := run(r.command("bash", "-c", script))
	outputs := strings.Split(stdout, "\x00")
	if stderr != "" || len(outputs) != len(entries)+1 {
		t.Fatalf("%d of %d commands ran\n%s", len(outputs)-1, len(entries), stderr)
	}
	for i, entry := range entries {
		command, want := splitEntry(entry)
		if got := strings.TrimSpace(outputs[i]); !regexp.MustCompile("^" + want + "$").MatchString(got) {
			t.Errorf("$ %s\ngot\n%s\nwant\n%s", command, got, want)
		}
	}
}

func TestTheHTTPAPIPageWorksAsWritten(t *testing.T) {
	needsHTTPTools(t)
	newGuideReader(t, t.TempDir()).follow(t, "use/http-api.md", strings.NewReplacer())
}

func needsHTTPTools(t *testing.T) {
	if os.Getenv("ROOT_ONLY") != "" {
		t.Skip("it does not take root")
	}
	for _, tool := range []string{"bash", "curl", "jq", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	t.Parallel()
}

// pageInAFolder returns a reader with an empty folder, and the code blocks of a page by their language.
// It leaves out the blocks below the heading "More calls", which follow runs.
func pageInAFolder(t *testing.T, page string, changes *strings.Replacer) (*guideReader, map[string][]string) {
	text, _, _ := strings.Cut(readText(t, "../../../docs/"+page), "\n## More calls\n")
	blocks := map[string][]string{}
	for _, block := range fenced.FindAllStringSubmatch(changes.Replace(text), -1) {
		blocks[block[1]] = append(blocks[block[1]], block[2])
	}
	dir := t.TempDir()
	return &guideReader{folder: dir, env: []string{
		"PATH=" + filepath.Dir(program(t, "")) + ":" + os.Getenv("PATH"), "RUNTIME_DIRECTORY=" + dir, "XDG_CONFIG_HOME=" + dir, "CLOAKROOM_CONTROL=control", "no_proxy=*",
	}}, blocks
}

// startLine starts the node of a page's command line, with further flags.
func startLine(t *testing.T, r *guideReader, line, flags string) *Process {
	p := start(t, r.command("bash", "-c", "exec "+strings.TrimSpace(line)+" --memory-lock off "+flags))
	t.Cleanup(func() { must(t, p.Stop(defaultTimeout)) }) // so that its child, which saves backups, ends before the folder is removed
	return p
}

// busyOnce answers the first request for /busy-once with 503, and fails the test if the second ignores Retry-After.
// /busy-for-an-hour always gets 503, paths under /frozen get no answer, and others get a proxy's error page.
func busyOnce(t *testing.T) http.HandlerFunc {
	var refused atomic.Pointer[time.Time]
	return func(w http.ResponseWriter, req *http.Request) {
		now := time.Now()
		switch {
		case strings.HasPrefix(req.URL.Path, "/frozen/"):
			hang(w, req)
		case req.URL.Path == "/busy-for-an-hour":
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusServiceUnavailable)
		case req.URL.Path != "/busy-once":
			http.Error(w, "<html>", http.StatusForbidden)
		case refused.CompareAndSwap(nil, &now):
			w.Header().Set("Retry-After", "2")
			w.WriteHeader(http.StatusServiceUnavailable)
		case now.Sub(*refused.Load()) < 2*time.Second:
			t.Error("the request was repeated before the time in Retry-After")
		default:
			fmt.Fprint(w, "served")
		}
	}
}
