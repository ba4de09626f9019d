package sysapi

import "cloakroom/internal/actions"

// The calls about the platforms whose JWTs the cluster accepts.
var (
	PlatformsList = Endpoint[None, PlatformList]{Method: "GET", Path: "/v1/sys/platforms", Name: "list-platforms",
		Needs: needs(actions.Access, actions.Operate, actions.Custody, actions.Audit), Doc: "lists the platforms, and why JWTs were refused"}
	PlatformsSet = Endpoint[Platform, PlatformResult]{Method: "POST", Path: "/v1/sys/platforms", Name: "set-platform",
		Needs: needs(actions.Access), Audited: true, Repeat: true, Doc: "adds or changes a platform"}
	PlatformsRemove = Endpoint[None, None]{Method: "POST", Path: "/v1/sys/platforms/{name}/remove", Name: "remove-platform",
		Needs: needs(actions.Access), Audited: true, Repeat: true, Doc: "ends the trust in a platform"}
)

// Platform is a trusted issuer of workloads' JWTs. It has either Keys or KeysURL.
type Platform struct {
	Name    string `json:"name"`
	Iss     string `json:"iss"`
	Keys    string `json:"keys,omitempty"` // the text of a JSON Web Key Set; only in a request
	KeysURL string `json:"keys_url,omitempty"`
	CA      string `json:"ca,omitempty"` // PEM certificates for KeysURL; default: those of each node's machine, or else public ones

	// A request that leaves one of these out keeps its present value, and an answer leaves out a default.
	Audience string `json:"audience,omitempty"` // what a JWT must have in aud; default: [PlatformList.Audience]
	Claim    string `json:"claim,omitempty"`    // the JWT claim that identifies a workload; default: sub
}

// PlatformResult is the answer to [PlatformsSet].
type PlatformResult struct {
	Audience   string `json:"audience"`              // what a JWT of this platform must have in aud
	FetchError string `json:"fetch_error,omitempty"` // why the node could not fetch the keys of the stored platform
}

// PlatformList is the answer to [PlatformsList].
type PlatformList struct {
	Audience   string           `json:"audience"` // what a JWT must have in aud, unless its platform names another
	Platforms  []PlatformStatus `json:"platforms"`
	Refusals   []JWTRefusal     `json:"refusals,omitempty"`   // newest first
	Unanswered []string         `json:"unanswered,omitempty"` // nodes whose refusals and failed fetches are missing
}

// PlatformStatus is a stored platform.
type PlatformStatus struct {
	Platform
	KeyIDs     []string `json:"key_ids,omitempty"`
	Principals []string `json:"principals,omitempty"`
	Warnings   []string `json:"warnings,omitempty"`
}

// JWTRefusal says how often a node has refused JWTs for one reason.
type JWTRefusal struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
	Count  int    `json:"count"`
	Last   string `json:"last"` // RFC 3339
}
