package directory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
)

// Form limits how much of a value a grant shows.
type Form string

// The forms, from the most revealing to the least.
const (
	FormPlain  Form = "plain"
	FormMasked Form = "masked"
	// FormPresent would show only whether a value exists. It is reserved.
	FormPresent Form = "present"
)

const (
	// MaxPrincipals bounds the principals of a cluster, revoked ones included.
	MaxPrincipals = 10_000
	// MaxDomains bounds the domains of a cluster.
	MaxDomains = 1024
	// MaxPurposes bounds the distinct purposes that a schema or a grant names.
	MaxPurposes = 63
	// MaxIssuers bounds the issuers that one grant names.
	MaxIssuers = 64
	// MaxIssuerBytes bounds the name of an issuer, mostly a URL.
	MaxIssuerBytes = cloakroom.MaxIssuerBytes
)

// Principal is a caller: a service or a person.
type Principal struct {
	Name       string `json:"name"`
	Credential Digest `json:"credential"` // HMAC of the bearer token, never the token
	Grant      Grant  `json:"grant"`
	// Request is the hash of the approved request. It is zero for a principal created by PutPrincipal.
	Request   Digest `json:"request,omitzero"`
	Seconded  bool   `json:"seconded,omitempty"`  // two people agreed to the grant; not recorded below cluster level 1
	Suspended bool   `json:"suspended,omitempty"` // the principal is refused until it is resumed
	Revoked   bool   `json:"revoked,omitempty"`   // the principal is permanently refused

	Old  []OldToken `json:"old,omitempty"` // its replaced bearer tokens, oldest first
	Wrap Wrap       `json:"wrap,omitzero"`

	Workload Workload `json:"workload,omitzero"`

	// The directory maintains these from level 3 on.
	Minting    Minting `json:"minting,omitzero"`
	TokenKnown bool    `json:"token_known,omitempty"` // it had its present token while [View.MadeAlone] was true, or when [Settings.SinglePerson] ended
}

// Live reports whether the principal is neither revoked nor suspended. It does not check the expiry.
func (p *Principal) Live() bool { return !p.Revoked && !p.Suspended }

// Grant is what a principal may do.
type Grant struct {
	Actions    []actions.Action        `json:"actions"`               // sorted
	Fields     []cloakroom.FieldNumber `json:"fields,omitempty"`      // sorted
	AllFields  bool                    `json:"all_fields,omitempty"`  // includes future fields; for dev and schema managers
	Form       Form                    `json:"form"`                  // the most revealing form allowed
	Domains    []cloakroom.Domain      `json:"domains,omitempty"`     // sorted
	AllDomains bool                    `json:"all_domains,omitempty"` // includes future domains
	Purposes   []string                `json:"purposes,omitempty"`    // sorted; empty: requests need not name a purpose
	Issuers    []string                `json:"issuers,omitempty"`     // sorted; the issuers whose sources it may use
	AllIssuers bool                    `json:"all_issuers,omitempty"` // includes future issuers
	Budgets    []Budget                `json:"budgets,omitempty"`     // the shortest window first
	Expires    int64                   `json:"expires,omitempty"`     // unix seconds; 0: never

	// An actor is the person on whose behalf a service says that it calls.
	RequireActor bool     `json:"require_actor,omitempty"`
	ActorBudgets []Budget `json:"actor_budgets,omitempty"` // budgets that apply to each actor; they need RequireActor

	EraseBudgets  []Budget `json:"erase_budgets,omitempty"`  // limit the people whom it erases, at once or with a delay
	ChangeBudgets []Budget `json:"change_budgets,omitempty"` // limit the stored people whom it changes
	EraseDelaySec int64    `json:"erase_delay_s,omitempty"`  // 0: [DefaultEraseDelay]
}

// The default and the limit of [Grant.EraseDelay].
const (
	DefaultEraseDelay = 7 * dates.Day
	MaxEraseDelay     = 365 * dates.Day
)

