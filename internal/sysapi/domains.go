package sysapi

import "cloakroom/internal/actions"

// The calls about the domains that pseudonyms belong to.
var (
	DomainsList = Endpoint[None, DomainList]{Method: "GET", Path: "/v1/sys/domains", Name: "list-domains",
		Needs: needs(actions.SchemaRead, actions.SchemaWrite, actions.Access, actions.Audit), Doc: "lists the domains"}
	DomainsCreate = Endpoint[Domain, Domain]{Method: "POST", Path: "/v1/sys/domains", Name: "create-domain",
		Needs: needs(actions.SchemaWrite), Audited: true, Doc: "creates a domain"}
)

// Domain names a domain.
type Domain struct {
	Name string `json:"name"`
}

// DomainList is the answer to [DomainsList].
type DomainList struct {
	Domains []string `json:"domains"`
}
