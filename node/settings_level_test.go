package node_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// A set-up script names the highest level of the release that it was written for.
func TestALevelBelowTheFirstOneIsAcceptedAndChangesNothing(t *testing.T) {
	for _, test := range []struct {
		first             int
		accepted, refused []int
	}{
		{first: 9, accepted: []int{0, 7, 8}},
		{first: 8, accepted: []int{0, 7}, refused: []int{8}},
		{first: 7, refused: []int{6, 7, 8}},
	} {
		t.Run(fmt.Sprint("founded at ", test.first), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				set := func(s *testCluster, level int) error {
					return s.node.Operators().ChangeSetting(t.Context(), "operator", "level", fmt.Sprint(level))
				}
				check := func(s *testCluster) {
					t.Helper()
					for _, level := range test.accepted {
						if err := set(s, level); err != nil {
							t.Errorf("level %d: %v", level, err)
						}
					}
					for _, level := range test.refused {
						if err := set(s, level); !errors.Is(err, cloakroom.ErrConflict) {
							t.Errorf("level %d: got %v, want a conflict", level, err)
						}
					}
					if got := s.node.DirectoryView().Settings.Level; got != directory.Level {
						t.Errorf("the level is %d, want %d", got, directory.Level)
					}
				}
				s := newCluster(t, options{disk: "continuous", level: &test.first})
				s.must(set(s, directory.Level))
				check(s)
				check(s.restore(takeBackup(t, s.node, sysapi.BackupOrder{})))
			})
		})
	}
}

func TestTheAnswerToALowerLevelHasThePresentLevel(t *testing.T) {
	t.Parallel()
	h := mustStart(t, func(cfg *node.Config) { grantTo(cfg, "operator", directory.Operate) })
	e := exchangeWith(t, h.operatorTransport(), "token-operator", "POST", "/v1/sys/settings/level", `{"value":"7"}`)
	var got sysapi.Setting
	err := json.Unmarshal([]byte(e.Answer), &got)
	if want := (sysapi.Setting{Name: "level", Value: fmt.Sprint(directory.Level)}); err != nil || got != want {
		t.Errorf("got %d, %+v, %v, want %+v", e.Status, got, err, want)
	}
}
