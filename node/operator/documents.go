package operator

import "cloakroom/internal/sysapi"

// The documents that the interfaces of [Config] take and return.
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
