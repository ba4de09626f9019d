package node_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/server"
	"cloakroom/node"
	"cloakroom/node/audit"
)

func idOf(t *testing.T, text string) cloakroom.Pseudonym {
	t.Helper()
	id, err := cloakroom.ParsePseudonym([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// wantReaders asks who has read somebody. It asks again while a stall causes other gaps.
func (h *testNode) wantReaders(id, gap string, want ...string) {
	h.t.Helper()
	var got sysapi.Readers
	defer func() {
		if h.t.Failed() {
			h.t.Logf("last answer: %+v", got)
		}
	}()
	await(h.t, "the only gap is "+gap, func() bool {
		got = h.node.Trail().Readers(h.t.Context(), idOf(h.t, id), time.Time{}, time.Time{})
		return got.Complete == (gap == "") && len(got.Gaps) <= 1 && strings.Contains(fmt.Sprint(got.Gaps), gap)
	})
	var names []string
	for _, r := range got.Reads {
		names = append(names, r.Principal+"@"+r.Address)
	}
	if names = slices.Compact(names); !slices.Equal(names, want) {
		h.t.Errorf("readers: got %v, want %v", names, want)
	}
}

func TestReadersAreFoundOnAllNodesUnderAllPseudonyms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		nodes := mustStartCluster(t, 3, func(cfg *node.Config) {
			withTwoShops(cfg)
			cfg.Shards, cfg.AuditFile, cfg.AuditMaxSize = 1, filepath.Join(dir, cfg.Name, "audit.log"), 1000
		})
		h := nodes[0]
		first := h.upsert(201, upsertBody("ada", "shop", "Ada"), "Idempotency-Key", "1").ID
		secondary := h.upsert(201, upsertBody("ada", "clinic", "Ada"), "Idempotency-Key", "2").ID
		unread := h.deposit(ada).ID
		nodes[1].resolveLatest([]string{first, unread}, `["display_name"]`, asShop...) // unread is of another domain
		nodes[2].resolveLatest([]string{secondary}, `["display_name"]`, asClinic...)
		both := []string{"shop@127.0.0.1", "clinic@127.0.0.1"}
		h.wantReaders(first, "", both...)
		h.wantReaders(secondary, "", both...)
		h.wantReaders(unread, "")
		h.wantReaders(newID(), "nobody has this id")

		await(t, "the clinic has seen its own pseudonym, and the log of its node can be exported", func() bool {
			seen := h.node.Trail().Seen(t.Context(), "clinic", time.Time{}, time.Time{}, nil)
			list, _ := h.node.Trail().Export(t.Context(), sysapi.AuditExport{Node: "n3"})
			log := ""
			for _, file := range list.Files {
				piece, _ := h.node.Trail().Export(t.Context(), sysapi.AuditExport{Node: "n3", File: file})
				log += string(piece.Data)
			}
			return seen.Complete && len(seen.People) == 1 && seen.People[0].ID == secondary && strings.Contains(log, `"clinic"`) && !strings.Contains(log, secondary)
		})

		h.callWithRetry("DELETE", "/v1/subjects/"+first, "").want(t, 200, "")
		h.wantReaders(first, "", both...)
		h.wantReaders(secondary, "", both...)

		pieces := h.takePieces("n3")
		if h.returnPiece(pieces[0]) == nil {
			t.Error("a node has stored a copy of a member's log")
		}
		nodes[2].crash()
		h.wantReaders(first, "n3 the node did not answer", both[0])
		await(t, "n3 is removed", func() bool { return h.node.RemoveDead(t.Context(), "n3") == nil })
		h.wantReaders(first, "n3 the node was removed", both[0])
		h.returnLog(pieces)
		h.wantReaders(first, "n3 any entries between", both...)
		if err := os.RemoveAll(filepath.Join(dir, "n1", "audit-removed")); err != nil {
			t.Fatal(err)
		}
		files := server.ReadFiles(t, os.DirFS(filepath.Join(dir, "n3")))
		if err := os.CopyFS(filepath.Join(dir, "n2", "audit-removed", "n3"), files); err != nil {
			t.Fatal(err)
		}
		h.wantReaders(first, "", both...)
	})
}

