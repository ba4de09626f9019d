package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/jwttest"
)

// jwtOfMachine returns a JWT whose sub differs from machine to machine, as on Fly.io.
func jwtOfMachine(key *jwttest.Key, audience, app, machine string) string {
	return key.Sign(fmt.Sprintf(`{"alg":"ES256","kid":%q}`, key.ID), fmt.Sprintf(`{"iss":%q,"aud":%q,"sub":"acme:%s:%s","app_name":%[3]q,"exp":%[5]d}`,
		jwttest.Iss, audience, app, machine, time.Now().Add(3*time.Hour).Unix()))
}

func TestAServiceMovesToAJWTClaimThatAllItsMachinesShare(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		h, key := mustStart(t, withOperators, withShop, withClock(&wall)), jwttest.NewKey("1")
		id, own := h.deposit(ada).ID, h.node.DirectoryView().Audience()
		h.createWithApprovals(2, rendererGrant())
		h.wantRequest(h.setPlatform(platformWith("a", key)), `the audience "`+own, `claim "sub" identifies`)
		h.withApproval(h.setPlatform(platformWith("a", key)))
		h.wantRequest(h.bindTo("renderer", "a/acme:shop:*"), "no wildcard")
		h.withApproval(h.bindTo("renderer", "a/acme:shop:one"))
		one, two := jwtOfMachine(key, own, "shop", "one"), jwtOfMachine(key, own, "shop", "two")
		h.resolveWith(one, id).want(t, 200, "")
		h.resolveWith(two, id).want(t, 401, "unauthenticated")

		byApp := platformWith("a", key)
		byApp.Claim = "app_name"
		if err := h.setPlatform(byApp)(); !strings.Contains(fmt.Sprint(err), "such as renderer") {
			t.Errorf("another claim for a bound platform: %v", err)
		}
		byApp.Name = "b"
		h.withApproval(h.setPlatform(byApp))
		h.wantRequest(h.bindTo("renderer", "b/shop"), `"shop" in the claim "app_name"`)
		h.withApproval(h.bindTo("renderer", "b/shop"))
		wall.advance(time.Hour) // the first binding ends, under which the node remembers one JWT
		h.resolveWith(one, id).want(t, 200, "")
		h.resolveWith(two, id).want(t, 200, "")
		h.resolveWith(jwtOfMachine(key, own, "shopping", "two"), id).want(t, 401, "unauthenticated")

		byApp.Audience = "api://a"
		h.withApproval(h.setPlatform(byApp))
		h.resolveWith(two, id).want(t, 401, "unauthenticated")
		moreKeys := h.setPlatform(platformWith("b", key, jwttest.NewKey("2")))
		h.wantRequest(moreKeys, `the audience "api://a"`, "any other service", `claim "app_name" identifies`, "no stranger")
		h.withApproval(moreKeys)
		h.resolveWith(jwtOfMachine(key, "api://a", "shop", "two"), id).want(t, 200, "")
	})
}

func TestAnAudienceAndAJWTClaimOutlastARestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		key := jwttest.NewKey("1")
		p := platformWith("fly", key)
		p.Audience, p.Claim = "api://a", "app_name"
		s := newCluster(t, options{disk: "continuous"})
		s.bindWeb(p)
		id := s.deposit(ada).ID
		restored := s.restore(takeBackup(t, s.node, sysapi.BackupOrder{})).accept()
		restored.resolveWith(jwtOfMachine(key, "api://a", "web", "one"), id).want(t, 200, "")
		restored.resolveWith(s.jwtOfWeb(key, time.Hour), id).want(t, 401, "unauthenticated")
	})
}

func TestAKeyThatIsPublishedAfterItsFirstJWTWorksWithinTenSeconds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, first, late := mustStart(t), jwttest.NewKey("1"), jwttest.NewKey("2")
		platform := serveKeys(t, first)
		h.bindWeb(platform.entry)
		id, jwt := h.deposit(ada).ID, h.jwtOfWeb(late, time.Hour)
		before := platform.fetches.Load()
		h.resolveWith(jwt, id).want(t, 503, "directory-stale")
		for range 25 {
			<-time.After(time.Second)
			h.resolveWith(jwt, id).want(t, 401, "unauthenticated")
		}
		if fetches := platform.fetches.Load() - before; fetches != 3 {
			t.Errorf("%d fetches in 25 seconds", fetches)
		}
		platform.keys.Store(jwttest.Set(first, late))
		<-time.After(10 * time.Second)
		h.resolveWith(jwt, id).want(t, 200, "")
	})
}
