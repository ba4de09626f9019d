package dumptest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/people"
	"cloakroom/internal/test/hosts"
	"cloakroom/internal/test/server"
)

const pageSize = 100

// pageTest gives each page people of its own, so that a finding names the page that has left it.
type pageTest struct {
	t        *testing.T
	node     *devNode
	crowd    *people.People
	drawn    uint64
	patterns Patterns
}

// newIDs returns pseudonyms that the node has not seen.
func (p *pageTest) newIDs(count int) (ids []cloakroom.Pseudonym) {
	for range count {
		ids = append(ids, p.crowd.ID(p.drawn))
		p.drawn++
	}
	return ids
}

// store deposits new people. members are further JSON members of each, with a comma behind them.
func (p *pageTest) store(count int, members string) []cloakroom.Pseudonym {
	ids := p.newIDs(count)
	p.node.store(p.t, batchOf(ids, members))
	return ids
}

func batchOf(ids []cloakroom.Pseudonym, members string) string {
	var items []string
	for _, id := range ids {
		items = append(items, fmt.Sprintf(`{"id":"%v",%s"fields":{"display_name":"Ada"}}`, id, members))
	}
	return `{"subjects":[` + strings.Join(items, ",") + `]}`
}

// createRenderer returns the token of a new principal that sees only the default domain.
func (p *pageTest) createRenderer() string {
	tokenFile := filepath.Join(p.t.TempDir(), "token")
	must(p.t, os.WriteFile(tokenFile, []byte(devToken), 0o600))
	create := exec.CommandContext(p.t.Context(), p.node.program, "principals", "create", "renderer", "--role", "renderer",
		"--field", "display_name", "--purpose", "any", "--addr", "unix:"+p.node.socket+"-n1.sock", "--token-file", tokenFile)
	return strings.TrimSpace(server.MustRun(p.t, create))
}

// send repeats a request until it succeeds, and want is in the answer.
func (p *pageTest) send(method, path, body, token, want string, headers ...string) {
	p.t.Helper()
	hosts.Await(p.t, time.Minute, func() error {
		status, _, err := p.node.exchange(p.t.Context(), method, path, body, token, []byte(want), headers...)
		if err == nil && status/100 != 2 {
			err = fmt.Errorf("%s %s: status %d", method, path, status)
		}
		return err
	})
}

// searchFor adds pseudonyms to the patterns, in binary and as text.
func (p *pageTest) searchFor(name string, ids []cloakroom.Pseudonym) {
	class := p.patterns.Class(name, len(cloakroom.Pseudonym{}))
	for _, id := range ids {
		p.patterns.Add(class, id[:])
		p.patterns.Add(class, id.AppendText(nil))
	}
}

// resolve asks for the ids until those of missing, and no others, are missing.
func (p *pageTest) resolve(ids, missing []cloakroom.Pseudonym, token, consistency string) {
	p.t.Helper()
	list := func(ids []cloakroom.Pseudonym) []byte {
		text, err := json.Marshal(ids)
		must(p.t, err)
		return text
	}
	body := fmt.Sprintf(`{"ids":%s,"fields":["display_name"]}`, list(ids))
	want := fmt.Sprintf(`"missing":%s`, list(missing))
	p.send(http.MethodPost, "/v1/resolve", body, token, want, "Cloakroom-Consistency", consistency)
}

// A page in which somebody is missing needs further lists of pseudonyms, and so does a batch that is refused in part.
// Under the lease a node reads its own replicas. A linearizable read asks the other nodes for the shards that they lead.
func TestPagesWithMissingPeopleLeaveNoPseudonyms(t *testing.T) {
	requireNodeDump(t)
	crowd, err := people.New(people.Config{Seed: 77})
	must(t, err)
	flags := []string{"--domain", "shop", "--ui"} // --ui opens the sockets for operators
	node := startNode(t, buildNode(t), nodeMode{nodes: 3, flags: flags})
	p := &pageTest{t: t, node: node, crowd: crowd}
	token := p.createRenderer()
	erased, restricted := p.store(1, ""), p.store(1, "")
	p.send(http.MethodDelete, fmt.Sprint("/v1/subjects/", erased[0]), "", devToken, "")
	p.send(http.MethodPatch, fmt.Sprint("/v1/subjects/", restricted[0], "/flags"), `{"restrictions":{"*":true}}`, devToken, "")

	var calls []func()
	for _, consistency := range []string{"lease", "linearizable"} {
		for _, c := range []struct {
			name    string
			missing []cloakroom.Pseudonym
		}{
			{"unknown people", p.newIDs(pageSize)},
			{"expired people", p.store(pageSize, `"ttl":"1s",`)},
			{"people of another domain", p.store(pageSize, `"domain":"shop",`)},
			{"one unknown person", p.newIDs(1)},
			{"an erased person", erased},
			{"a restricted person", restricted},
		} {
			ids := append(p.store(pageSize, ""), c.missing...)
			p.searchFor(fmt.Sprintf("pseudonyms of a page with %s (%s)", c.name, consistency), ids)
			calls = append(calls, func() { p.resolve(ids, c.missing, token, consistency) })
		}
	}
	refused := p.store(pageSize, `"domain":"shop",`)
	p.searchFor("pseudonyms of a refused batch", refused)
	for _, call := range calls {
		call()
	}
	p.send(http.MethodPost, "/v1/subjects/batch", batchOf(refused, ""), devToken, "/problems/conflict")
	p.patterns.Add(p.patterns.Class(control, len(devToken)), []byte(devToken))

	found, err := ScanCore(dumpOrSkip(t, p.node.PID(), "node"), &p.patterns)
	must(t, err)
	t.Logf("%d MiB: %v", found.MemoryBytes>>20, found.Memory)
	blind := true
	for _, c := range found.Memory {
		if c.Class == control {
			blind = false
		} else if c.Runs > pageSize/5 { // single ones remain on stacks
			t.Error(c)
		}
	}
	if blind {
		t.Error("the token on the command line was not found: the search is blind")
	}
}