func TestTheLogsAreIndexedInTheBackground(t *testing.T) {
	bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		h := mustStart(t, withTwoShops, func(cfg *node.Config) {
			cfg.Shards, cfg.AuditFile, cfg.AuditMaxSize = 1, filepath.Join(dir, "audit.log"), 400_000
		})
		first := h.upsert(201, upsertBody("ada", "shop", "Ada"), "Idempotency-Key", "1").ID
		secondary := h.upsert(201, upsertBody("ada", "clinic", "Ada"), "Idempotency-Key", "2").ID
		h.resolveLatest([]string{secondary}, `["display_name"]`, asClinic...)
		for range 2 {
			if err := h.node.Trail().Write(t.Context(), &audit.Entry{Action: "deposit"}, make([]cloakroom.Pseudonym, 12_000)); err != nil {
				t.Fatal(err)
			}
		}
		h.resolveLatest([]string{first}, `["display_name"]`, asShop...)
		indexed := func() bool {
			sections, _ := filepath.Glob(filepath.Join(dir, "audit-index", "*", "*.0"))
			return len(sections) == 1
		}
		awaitSlowly(t, "the rotated file is indexed", indexed)
		rotate(t, h.node)
		h.awaitEpoch(2)
		h.callWithRetry("DELETE", "/v1/subjects/"+first, "").want(t, 200, "")

		// Somebody copies the whole folder, as for a removed node, and edits both logs.
		rotated := filepath.Join(dir, "audit.log.000000001")
		text, _ := os.ReadFile(rotated)
		server.Must(t, os.WriteFile(rotated, bytes.ReplaceAll(text, []byte(`"people"`), []byte(`"nobody"`)), 0o600))
		server.Must(t, os.CopyFS(filepath.Join(dir, "audit-removed", "n2"), server.ReadFiles(t, os.DirFS(dir))))
		h.wantReaders(first, "", "clinic@127.0.0.1", "shop@127.0.0.1")
		if err := errors.Join(os.Remove(rotated), os.RemoveAll(filepath.Join(dir, "audit-removed"))); err != nil {
			t.Fatal(err)
		}
		h.wantReaders(first, "are missing", "shop@127.0.0.1")
		awaitSlowly(t, "the index has gone with its file", func() bool { return !indexed() })
	})
}

func (h *testNode) historyOf(d deposited) []sysapi.HistoryEntry {
	return h.node.Trail().History(h.t.Context(), idOf(h.t, d.ID), sysapi.ReadersQuery{}).History
}

func TestTheHistoryListsTheFieldsThatAWriteClears(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) { cfg.Schema = cfg.Schema[:3] })
		g, browser := h.mint(`"write":true,"provisional":true,"fields":["display_name","email"]`), h.browserListener()
		d := deposited{ID: g.ID}
		want := func(cleared string) {
			t.Helper()
			if history := h.historyOf(d); strings.Join(history[len(history)-1].Cleared, " ") != cleared {
				t.Errorf("the history ends with %+v, want it to clear %q", history[len(history)-1], cleared)
			}
		}
		browser.browserDeposit(g, withEmail("ada@example.org")).want(t, 201, "")
		want("")
		browser.browserDeposit(g, withName("Ada")).want(t, 200, "")
		want("email")
		h.wantClaim("claimed", d)
		h.callSubject("PUT", d, "", ada).want(t, 200, "")
		want("phone")
		h.callSubject("PATCH", d, "", withName("Grace")).want(t, 200, "")
		want("")
		h.callSubject("PATCH", d, "", `{"fields":{"email":null}}`).want(t, 200, "")
		want("email")
		with := func(d deposited, body string) string { return `{"id":"` + d.ID + `",` + body[1:] }
		people := only(deposited{ID: newID()}, h.deposit(ada), d)
		h.depositAll([]string{with(people[0], withName("New")), with(people[1], ada), with(people[2], withName("Ada"))})
		for i, cleared := range []string{"", "phone", "email phone"} {
			d = people[i]
			want(cleared)
		}
		h.tie(d, sourceMember(issuer, "a")).want(t, 200, "")
		h.post("", 200, upsertBody("a", "", "Ada"))
		want("")
		h.upsert(200, upsertBody("a", "", "Ada"))
		want("email phone")
	})
}

// A node of 0.12.0 drops the rows of a response that does not confirm what it has asked for.
func TestTheResponseToAnotherNodeConfirmsEachPartOfItsRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const request = `{"Query":{"History":true,"Changes":true},"Limit":1,"Within":1000000000,"Timed":true,"Addresses":true}`
		got := must[[]byte](t)(mustStart(t).node.Trail().Serve(t.Context(), []byte("\x01"+request)))
		if want := `"History":true,"Changes":true,"Timed":true,"Addresses":true`; !strings.Contains(string(got), want) {
			t.Errorf("got %s, want %s in it", got, want)
		}
	})
}
