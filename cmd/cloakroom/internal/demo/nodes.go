package demo

import (
	"cmp"
	"net/http"
	"strconv"
)

// nodeView is one node in the template "nodes".
type nodeView struct {
	Number  int
	State   string
	CanKill bool
}

// nodes returns the nodes to show. A node can be killed from the page only while the cluster would survive that.
func (s *Shop) nodes() []nodeView {
	states := s.cfg.NodeStates()
	redundant := len(states) >= 3
	for _, state := range states {
		redundant = redundant && state == "alive"
	}
	views := make([]nodeView, len(states))
	for i, state := range states {
		views[i] = nodeView{Number: i + 1, State: state, CanKill: redundant}
	}
	return views
}

func (s *Shop) showNodes(w http.ResponseWriter, _ *http.Request) error {
	return s.render(w, "nodes", s.nodes())
}

// changeNode kills or restarts a node. The API cannot do that, so dev supplies a function for it.
func (s *Shop) changeNode(w http.ResponseWriter, r *http.Request) error {
	restart := r.PostFormValue("restart")
	number, err := strconv.Atoi(cmp.Or(restart, r.PostFormValue("kill")))
	if err != nil || number < 1 || number > len(s.cfg.NodeURLs) {
		return statusError{http.StatusBadRequest, "Give the number of a node to kill or to restart."}
	}
	if err := s.cfg.SetAlive(number, restart != ""); err != nil {
		return statusError{http.StatusConflict, "That did not work: " + err.Error()}
	}
	return s.showNodes(w, r)
}
