//go:build linux

package hosts

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Every number passes to another person after the backup. Then one of two shards goes back to the backup.
func TestIntegrationDuplicateUniqueValuesAreListedAfterAShardRestore(t *testing.T) {
	integration(t)
	t.Parallel()
	f := newFleet(t, nil)
	f.ExtraConfig = "audit: { file: %s-audit.log }"
	n1 := f.startCluster(2, "n1")
	n1.declareFields()
	n1.Do("auditor", "domains", "create", "shop")
	worker := f.Principal(n1, "worker", workerGrant...)
	officer := f.Principal(n1, "officer", "--action", "rights", "--all-fields", "--all-domains")
	const people = 64
	id := func(i int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", i) }
	send := func(token, method, path, body string, want int) []byte {
		t.Helper()
		a := n1.sendWithRetry(f.operators, token, method, path, body)
		if a.code != want {
			t.Fatalf("%s %s: got %v, want %d", method, path, a, want)
		}
		return a.body
	}
	phone := func(i int) string {
		return fmt.Sprintf(`{"fields":{"email":"ada@example.org","phone":"+4930123%04d"}}`, i)
	}
	for i := range people {
		send(worker, "PUT", "/v1/subjects/"+id(i), phone(i), 201)
	}
	file := filepath.Join(f.Dir, "backup.tar")
	n1.Do("operator", "backup", "save", file)
	for i := range people {
		send(worker, "PATCH", "/v1/subjects/"+id(i), phone(people+i), 200)
		send(worker, "PUT", "/v1/subjects/"+id(people+i), phone(i), 201)
		send(officer, "PATCH", "/v1/subjects/"+id(i)+"/flags", `{"restrictions":{"*":true}}`, 200)
	}
	rcpt := startRelay(t, f, "n1")
	n1.stop()
	n1.corruptLog("shards")
	n1.restart()
	n1.awaitOutput("is lost for good", "health")
	var answers [32]string
	var all sync.WaitGroup
	for i := range answers {
		all.Go(func() { answers[i] = fmt.Sprint(rcpt(id(people + i)))[:3] })
	}
	all.Wait()
	if !slices.Contains(answers[:], "451") || slices.Contains(answers[:], "550") {
		t.Errorf("the relay answers %v for people of whom some are in a lost shard", answers)
	}
	n1.recover("--from", file)
	n1.Do("operator", "shards", "accept-loss", "--yes")

	for _, token := range []string{worker, f.Principal(n1, "one-domain", "--action", "rights", "--all-fields"),
		f.Principal(n1, "one-field", "--action", "rights", "--field", "email", "--all-domains")} {
		send(token, "GET", "/v1/duplicates", "", 403)
	}
	n1.follow("list them with `cloakroom duplicates`", func(string) {
		var list struct{ Duplicates []struct{ IDs []string } }
		must(t, json.Unmarshal(send(officer, "GET", "/v1/duplicates", "", 200), &list))
		first := list.Duplicates[0].IDs[0]
		n1.awaitOutput(fmt.Sprintf("phone has duplicates (shared values: %d, people who have them: %d)", len(list.Duplicates), 2*len(list.Duplicates)), "status")
		printed := f.Do("duplicates", "--addr", n1.URL(), "--token-file", f.token("officer"))
		if strings.Count(printed, "\n") != len(list.Duplicates) || !strings.Contains(printed, first) || strings.Contains(printed, "+49") {
			t.Errorf("got %v, and the command prints:\n%s", list, printed)
		}
		if history, _, _ := n1.As("auditor", "audit", "query", "--subject", first); !strings.Contains(history, "duplicates") {
			t.Errorf("the audit log says:\n%s", history)
		}
		for i, d := range list.Duplicates {
			send(worker, "PATCH", "/v1/subjects/"+d.IDs[1], phone(2*people+i), 200)
		}
	})
	n1.awaitHealthy()
}
