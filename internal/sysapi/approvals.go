package sysapi

import "cloakroom/internal/actions"

// The calls about actions that need a second person. The directory decides when a custodian may stand in for
// an approver, and which callers may reject.
var (
	ApprovalsList = Endpoint[None, ApprovalList]{Method: "GET", Path: "/v1/sys/approvals", Name: "list-approvals",
		Needs: needs(actions.Access, actions.Custody, actions.Audit, actions.SchemaWrite), Doc: "lists the actions that need approval"}
	ApprovalsApprove = Endpoint[DecideApproval, None]{Method: "POST", Path: "/v1/sys/approvals/approve", Name: "approve-action",
		Needs: needs(actions.Access, actions.Custody), Audited: true, Doc: "approves an action"}
	ApprovalsReject = Endpoint[DecideApproval, None]{Method: "POST", Path: "/v1/sys/approvals/reject", Name: "reject-action",
		Needs: needs(actions.Access, actions.Custody, actions.Audit, actions.SchemaWrite, actions.Operate), Audited: true, Doc: "rejects or withdraws an action"}
)

// Approval is an action that needs a second person.
type Approval struct {
	Hash        string `json:"hash"`
	Kind        string `json:"kind"`
	Description string `json:"description"`
	By          string `json:"by"`
	At          string `json:"at"`                    // RFC 3339
	Expires     string `json:"expires"`               // RFC 3339
	ApprovedBy  string `json:"approved_by,omitempty"` // empty while it waits
}

// DecideApproval is the body of [ApprovalsApprove] and /reject.
type DecideApproval struct {
	Hash string `json:"hash"`
}

// AccessStatus reports the state of dual control, and the grants that an operator should review.
type AccessStatus struct {
	Strict          bool     `json:"strict"`
	DualControl     *bool    `json:"dual_control,omitempty"`      // nil in a cluster of a single person
	FewApprovers    bool     `json:"few_approvers,omitempty"`     // dual control is on, and fewer than two people have the action access
	OneShare        bool     `json:"one_share,omitempty"`         // the cluster has several people, but one share unseals it
	NoCustodian     bool     `json:"no_custodian,omitempty"`      // the cluster has several people, but nobody can admit a node
	NeedApproval    []string `json:"need_approval,omitempty"`     // principals that one person created; with Strict they can only add people
	EraseSomeFields []string `json:"erase_some_fields,omitempty"` // principals that may erase but lack a field; Strict bars erasing whole people
	AnyPurpose      int      `json:"any_purpose"`                 // number of grants that access people and name no purpose
	Waiting         int      `json:"approvals_waiting"`
}

// ApprovalList is the answer to [ApprovalsList].
type ApprovalList struct {
	Approvals []Approval `json:"approvals"`
}
