package node_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"cloakroom"
)

func TestAJoinTokenOfARevokedOperatorLetsNobodyIn(t *testing.T) {
	for _, level := range []int{10, 11} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newCluster(t, options{disk: "continuous", level: &level})
				token := s.token()
				retryCommand(t, func() error { return s.node.Operators().Revoke(t.Context(), "access", "operator") })
				err := s.run(s.joinerConfig("n2", token)).waitFailed()
				if !errors.Is(err, cloakroom.ErrJoinToken) || !strings.Contains(err.Error(), "join-token create") {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}

func TestARemovedNodeDoesNotReturnWithASpareJoinToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		s.giveJoinToken("n3")
		s.kill("n3")
		retryCommand(t, func() error { return s.node.Operators().Remove(t.Context(), "operator", "n3", true) })
		refused := s.start("n3")
		if err := refused.waitFailed(); !errors.Is(err, cloakroom.ErrJoinToken) || !strings.Contains(err.Error(), "before this node's removal") {
			t.Fatalf("got %v", err)
		}
		refused.close()
		s.giveJoinToken("n3")
		s.start("n3").waitReady()
	})
}
