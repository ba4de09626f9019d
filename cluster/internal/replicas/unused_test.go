package replicas

import "testing"

func TestALogIsRemovedOnlyWhenItsShardCannotNeedIt(t *testing.T) {
	for name, c := range map[string]struct {
		facts logFacts
		want  logAction
	}{
		"its replica has moved":                 {logFacts{current: true, majority: true, leader: true}, removeLog},
		"it has moved since a recovery":         {logFacts{current: true, loss: true, majority: true, leader: true}, removeLog},
		"the loss was accepted":                 {logFacts{majority: true, leader: true}, removeLog},
		"the recovery has used it":              {logFacts{seed: true, loss: true, majority: true, leader: true}, removeLog},
		"the recovery has not used it":          {logFacts{loss: true, majority: true, leader: true}, setAsideLog},
		"the shard is stopped":                  {logFacts{current: true}, setAsideLog},
		"the shard has stopped since it seeded": {logFacts{seed: true, loss: true}, setAsideLog},
		"the shard elects a leader":             {logFacts{current: true, majority: true}, leaveLog},
		"leaving replicas make the majority":    {logFacts{current: true, leader: true}, leaveLog},
		"a recovery may be reading it":          {logFacts{seeding: true, loss: true, majority: true, leader: true}, leaveLog},
		"its replica still runs":                {logFacts{running: true, current: true, majority: true, leader: true}, leaveLog},
	} {
		if got := c.facts.action(); got != c.want {
			t.Errorf("%s: got action %d, want %d", name, got, c.want)
		}
	}
}
