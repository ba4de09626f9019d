package sysapi

import "cloakroom/internal/actions"

// The calls about principals. The directory decides when a custodian may stand in for an approver.
var (
	CallerShow = Endpoint[None, Grant]{Method: "GET", Path: "/v1/sys/caller", Name: "show-caller", Verb: "read own grant",
		AnyToken: true, Doc: "shows the caller's name and grant"}
	PrincipalsList = Endpoint[None, PrincipalList]{Method: "GET", Path: "/v1/sys/principals", Name: "list-principals",
		Needs: needs(actions.Access, actions.Audit), Doc: "lists the principals"}
	RequestsList = Endpoint[None, RequestList]{Method: "GET", Path: "/v1/sys/requests", Name: "list-requests",
		Needs: needs(actions.Access, actions.Custody, actions.Audit), Doc: "lists the requested principals"}
	PrincipalsCreate = Endpoint[Grant, Asked]{Method: "POST", Path: "/v1/sys/principals", Name: "ask-principal", Verb: "ask for principal",
		Needs: needs(actions.Access), Audited: true, Doc: "creates or requests a principal"}
	PrincipalsApprove = Endpoint[ApprovePrincipal, None]{Method: "POST", Path: "/v1/sys/principals/{name}/approve", Name: "approve-principal",
		Needs: needs(actions.Access, actions.Custody), Audited: true, Doc: "approves a requested principal"}
	PrincipalsConfirm = Endpoint[None, None]{Method: "POST", Path: "/v1/sys/principals/{name}/confirm", Name: "confirm-principal",
		Needs: needs(actions.Access), Audited: true, Repeat: true, Doc: "adds a second person's approval to a principal"}
	PrincipalsUpdate = Endpoint[GrantChange, GrantUpdate]{Method: "POST", Path: "/v1/sys/principals/{name}/grant", Name: "update-grant",
		Needs: needs(actions.Access), Audited: true, Doc: "changes a principal's grant"}
	PrincipalsSetBudgets = Endpoint[BudgetChange, None]{Method: "POST", Path: "/v1/sys/principals/{name}/budgets", Name: "set-budgets",
		Needs: needs(actions.Access), Audited: true, Doc: "changes a principal's budgets"}
	PrincipalsSuspend = Endpoint[None, None]{Method: "POST", Path: "/v1/sys/principals/{name}/suspend", Name: "suspend-principal",
		Needs: needs(actions.Access), Audited: true, Repeat: true, Doc: "suspends a principal"}
	PrincipalsResume = Endpoint[None, None]{Method: "POST", Path: "/v1/sys/principals/{name}/resume", Name: "resume-principal",
		Needs: needs(actions.Access), Audited: true, Repeat: true, Doc: "resumes a principal"}
	PrincipalsRevoke = Endpoint[None, None]{Method: "POST", Path: "/v1/sys/principals/{name}/revoke", Name: "revoke-principal",
		Needs: needs(actions.Access), Audited: true, Repeat: true, Doc: "revokes a principal"}
	// It takes no bearer token, because every principal that could make the call may be suspended.
	PrincipalsReinstate = Endpoint[Share, ReinstateStatus]{Method: "POST", Path: "/v1/sys/principals/{name}/reinstate", Name: "reinstate-share", Verb: "reinstate approver",
		Audited: true, Query: true, Doc: "submits a custodian's share to reinstate an approver"}
)

// Grant is a principal's name and what it may do.
type Grant struct {
	Name       string   `json:"name"`
	Actions    []string `json:"actions"`
	Fields     []string `json:"fields,omitempty"`
	AllFields  bool     `json:"all_fields,omitempty"` // includes fields that are added later
	Form       string   `json:"form,omitempty"`       // plain, the default, or masked
	Domains    []string `json:"domains,omitempty"`    // default: "default"
	AllDomains bool     `json:"all_domains,omitempty"`
	Purposes   []string `json:"purposes,omitempty"`    // if empty, calls need not name a purpose
	AnyPurpose bool     `json:"any_purpose,omitempty"` // says that Purposes is empty
	Issuers    []string `json:"issuers,omitempty"`
	AllIssuers bool     `json:"all_issuers,omitempty"`
	Expires    string   `json:"expires,omitempty"` // RFC 3339; in a request also a duration, "720h"
	// Budgets limit how many distinct people the principal reads: "100/1m", "2000/24h", or "none" alone.
	// Without any, a grant that reads gets the cluster's default.
	Budgets []string `json:"budgets,omitempty"`
	// RequireActor refuses calls about people that lack the header Cloakroom-Actor.
	RequireActor bool `json:"require_actor,omitempty"`
	// ActorBudgets limit each actor, besides Budgets. They imply RequireActor.
	ActorBudgets []string `json:"actor_budgets,omitempty"`
	// EraseBudgets limit how many distinct people the principal erases, at once or with a delay.
	// Without any, a new grant that erases gets the default. "none" alone sets no limit.
	EraseBudgets []string `json:"erase_budgets,omitempty"`
	// ChangeBudgets limit how many distinct stored people it changes. New people do not count.
	// Without any, a new grant that writes gets the default. "none" alone sets no limit.
	ChangeBudgets []string `json:"change_budgets,omitempty"`
	// EraseDelay is how long an erasure by the action "schedule-erase" can be cancelled. The default is "7d".
	EraseDelay string `json:"erase_delay,omitempty"`
	// TokenHash is "sha256:" and the token's SHA-256 in hex. The future holder
	// generates the token, and nobody else sees it.
	TokenHash string `json:"token_hash,omitempty"`
	// Wrap is a duration such as "24h". If it is set, TokenHash is the hash of a single-use code
	// that is valid for that long.
	Wrap string `json:"wrap,omitempty"`
	// Workload is "PLATFORM/SUB". The principal then has no token, and calls with that workload's JWTs.
	Workload string `json:"workload,omitempty"`
	// IfNotExists lets a request succeed without a change if a live principal has this name, grant and token.
	IfNotExists bool `json:"if_not_exists,omitempty"`
}

