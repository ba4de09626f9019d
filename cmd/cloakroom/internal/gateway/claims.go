package gateway

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"cloakroom/client"
)

// claims are what a provider says about a person. Any of them can be missing or have any type.
type claims map[string]any

// UnmarshalJSON keeps the digits of numbers, because a float64 would merge two large ids.
func (c *claims) UnmarshalJSON(text []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return decoder.Decode((*map[string]any)(c))
}

// get returns a claim by its name, or else by a path such as realm_access.roles.
func (c claims) get(name string) any {
	outer, inner, _ := strings.Cut(name, ".")
	if object, ok := c[outer].(map[string]any); ok && c[name] == nil {
		return claims(object).get(inner)
	}
	return c[name]
}

// text returns a claim that is one string, number or boolean, or else "".
func (c claims) text(name string) string { return scalar(c.get(name)) }

func scalar(value any) string {
	switch value.(type) {
	case string, json.Number, bool:
		return fmt.Sprint(value)
	}
	return ""
}

// has reports whether a claim is that value, or a list with it.
func (c claims) has(name, value string) bool {
	list, _ := c.get(name).([]any)
	return value != "" && (c.text(name) == value || slices.ContainsFunc(list, func(item any) bool { return scalar(item) == value }))
}

// unverified reports whether the provider says that it has not verified a claim, as in email_verified.
func (c claims) unverified(name string) bool { return c.text(name+"_verified") == "false" }

func (p *Provider) admits(c claims) bool {
	return p.Admit.Word == "anybody" ||
		!c.unverified(p.Admit.Claim) && slices.ContainsFunc(p.Admit.Values, func(value string) bool { return c.has(p.Admit.Claim, value) })
}

// groups returns those of the wanted groups that the person is in.
func (p *Provider) groups(c claims, wanted []string) []string {
	return slices.DeleteFunc(union(wanted), func(group string) bool { return !c.has(p.GroupsClaim, group) })
}

// values returns the fields to store. It leaves out an unverified address, which may be somebody else's.
func (p *Provider) values(c claims) client.Fields {
	fields := client.Fields{}
	for field, claim := range p.Fields {
		text := c.text(claim)
		if claim == "name" {
			text = c.name()
		}
		if text = strings.Join(strings.Fields(text), " "); text != "" && !c.unverified(claim) {
			fields[field] = client.Text(text)
		}
	}
	return fields
}

// name returns the claim name, or else the best substitute. It never substitutes an address, which fewer readers may see.
func (c claims) name() string {
	user := cmp.Or(c.text("nickname"), c.text("preferred_username"))
	if strings.Contains(user, "@") {
		user = ""
	}
	return cmp.Or(strings.TrimSpace(c.text("name")), strings.TrimSpace(c.text("given_name")+" "+c.text("family_name")), user)
}

// claimType returns the type of a new field for a claim.
func claimType(claim string) string {
	return cmp.Or(map[string]string{"email": "email", "phone_number": "phone", "birthdate": "date"}[claim], "text")
}
