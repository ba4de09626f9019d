package gateway

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"cloakroom/client"
	"cloakroom/internal/fieldtype"
)

// claims are the JWT claims in which a provider describes a person. Any of them can be missing or have any type.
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

// has reports whether a claim is that value, a list with it, or an object with it as a key. Zitadel sends roles in that form.
func (c claims) has(name, value string) bool {
	if object, ok := c.get(name).(map[string]any); ok {
		_, isRole := object[value].(map[string]any) // and not {"admin": false}
		return isRole
	}
	list, _ := c.get(name).([]any)
	return value != "" && (c.text(name) == value || slices.ContainsFunc(list, func(item any) bool { return scalar(item) == value }))
}

// denies reports whether a claim such as email_verified is present and not true.
func (c claims) denies(name string) bool {
	return c.get(name) != nil && !strings.EqualFold(c.text(name), "true") && c.text(name) != "1"
}

// withUserinfo returns the ID token's claims c, plus those that only the UserInfo answer has. That answer can mark any claim as
// unverified, but as verified only if it does not give another value than the ID token.
func (c claims) withUserinfo(info claims) claims {
	all := maps.Clone(info)
	maps.Copy(all, c)
	for flag := range info {
		name, isFlag := strings.CutSuffix(flag, "_verified")
		differs := c[name] != nil && info[name] != nil && !differsOnlyInCase(c.text(name), info.text(name))
		if isFlag && (info.denies(flag) || differs && c[flag] == nil) {
			all[flag] = false
		}
	}
	return all
}

// differsOnlyInCase is like strings.EqualFold, but takes no other character for an ASCII letter, such as the Kelvin sign for k.
func differsOnlyInCase(a, b string) bool {
	return strings.EqualFold(a, b) && slices.EqualFunc([]rune(a), []rune(b), func(x, y rune) bool { return (x < utf8.RuneSelf) == (y < utf8.RuneSelf) })
}

// emailUnmarked reports whether there is an address, and no claim that says whether it is verified.
func (c claims) emailUnmarked() bool {
	return c["email"] != nil && c["email_verified"] == nil && c["xms_edov"] == nil
}

// isEmail reports whether a claim is email or a copy of it, as a user name can be. A provider always vouches for sub.
func (c claims) isEmail(name string) bool {
	return name == "email" || name != "sub" && c.text(name) != "" && strings.EqualFold(c.text(name), c.text("email"))
}

// unverified reports whether the provider does not vouch for a claim.
func (p *Provider) unverified(c claims, name string) bool {
	return c.denies(name+"_verified") ||
		c.isEmail(name) && (c.denies("email_verified") || c.denies("xms_edov") || c.emailUnmarked() && p.AssumeVerified == "false")
}

// doubts returns why a value of a claim may not admit or identify anybody, or "". An e-mail address needs more for that than
// for being stored: the provider must say that it is verified.
func (p *Provider) doubts(c claims, name, value string) string {
	if p.unverified(c, name) {
		return "is unverified: verify it at the provider"
	}
	namesPerson := name != "sub" && name != p.GroupsClaim // the names of groups can be addresses too
	isAddress := c.isEmail(name) || namesPerson && addressWithDomain.MatchString(value)
	isVerifiedEmail := differsOnlyInCase(value, c.text("email")) && !c.emailUnmarked() && !p.unverified(c, "email")
	if !isAddress || isVerifiedEmail || c.get(name+"_verified") != nil || p.AssumeVerified == "true" {
		return ""
	}
	return "is an unverified address: if people cannot choose their address at the provider, set assume_email_verified: true"
}

// refusal returns why a person with these claims may not sign in, or "".
func (p *Provider) refusal(c claims) string {
	if doubt := p.doubts(c, p.SubjectClaim, c.text(p.SubjectClaim)); doubt != "" {
		return fmt.Sprintf("the subject_claim %s %s", p.SubjectClaim, doubt)
	}
	claim := p.Admit.Claim
	if p.Admit.Word == "anybody" {
		return ""
	}
	if c.get(claim) == nil {
		return fmt.Sprintf("the claim %s of admit is missing", claim)
	}
	reason := fmt.Sprintf("the claim %s has none of the values of admit", claim)
	for _, value := range p.Admit.Values {
		if !c.has(claim, value) {
			continue
		}
		doubt := p.doubts(c, claim, value)
		if doubt == "" {
			return ""
		}
		reason = fmt.Sprintf("the claim %s of admit %s", claim, doubt)
	}
	return reason
}

// warnAbout logs what an operator should change at the provider.
func (p *provider) warnAbout(c claims) {
	if c.emailUnmarked() && p.AssumeVerified == "" && !p.warnedUnmarked.Swap(true) {
		p.log.Warn("the provider sends neither email_verified nor xms_edov, so its addresses are stored, but admit and identify nobody: set assume_email_verified")
	}
	if c.get(p.GroupsClaim) == nil && c.get("_claim_names."+p.GroupsClaim) != nil {
		p.log.Warn("a person has too many groups for the ID token, and counts as having none: let the provider send fewer")
	}
}

// groups returns those of the wanted groups that the person is in.
func (p *Provider) groups(c claims, wanted []string) []string {
	return slices.DeleteFunc(union(wanted), func(group string) bool { return !c.has(p.GroupsClaim, group) })
}

// values returns the fields to store, and those that it has left out because an unverified value may be somebody else's.
// nameFields never get an e-mail address, whichever claim fills them.
func (p *Provider) values(c claims, nameFields []string) (fields client.Fields, unverified []string) {
	fields = client.Fields{}
	for field, claim := range p.Fields {
		text := c.text(claim)
		isName := field != "email" && slices.Contains([]string{"name", "given_name", "family_name", "nickname"}, claim)
		trusted := !p.unverified(c, claim) || p.StoreUnverified == "true" && c.isEmail(claim)
		if !isName && slices.Contains(nameFields, field) && emailInText.MatchString(text) {
			claim = "name"
			isName = true
		}
		if isName {
			text, trusted = c.name(claim), !c.denies(claim+"_verified")
		}
		switch text = strings.Join(strings.Fields(text), " "); {
		case text != "" && trusted:
			fields[field] = client.Text(text)
		case text != "":
			unverified = append(unverified, field)
		}
	}
	return fields, unverified
}

var (
	emailInText       = regexp.MustCompile(`\S@\S`)
	addressWithDomain = regexp.MustCompile(`\S@\S+\.\S`)
)

// name returns a claim, or the best substitute if it is "name". It never returns an e-mail address, which fewer people may read.
func (c claims) name(claim string) string {
	text := func(claim string) string {
		if emailInText.MatchString(c.text(claim)) {
			return ""
		}
		return strings.TrimSpace(c.text(claim))
	}
	if claim != "name" {
		return text(claim)
	}
	return cmp.Or(text("name"), strings.TrimSpace(text("given_name")+" "+text("family_name")), text("nickname"), text("preferred_username"))
}

// claimType returns the type of a new field for a claim.
func claimType(claim string) fieldtype.Type {
	switch claim {
	case "email":
		return fieldtype.Email
	case "phone_number":
		return fieldtype.Phone
	case "birthdate":
		return fieldtype.Date
	}
	return fieldtype.Text
}
