package operator

import (
	"net/http"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/internal/httpspec"
)

// route describes one call. {name} in its path matches a well-formed name, such as a node's or a principal's.
type route struct {
	method, path string
	name         string // the route's action in the audit log
	any          []Action
	anyToken     bool // takes the token of every principal, whatever its actions
	change       bool // recorded before and after
	body         bool
	query        bool
	probe        bool // a health check, which OPTIONS runs too
	serve        func(*exchange) (any, error)
}

// reply is an answer whose body is already encoded.
type reply struct {
	status int
	kind   string // Content-Type
	body   []byte
}

// routes returns the routes of every interface that the Config has.
func (s *Server) routes() []route {
	list := slices.Clone(healthRoutes[:])
	if s.cfg.Callers != nil {
		list = append(list, callerRoutes[:]...)
	}
	if s.cfg.Keys != nil {
		list = append(list, keyRoutes[:]...)
	}
	if s.cfg.Rotations != nil {
		list = append(list, rotationRoutes[:]...)
	}
	if s.cfg.Rekeys != nil {
		list = append(list, rekeyRoutes[:]...)
	}
	if s.cfg.Members != nil {
		list = append(list, memberRoutes[:]...)
	}
	if s.cfg.Joins != nil {
		list = append(list, joinRoutes[:]...)
	}
	if s.cfg.Moves != nil {
		list = append(list, moveRoutes[:]...)
	}
	if s.cfg.Seals != nil {
		list = append(list, sealRoutes[:]...)
	}
	if s.cfg.Rights != nil {
		list = append(list, rightsRoutes[:]...)
	}
	if s.cfg.Reinstater != nil {
		list = append(list, reinstateRoutes[:]...)
	}
	if s.cfg.Budgets != nil {
		list = append(list, budgetRoutes[:]...)
	}
	if s.cfg.Grants != nil {
		list = append(list, grantRoutes[:]...)
	}
	if s.cfg.Approvals != nil {
		list = append(list, approvalRoutes[:]...)
	}
	if s.cfg.Tokens != nil {
		list = append(list, tokenRoutes[:]...)
	}
	if s.cfg.PrincipalLister != nil {
		list = append(list, principalListRoutes[:]...)
	}
	if s.cfg.Domains != nil {
		list = append(list, domainRoutes[:]...)
	}
	if s.cfg.Settings != nil {
		list = append(list, settingRoutes[:]...)
	}
	if s.cfg.Logs != nil {
		list = append(list, logRoutes[:]...)
	}
	if s.cfg.Canaries != nil {
		list = append(list, canaryRoutes[:]...)
	}
	if s.cfg.Trail != nil {
		list = append(list, trailRoutes[:]...)
	}
	if s.cfg.Backups != nil {
		list = append(list, backupRoutes[:]...)
	}
	if s.cfg.Recovery != nil {
		list = append(list, recoveryRoutes[:]...)
	}
	return list
}

// find returns the route of a request, the name in its path, and the methods that the path allows.
func (s *Server) find(r *http.Request) (found *route, name string, allow []string) {
	path := httpspec.Path(r)
	for i := range s.table {
		candidate := &s.table[i]
		named, fits := match(candidate.path, path)
		if !fits {
			continue
		}
		allow = append(allow, candidate.method)
		if found == nil && candidate.takes(r.Method) {
			found, name = candidate, named
		}
	}
	return found, name, allow
}

func (r *route) needsToken() bool { return len(r.any) > 0 || r.anyToken }

func (r *route) takes(method string) bool {
	return method == r.method || method == http.MethodHead && r.method == http.MethodGet || method == http.MethodOptions && r.probe
}

// match compares a path with a pattern, and returns the part that matches {name}.
func match(pattern, path string) (name string, fits bool) {
	want, got := strings.Split(pattern, "/"), strings.Split(path, "/")
	if len(want) != len(got) {
		return "", false
	}
	for i := range want {
		switch {
		case want[i] == "{name}" && cloakroom.ValidName(got[i]):
			name = got[i]
		case want[i] != got[i]:
			return "", false
		}
	}
	return name, true
}
