package policy

import "cloakroom/internal/actions"

// Action is one thing a caller can ask for.
type Action = actions.Action

// The actions that calls of the API ask for.
const (
	Deposit     = actions.Deposit
	Update      = actions.Update
	Resolve     = actions.Resolve
	Read        = actions.Read
	Search      = actions.Search
	Erase       = actions.Erase
	SchemaRead  = actions.SchemaRead
	SchemaWrite = actions.SchemaWrite
	Status      = actions.Status
	Metrics     = actions.Metrics
	Events      = actions.Events
	Rights      = actions.Rights
	Delegate    = actions.Delegate

	ScheduleErase = actions.ScheduleErase
)