// EraseDelay returns how long an erasure that the principal schedules can be cancelled.
func (g *Grant) EraseDelay() time.Duration {
	return cmp.Or(time.Duration(g.EraseDelaySec)*time.Second, DefaultEraseDelay)
}

// Erases reports whether the grant can erase people, at once or with a delay.
func (g *Grant) Erases() bool { return g.has(actions.Erase) || g.has(actions.ScheduleErase) }

// Normal returns g with its lists sorted and without duplicates.
func (g Grant) Normal() Grant {
	g.Actions, g.Fields = sortedSet(g.Actions), sortedSet(g.Fields)
	g.Domains, g.Purposes = sortedSet(g.Domains), sortedSet(g.Purposes)
	g.Issuers = sortedSet(g.Issuers)
	return g
}

// fault returns what is wrong with p in view v, or "".
func (p *Principal) fault(v *View) string {
	g := &p.Grant
	switch {
	case !cloakroom.ValidName(p.Name):
		return "the name must be 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first"
	case p.Credential == Digest{}:
		return "the credential is empty"
	case !p.Live():
		return "a principal is put live; suspend or revoke it by command"
	case !p.Workload.IsZero() && g.workloadFault() != "":
		return g.workloadFault()
	case len(p.Workloads(0)) > 0 && g.workloadFault() != "":
		return g.workloadFault() + ": end its earlier binding with 'cloakroom principals end-old-tokens'"
	case len(g.Actions) == 0:
		return "the grant has no action"
	case g.Form != FormPlain && g.Form != FormMasked:
		return "the form must be plain or masked"
	case g.has(actions.Rights) && !v.Features().Rights():
		return "the action rights needs level 1"
	case len(g.ActorBudgets) > 0 && !g.RequireActor:
		return "a budget for each actor needs a grant that requires the actor"
	case g.EraseDelaySec < 0 || g.EraseDelaySec > int64(MaxEraseDelay/time.Second):
		return "the delay of an erasure is 1s to 365d"
	case g.Expires < 0:
		return "the expiry is negative"
	case len(g.Purposes) > MaxPurposes || !allValid(g.Purposes):
		const format = "malformed list of purposes: want at most %d names of 1 to %d bytes"
		return fmt.Sprintf(format, MaxPurposes, cloakroom.MaxNameBytes)
	case len(g.Issuers) > MaxIssuers || slices.ContainsFunc(g.Issuers, func(name string) bool { return !ValidIssuer(name) }):
		const format = "malformed list of issuers: want at most %d, of 1 to %d bytes each"
		return fmt.Sprintf(format, MaxIssuers, MaxIssuerBytes)
	}
	for _, a := range g.Actions {
		if !actions.Known(a) || actions.Level(a) > v.Settings.Level { // an action of a higher level is refused as older nodes do
			return "unknown action"
		}
	}
	for _, f := range g.Fields {
		if v.Schema.Number(f) == nil {
			return "the grant names a field that was never declared"
		}
	}
	for _, d := range g.Domains {
		if int(d) >= len(v.Domains) {
			return "the grant names an unknown domain"
		}
	}
	return cmp.Or(budgetsFault(g.Budgets), budgetsFault(g.ActorBudgets), budgetsFault(g.EraseBudgets), budgetsFault(g.ChangeBudgets))
}

// ValidIssuer reports whether name can be the name of an issuer: 1 to
// [MaxIssuerBytes] bytes of UTF-8 without control characters.
func ValidIssuer(name string) bool {
	return len(name) > 0 && len(name) <= MaxIssuerBytes && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, unicode.IsControl)
}

func allValid(names []string) bool {
	return !slices.ContainsFunc(names, func(n string) bool { return !cloakroom.ValidName(n) })
}

// sortedSet returns list sorted and without duplicates, nil if it is empty.
func sortedSet[T interface {
	~string | ~uint16
}](list []T) []T {
	if len(list) == 0 {
		return nil
	}
	set := slices.Clone(list)
	slices.Sort(set)
	return slices.Compact(set)
}
