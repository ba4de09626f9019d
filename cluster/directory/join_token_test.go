package directory

import (
	"fmt"
	"slices"
	"testing"

	"cloakroom/internal/actions"
)

// withOperator returns a cluster at a level, with the principal that makes the join tokens of [token].
func withOperator(t *testing.T, level uint32) *feeder {
	t.Helper()
	l := &feeder{Machine: New(), t: t}
	founding := initCommand(1)
	founding.Init.Settings.Level = level
	founding.Init.Settings.SinglePerson = true
	l.want(Done, founding)
	l.want(Done, putWith("access-1", 1, actions.Access))
	l.want(Done, putWith("operator", 2, actions.Operate))
	return l
}

func putWith(name string, credential byte, allowed ...actions.Action) *Command {
	return &Command{PutPrincipal: &Principal{Name: name, Credential: Digest{31: credential}, Grant: Grant{Actions: allowed, Form: FormPlain}}}
}

func TestAJoinTokenEndsWithItsMakersAccess(t *testing.T) {
	rotate := func(overlap int64) *Command {
		return &Command{RotateToken: &RotateToken{Name: "operator", Credential: Digest{31: 3}, OverlapSec: overlap, By: "access-1", At: 5}}
	}
	endOld := &Command{EndOldTokens: &EndOldTokens{Name: "operator", By: "access-1"}}
	tests := map[string]struct {
		changes []*Command
		want    Code
	}{
		"revoked":             {[]*Command{{RevokePrincipal: &RevokePrincipal{Name: "operator"}}}, NotFound},
		"suspended":           {[]*Command{{SuspendPrincipal: &SuspendPrincipal{Name: "operator", Suspended: true}}}, NotFound},
		"no longer operates":  {[]*Command{putWith("operator", 2, actions.Status)}, NotFound},
		"token replaced":      {[]*Command{rotate(0)}, NotFound},
		"old token ended":     {[]*Command{rotate(60), endOld}, NotFound},
		"old token lasts":     {[]*Command{rotate(60)}, Done},
		"more actions":        {[]*Command{putWith("operator", 2, actions.Operate, actions.Status)}, Done},
		"another one revoked": {[]*Command{putWith("other", 4, actions.Operate), {RevokePrincipal: &RevokePrincipal{Name: "other"}}}, Done},
	}
	for name, tt := range tests {
		for level, want := range map[uint32]Code{10: Done, 11: tt.want} {
			t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				l := withOperator(t, level)
				l.want(Done, token(1))
				l.want(Done, token(2))
				l.want(Done, use(2, "n3"))
				before := l.Load()
				tokens := slices.Clone(before.JoinTokens)
				for _, change := range tt.changes {
					l.want(Done, change)
				}
				l.want(want, use(1, "n2"))
				l.want(Used, use(2, "n4")) // a second use is still reported as a theft
				if !slices.Equal(before.JoinTokens, tokens) {
					t.Error("an earlier view has changed")
				}
			})
		}
	}
}

func TestAJoinTokenFromBeforeARemovalDoesNotBringTheNodeBack(t *testing.T) {
	for level, want := range map[uint32]Code{10: Done, 11: Expired} {
		l := withOperator(t, level)
		for n := range byte(3) {
			l.want(Done, token(n+1))
			l.want(Already, token(n+1))
		}
		l.want(Done, use(1, "n2"))
		l.want(Done, removal("n2", false))
		l.want(want, use(2, "n2"))
		if want == Done {
			continue
		}
		l.want(Expired, use(2, "m2")) // the same key
		l.want(Done, token(4))
		l.want(Done, use(4, "n2"))

		l.want(Done, removal("n2", false))
		replacement := use(3, "n2")
		replacement.UseJoinToken.Node.Key = Digest{9}
		l.want(Done, replacement)
	}
}
