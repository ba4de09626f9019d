package operator

import "cloakroom/internal/sysapi"

// These names were released in this package. Package client has the same documents.
type (
	Public           = sysapi.Public
	UnsealStatus     = sysapi.UnsealStatus
	Drain            = sysapi.Drain
	Grant            = sysapi.Grant
	Principal        = sysapi.Principal
	Request          = sysapi.Request
	Asked            = sysapi.Asked
	RecoveryOrder    = sysapi.RecoveryOrder
	RecoveryShares   = sysapi.RecoveryShares
	RecoveryProgress = sysapi.RecoveryProgress
	RecoveryPlan     = sysapi.RecoveryPlan
	ShardPlan        = sysapi.ShardPlan
	Loss             = sysapi.Loss
	Setting          = sysapi.Setting
	AuditHead        = sysapi.AuditHead
	Node             = sysapi.Node
)

// The states of a recovery.
const (
	Planning   = sysapi.Planning
	Planned    = sysapi.Planned
	Recovering = sysapi.Recovering
	Recovered  = sysapi.Recovered
	Failed     = sysapi.Failed
)

// Gate is the former name of [Authorizer].
//
// Deprecated: Use Authorizer.
type Gate = Authorizer

// HandleWithGate is the former name of [HandleWithAuthorizer].
//
// Deprecated: Use HandleWithAuthorizer.
func HandleWithGate[Req, Resp any](mux *Mux, by Authorizer, endpoint sysapi.Endpoint[Req, Resp], handler Handler[Req, Resp]) {
	HandleWithAuthorizer(mux, by, endpoint, handler)
}
