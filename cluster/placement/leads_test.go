package placement_test

import (
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

// n1 is draining and leads the shard, whose other voters are n2 and n3. n4 has joined, and has no vote yet.
func TestADrainingLeaderHandsOverToAHealthyVoterOrElseASlowOne(t *testing.T) {
	for _, tt := range []struct{ n2, n3, want string }{
		{"up", "up", "n2"},
		{"dead", "up", "n3"},
		{"slow", "up", "n3"},
		{"draining", "up", "n3"},
		{"without leaders", "up", "n3"},
		{"dead", "slow", "n3"},
		{"without leaders", "slow", "n3"},
		{"slow", "slow", "n2"},
		{"dead", "without leaders", ""},
		{"draining", "dead", ""},
	} {
		w := zonedCluster(t, 1, "n2", "n3")
		settle(t, w)
		w.Apply(w.Join(w.View(), "n4"))
		n4, _ := w.View().Node("n4")
		w.Apply(w.Add(w.View(), 1, n4))
		health := seen(w.View(), nil, nil)
		health.Slow = map[string]bool{}
		for name, kind := range map[string]string{"n1": "without leaders", "n2": tt.n2, "n3": tt.n3} {
			health.Alive[name], health.Slow[name] = kind != "dead", kind == "slow"
			if kind == "draining" || kind == "without leaders" {
				w.Apply(&directory.Command{DrainNode: &directory.DrainNode{Name: name, LeadersOnly: kind != "draining"}})
			}
		}
		got, _ := placement.NextLead(w.View(), health, map[directory.GroupID]string{1: "n1"}, nil)
		if got.To != tt.want {
			t.Errorf("n2 is %s, and n3 %s: got %q, want %q", tt.n2, tt.n3, got.To, tt.want)
		}
	}
}
