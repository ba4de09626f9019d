// Package actions defines the actions that a grant can allow, and one table of their
// properties. The directory, both HTTP servers, the audit log and the command line read
// that table, so a new action needs only a constant and a row.
package actions

import "slices"

// Action is one thing that a grant allows. Its text appears in grants and in the audit log.
type Action string

// The actions.
const (
	Deposit     Action = "deposit"
	Update      Action = "update"
	Resolve     Action = "resolve"
	Read        Action = "read"
	Search      Action = "search"
	Erase       Action = "erase"
	SchemaRead  Action = "schema-read"
	SchemaWrite Action = "schema-write"
	Status      Action = "status"
	Metrics     Action = "metrics"
	Events      Action = "events"
	Operate     Action = "operate"
	Access      Action = "access"
	Custody     Action = "custody"
	Audit       Action = "audit"
	Rights      Action = "rights"
	Delegate    Action = "delegate"
	Backup      Action = "backup"

	ScheduleErase Action = "schedule-erase"
)

// Trait is a property of an action. Several can be joined with |.
type Trait uint16

// The traits.
const (
	ReadsValues  Trait = 1 << iota // the action is charged to budgets, and never granted with a duty
	WritesValues                   // the grant must have every field that is written
	NeedsSecond                    // a second person approves the grant
	Duty                           // a principal has at most one
	NeedsPurpose                   // the purposes of the grant apply
	NeedsPlain                     // a masked grant is denied
	NamesDomain                    // the request names a domain, which the grant must have
	Monitors                       // the action is allowed even with an expired view of the directory
)

type row struct {
	action Action
	level  uint32
	traits Trait
	help   string
}

// table lists the actions. The directory's state machine depends on level, ReadsValues,
// NeedsSecond, Duty and the order of the rows, so these must never change for an action of a
// released cluster level.
var table = [...]row{
	{Deposit, 0, WritesValues | NeedsPurpose | NamesDomain, "create or replace a person"},
	{Update, 0, WritesValues | NeedsPurpose, "change some fields of a person"},
	{Resolve, 0, ReadsValues | NeedsSecond | NeedsPurpose, "turn many pseudonyms into values"},
	{Read, 0, ReadsValues | NeedsSecond | NeedsPurpose, "get one person"},
	{Search, 2, ReadsValues | NeedsSecond | NeedsPurpose | NeedsPlain | NamesDomain, "find people by a value"},
	{Erase, 0, NeedsPurpose, "remove a person for good"},
	{SchemaRead, 0, 0, "see the declared fields"},
	{SchemaWrite, 0, NeedsSecond, "declare fields"},
	{Status, 0, Monitors, "see the state of the cluster"},
	{Metrics, 0, Monitors, "scrape the metrics"},
	{Events, 0, 0, "be notified when people change or are erased"},
	{Operate, 0, Duty | NeedsSecond, "run the nodes"},
	{Access, 0, Duty | NeedsSecond, "create and revoke principals"},
	{Custody, 0, Duty | NeedsSecond, "allow a node to receive the keys"},
	{Audit, 0, Duty | NeedsSecond, "see what others did and may do"},
	{Rights, 1, NeedsSecond, "restrict, hold and report on a person"},
	{Delegate, 2, NeedsSecond, "give a browser a short-lived grant for some of its own rights"},
	{Backup, 2, NeedsSecond, "take encrypted backups"},
	{ScheduleErase, 4, NeedsPurpose, "hide a person now, and erase them after a delay"},
}

// All returns every action, in the order of the table.
func All() []Action {
	list := make([]Action, len(table))
	for i := range table {
		list[i] = table[i].action
	}
	return list
}

// With returns the actions that have one of the traits, in the order of the table.
func With(t Trait) []Action {
	return slices.DeleteFunc(All(), func(a Action) bool { return !Has(a, t) })
}

// index returns the position of a in the table, or -1.
func index(a Action) int {
	for i := range table {
		if table[i].action == a {
			return i
		}
	}
	return -1
}

func rowOf(a Action) row {
	if i := index(a); i >= 0 {
		return table[i]
	}
	return row{}
}

// Known reports whether a has a row. No grant allows any other action.
func Known(a Action) bool { return index(a) >= 0 }

// Has reports whether a has one of the traits.
func Has(a Action, t Trait) bool { return rowOf(a).traits&t != 0 }

// Any reports whether some action of the list has one of the traits.
func Any[S ~string](list []S, t Trait) bool {
	return slices.ContainsFunc(list, func(a S) bool { return Has(Action(a), t) })
}

// Level returns the cluster level that is needed to grant a.
func Level(a Action) uint32 { return rowOf(a).level }

// Help says in a few words what a allows.
func Help(a Action) string { return rowOf(a).help }

// Set is a set of actions, with one bit for each row.
type Set uint64

var _ [64 - len(table)]struct{} // every row has a bit

// NewSet returns the set of the known actions in the list.
func NewSet(list ...Action) (s Set) {
	for _, a := range list {
		if i := index(a); i >= 0 {
			s |= 1 << i
		}
	}
	return s
}

// Has reports whether a is in the set.
func (s Set) Has(a Action) bool { return s&NewSet(a) != 0 }