// Principal is a present or former principal.
type Principal struct {
	Grant
	State string      `json:"state"` // live, suspended, expired or revoked
	Used  []BudgetUse `json:"used,omitempty"`

	Tokens Tokens `json:"tokens,omitzero"`
	// Warnings name the parts of the grant that can never take effect, or that can do lasting damage, each with its remedy.
	Warnings []string `json:"warnings,omitempty"`
}

// GrantChange is the body of [PrincipalsUpdate]. Each member that is
// set replaces that part of the [Grant].
type GrantChange struct {
	// Add adds Actions, Fields, Domains, Purposes and Issuers to those of the grant instead.
	Add bool `json:"add,omitempty"`

	Actions      []string `json:"actions,omitempty"`
	Fields       []string `json:"fields,omitempty"`
	AllFields    bool     `json:"all_fields,omitempty"`
	Form         string   `json:"form,omitempty"`
	Domains      []string `json:"domains,omitempty"`
	AllDomains   bool     `json:"all_domains,omitempty"`
	Purposes     []string `json:"purposes,omitempty"` // names of purposes, or "any"
	Issuers      []string `json:"issuers,omitempty"`  // names of issuers, or "none"
	AllIssuers   bool     `json:"all_issuers,omitempty"`
	Expires      string   `json:"expires,omitempty"` // the new expiry, or "never"
	Budgets      []string `json:"budgets,omitempty"`
	RequireActor *bool    `json:"require_actor,omitempty"`
	ActorBudgets []string `json:"actor_budgets,omitempty"` // budgets, or "none"

	EraseBudgets  []string `json:"erase_budgets,omitempty"`  // budgets, or "none"
	ChangeBudgets []string `json:"change_budgets,omitempty"` // budgets, or "none"
	EraseDelay    string   `json:"erase_delay,omitempty"`
}

// GrantUpdate answers a [GrantChange].
type GrantUpdate struct {
	Changes []string `json:"changes"` // the changes in words; empty if nothing changed
}

// BudgetChange is the body of [PrincipalsSetBudgets].
type BudgetChange struct {
	Budgets []string `json:"budgets,omitempty"` // replace all budgets; if empty, the budgets stay
	Unblock bool     `json:"unblock,omitempty"` // ends the block after a recovery
}

// BudgetUse is how much of one budget a principal has used.
type BudgetUse struct {
	Budget   string `json:"budget"`
	People   int    `json:"people"`
	Reserved int    `json:"reserved"`       // further quota that nodes have leased, or that a recovery has blocked
	Kind     string `json:"kind,omitempty"` // "change" or "erase"; empty for reads
}

// Request is a grant that waits for approval.
type Request struct {
	Principal Grant  `json:"principal"`
	Hash      string `json:"hash"`
	By        string `json:"by"`
	At        string `json:"at"`      // RFC 3339
	Expires   string `json:"expires"` // RFC 3339

	Warnings []string `json:"warnings,omitempty"` // see [Principal]
}

// Asked is the result of requesting a principal. Hash and Expires are set if the
// request waits for approval. Token is set if the node generated one.
type Asked struct {
	Name    string `json:"name"`
	Token   string `json:"token,omitempty"`
	Hash    string `json:"hash,omitempty"`    // hash of the request, which the approver confirms
	Expires string `json:"expires,omitempty"` // when the request expires, RFC 3339
}

// ApprovePrincipal is the body of [PrincipalsApprove].
type ApprovePrincipal struct {
	Hash string `json:"hash"`
}

// Reinstatement is a request to restore an approver. Custodians agree to it with their shares.
type Reinstatement struct {
	Name      string   // the approver to resume, or to create
	TokenHash string   // hash of the approver's new token; "" keeps the current one
	Revoke    []string // principals to revoke at the same time
}

// ReinstateStatus counts the custodians who have agreed to a [Reinstatement].
type ReinstateStatus struct {
	Done      bool `json:"done"`
	Given     int  `json:"given"`
	Needed    int  `json:"needed"`
	Others    int  `json:"others"`   // shares that were given for another request
	LapsesSec int  `json:"lapses_s"` // seconds until the oldest share stops counting
}

// PrincipalList is the answer to [PrincipalsList].
type PrincipalList struct {
	Principals []Principal `json:"principals"`
}

// RequestList is the answer to [RequestsList].
type RequestList struct {
	Requests []Request `json:"requests"`
}
