package admin

import (
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

// none is a call's missing body, or its empty answer.
type none = sysapi.None

// Register adds the operator's calls that pass through g. Most reach the [Service], which is nil while the node
// is sealed. The handlers need not check that, because g refuses every bearer token until then.
func (az *Authorizer) Register(mux *operator.Mux) {
	handlePrincipals(mux, az.cfg.Service)
	handleGrants(mux, az.cfg.Service)
	handleApprovals(mux, az.cfg.Service)
	handlePlatforms(mux, az.cfg.Service)
	handleNodes(mux, az.cfg.Service)
	handleSettings(mux, az.cfg.Service)
	handleAudit(mux, az.cfg.Service)
	az.handleCallers(mux)
	Moves{az}.handle(mux)
	Seals{az}.handle(mux)
}

// errName is the error for an invalid name of something that is to be created.
var errName = problem.Malformed("name must be 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first")
