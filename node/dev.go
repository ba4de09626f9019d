package node

import (
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
	"cloakroom/node/audit"
)

// devLogBudget keeps a development node small. The log serves only followers, and a single node
// has none.
const devLogBudget = 2 << 20

// DevConfig returns the configuration of `cloakroom dev`: nothing on disk, a sample schema, and one
// principal with the given bearer token. That principal has every right, which a real cluster forbids.
func DevConfig(token []byte) Config {
	return Config{
		LogBudget: devLogBudget,
		Schema:    defaultSchema(),
		Audit:     audit.Config{RingBytes: 4 << 20},
		Principals: []Principal{{Name: "dev", Token: token, Grant: directory.Grant{
			Actions: actions.All(), AllFields: true, AllDomains: true, AllIssuers: true,
			Form: directory.FormPlain,
		}}},
	}
}

// defaultSchema returns the schema of a cluster that is founded without one.
func defaultSchema() []directory.Field {
	const year = 365 * 24 * time.Hour
	field := func(name string, typ fieldtype.Type, purposes ...string) directory.Field {
		return directory.Field{Name: name, Type: typ, Purposes: purposes, MaxRetention: 10 * year, RetentionFrom: directory.LastWrite}
	}
	return []directory.Field{
		field("display_name", fieldtype.Text, "display", "support"),
		field("email", fieldtype.Email, "contact", "support"),
		field("phone", fieldtype.Phone, "contact", "support"),
		field("birth_date", fieldtype.Date, "age-check"),
		field("national_id", fieldtype.Text, "identity-check"),
		field("address", fieldtype.JSON, "shipping"),
	}
}

// LimitToSafeApp gives p the grant of the application of `cloakroom up`. It keeps p's budgets for reads.
func (p *Principal) LimitToSafeApp() { p.Grant = appRole(p.Grant.Budgets).grant }
