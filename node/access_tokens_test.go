package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func TestOldTokenLosesItsStreamButKeepsIdempotencyKeys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		h := mustStart(t, withClock(&wall))
		tokens, name := h.node.Operators(), h.node.DirectoryView().Principals[0].Name
		post := func(token string) response {
			return h.call("POST", "/v1/subjects", ada, "Authorization", "Bearer "+token, "Idempotency-Key", "k")
		}
		first, old := post(allToken).want(t, 201, "").body, allToken
		for next, end := range map[string]func(){
			"by-the-clock": func() { wall.advance(time.Hour) },
			"by-command":   func() { retryCommand(t, func() error { return tokens.EndOld(t.Context(), name, name) }) },
		} {
			rotate := sync.OnceFunc(func() {
				retryCommand(t, func() error {
					_, err := tokens.Rotate(t.Context(), name, name, sysapi.Rotation{TokenHash: withTokenHash(rendererGrant(), next).TokenHash, Overlap: "1h"})
					return err
				})
				if post(old).want(t, 201, "").body != first || post(next).want(t, 201, "").body != first {
					t.Error("a repeated deposit made another subject")
				}
				end()
			})
			err := h.clientWith(old, nil).Events(t.Context(), client.Watch{}, func(client.Event) error { rotate(); return nil })
			if !errors.Is(err, cloakroom.ErrUnauthenticated) {
				t.Errorf("the stream ended with %v", err)
			}
			post(old).want(t, 401, "unauthenticated")
			post(next).want(t, 201, "")
			old = next
		}
	})
}

func TestATokenLearnsWhatItMayDoAndNothingElse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withDelayed(0), func(cfg *node.Config) {
			cfg.Principals = append(cfg.Principals, node.Principal{Name: "desk", Token: []byte("token-desk"), Grant: directory.Grant{
				Actions: []actions.Action{actions.Resolve}, Fields: []cloakroom.FieldNumber{2}, Form: directory.FormPlain, RequireActor: true}})
		})
		h.call("GET", "/v1/token", "", asDelayed...).want(t, 200, "").
			wantText(t, `{"principal":"delayed","actions":["deposit","update","schedule-erase"],"fields":["`)
		h.call("GET", "/v1/token", "", "Authorization", "Bearer token-desk").want(t, 200, "").
			wantText(t, `{"principal":"desk","actions":["resolve"],"fields":["display_name"],"require_actor":true}`)
		if got := entriesOf(h, "desk", "ok"); got != 1 {
			t.Errorf("the call has %d audit entries, want 1", got)
		}
		h.call("GET", "/v1/token", "", "Authorization", "Bearer unknown").want(t, 401, "unauthenticated")
	})
}

func TestOnlyOneExchangeOfACodeWins(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		const code = "a-code-for-one-use"
		grant := withTokenHash(sysapi.Grant{Name: "probe", Actions: []string{"status"}, Wrap: "1h"}, code)
		codeFile := filepath.Join(t.TempDir(), "code")
		if _, err := h.node.Operators().Ask(t.Context(), "access-1", grant); err != nil || os.WriteFile(codeFile, []byte(code), 0o600) != nil {
			t.Fatal("no code", err)
		}
		h.call("GET", "/v1/sys/status", "", "Authorization", "Bearer "+code).want(t, 401, "unauthenticated")
		h.call("POST", "/v1/token", "", "Cloakroom-Token-Hash", grant.TokenHash).want(t, 401, "unauthenticated") // a token is no code
		h.call("POST", "/v1/token", "", "Authorization", "Bearer "+code, "Cloakroom-Token-Hash", "").want(t, 400, "malformed")

		// Two machines race, each with three processes that share a file.
		c := h.clientWith("none", func(cfg *client.Config) { cfg.Total = time.Minute })
		files := [...]string{codeFile + ".a", codeFile + ".b"}
		var won [2]atomic.Int32
		var all sync.WaitGroup
		for i := range 6 {
			all.Go(func() {
				if _, err := c.TokenFromCode(t.Context(), codeFile, files[i%2]); err == nil {
					won[i%2].Add(1)
				} else if !errors.Is(err, cloakroom.ErrConflict) {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if a, b := won[0].Load(), won[1].Load(); a+b != 3 || a != 0 && b != 0 {
			t.Fatalf("%d and %d processes got a token, want 3 and 0", a, b)
		}
		winner := files[won[1].Load()/3]
		if err := os.Rename(winner, winner+".pending"); err != nil { // as if the answer was lost
			t.Fatal(err)
		}
		token, err := c.TokenFromCode(t.Context(), codeFile, winner)
		if err == nil {
			_, err = h.clientWith("none", func(cfg *client.Config) { cfg.Token = token }).Status(t.Context())
		}
		if err != nil {
			t.Error(err)
		}
		h.call("GET", "/v1/sys/status", "", "Authorization", "Bearer "+code).want(t, 401, "unauthenticated")
		for want, text := range map[string]string{
			"cloakroom_codes_reused 1": h.call("GET", "/metrics", "").want(t, 200, "").body,
			`"outcome":"code-reused"`:  h.node.AuditLines(),
			"code was used twice":      h.logs.String(),
		} {
			if !strings.Contains(text, want) || strings.Contains(text, code) {
				t.Errorf("want %s, and not the code", want)
			}
		}
	})
}
