package sysapi

import "cloakroom/internal/actions"

// The calls about canaries.
var (
	CanariesList = Endpoint[None, CanaryList]{Method: "GET", Path: "/v1/sys/canaries", Name: "list-canaries",
		Needs: needs(actions.Audit), Doc: "lists the canaries"}
	CanariesAdd = Endpoint[AddCanary, None]{Method: "POST", Path: "/v1/sys/canaries", Name: "add-canary",
		Needs: needs(actions.Audit), Audited: true, Doc: "marks a person as a canary"}
	CanariesRemove = Endpoint[None, None]{Method: "DELETE", Path: "/v1/sys/canaries/{name}", Name: "remove-canary",
		Needs: needs(actions.Audit), Audited: true, Doc: "stops treating a person as a canary"}
)

// Canary is an invented person whose readers are reported.
type Canary struct {
	Name    string   `json:"name"`
	Suspend bool     `json:"suspend"`         // readers are suspended too
	Spare   []string `json:"spare,omitempty"` // principals that are not suspended
	// State says in a list why the canary raises no alarm: its person is "erased", "expired" or "missing".
	// It is "unknown" if the shard does not answer, and empty if the canary works.
	State string `json:"state,omitempty"`
}

// AddCanary is the body of [CanariesAdd].
type AddCanary struct {
	Subject string `json:"subject"` // any pseudonym of the person
	Canary
}

// CanaryList is the answer to [CanariesList].
type CanaryList struct {
	Canaries []Canary `json:"canaries"`
}
