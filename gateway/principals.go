package gateway

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"cloakroom/client"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/signin"
)

const (
	defaultDomain = "default"

	// signInField is the gateway's own field. Each sign-in renews its retention, and it lists the sessions that were signed out.
	signInField   = signin.Field
	signInPurpose = signin.Purpose
)

// The roles of the gateway's own principals. Each rule in the section `readers` is a further role, under the rule's name.
const (
	roleSchema  = "schema"
	roleCodes   = "codes"
	roleSignIn  = "sign-in"
	roleSession = "session"
	roleErase   = "erase"
	roleEdit    = "edit"

	whole = " whole" // appended to a role: its client that fails a read over budget, instead of answering a part
)

// Principal is one of the principals with which the gateway calls the cluster.
type Principal struct {
	Grant     client.Grant
	TokenFile string

	id  principalID
	key string // the setting that gives it its name
}

// principalID identifies a principal. Each domain has its own, so that the cluster keeps the domains apart.
type principalID struct{ role, domain string }

// SchemaPrincipal returns the principal with which `gateway init` reads the schema.
func (c *Config) SchemaPrincipal() Principal {
	return c.principal(principalID{roleSchema, defaultDomain}, client.Grant{Actions: []string{"schema-read"}})
}

// Principals returns all principals that the configuration needs.
func (c *Config) Principals() []Principal {
	own := func(actions ...string) client.Grant { // reads no personal value, so it needs no budget
		return client.Grant{Actions: actions, Fields: []string{signInField}, Purposes: []string{signInPurpose}, Budgets: []string{"none"}}
	}
	codes := own("resolve")
	codes.ActorBudgets = []string{codeBudget}
	list := append([]Principal{c.SchemaPrincipal()}, c.mailPrincipals()...)
	if len(c.signInApplications()) > 0 {
		list = append(list, c.principal(principalID{roleCodes, defaultDomain}, codes))
	}
	for _, domain := range domainsOf(c.signInApplications()) {
		add := func(role string, grant client.Grant) {
			list = append(list, c.principal(principalID{role, domain}, grant))
		}
		signIn := client.Grant{Actions: []string{"deposit", "update"}, Fields: []string{signInField}, Purposes: []string{signInPurpose}}
		for _, a := range c.signInApplications() {
			if p := c.provider(a.Provider); a.Domain == domain {
				signIn.Issuers = union(signIn.Issuers, p.Issuer)
				signIn.Fields = union(signIn.Fields, slices.Collect(maps.Keys(p.Fields))...)
			}
		}
		signIn.ChangeBudgets = []string{signin.ChangeBudget}
		add(roleSignIn, signIn)
		session := own("read", "update")
		session.ChangeBudgets = []string{signin.ChangeBudget}
		add(roleSession, session)
		if c.SelfErasure == "true" {
			add(roleErase, client.Grant{Actions: []string{"erase"}, AllFields: true, Purposes: []string{signInPurpose}})
		}
		if fields := c.editedFields(); len(fields) > 0 {
			add(roleEdit, client.Grant{Actions: []string{"update"}, Fields: fields, Purposes: []string{signInPurpose}})
		}
		for i, r := range c.Readers {
			add(r.Name, r.grant())
			list[len(list)-1].key = fmt.Sprintf("readers[%d]", i)
		}
	}
	return list
}

func (r *Reader) grant() client.Grant {
	grant := client.Grant{Actions: []string{"resolve"}, Fields: union(r.Fields), Purposes: []string{r.Purpose}, Budgets: r.TotalBudget, RequireActor: true}
	if len(r.searched()) > 0 {
		grant.Actions = append(grant.Actions, "search")
	}
	if !slices.Contains(r.Budget, "none") {
		grant.ActorBudgets = r.Budget
	}
	return grant
}

func (c *Config) principal(id principalID, grant client.Grant) Principal {
	name := id.role
	if id.domain != defaultDomain {
		name += ".in." + id.domain
	}
	grant.Name, grant.Domains = c.Name+"-"+name, []string{id.domain}
	return Principal{Grant: grant, TokenFile: filepath.Join(c.Data, name+".token"), id: id, key: "name"}
}

// Domains returns the domains of the applications.
func (c *Config) Domains() []string { return domainsOf(c.Applications) }

func domainsOf(apps []*Application) (domains []string) {
	for _, a := range apps {
		domains = union(domains, a.Domain)
	}
	return domains
}

// Fields returns the fields that the configuration uses, with the purposes and the search that they need. A field has
// a type if the gateway writes it. Any other must exist already.
func (c *Config) Fields() (fields []client.SchemaField) {
	needs := map[string]client.SchemaField{}
	if len(c.signInApplications()) > 0 {
		needs[signInField] = client.SchemaField{Type: string(fieldtype.Text)}
	}
	for _, p := range c.Providers {
		for name, claim := range p.Fields {
			needs[name] = client.SchemaField{Type: string(claimType(claim))}
		}
	}
	for _, p := range c.Principals() {
		for _, name := range p.Grant.Fields {
			if p.id.role != roleSignIn && p.id.role != roleEdit { // a purpose limits only reads
				needs[name] = client.SchemaField{Type: needs[name].Type, Purposes: union(needs[name].Purposes, p.Grant.Purposes...)}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		field := client.SchemaField{Name: name, Type: needs[name].Type, Purposes: needs[name].Purposes}
		if slices.ContainsFunc(c.Readers, func(r *Reader) bool { return slices.Contains(r.searched(), name) }) {
			field.Search = "partial"
		}
		fields = append(fields, field)
	}
	return fields
}

// FieldFault returns [nodefile.Faults] for each line that names a field.
func (c *Config) FieldFault(field, format string, args ...any) error {
	for i, p := range c.Providers {
		c.require(p.Fields[field] == "", fmt.Sprintf("providers[%d].fields.%s", i, field), format, args...)
	}
	for i, r := range c.Readers {
		c.require(!slices.Contains(r.Fields, field), fmt.Sprintf("readers[%d].fields", i), format, args...)
	}
	if c.Mail != nil {
		c.require(field != c.Mail.AddressField, "mail.address_field", format, args...)
		c.require(field != c.Mail.NameField, "mail.name_field", format, args...)
	}
	c.require(field != signInField, "", format, args...)
	return c.err()
}

// union returns the items of both lists, sorted and each once.
func union(list []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(list, more))))
}
