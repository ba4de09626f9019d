package gateway

import (
	"cmp"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// authTimeSlack allows for rounded times, and for the redirects after a provider has checked max_age. It is in seconds.
const authTimeSlack = 5

// claimRequest is a member of the parameter claims (OpenID Connect Core, section 5.5.1).
type claimRequest struct {
	Essential bool     `json:"essential"`
	Value     string   `json:"value,omitempty"`
	Values    []string `json:"values,omitempty"`
}

// readClaimsParameter reads the requests for acr, sub and auth_time from the OpenID parameter "claims". It ignores the rest.
func (a *attempt) readClaimsParameter(text string) *oauthError {
	var request struct {
		IDToken json.RawMessage `json:"id_token"`
	}
	var id struct {
		ACR      claimRequest  `json:"acr"`
		Subject  claimRequest  `json:"sub"`
		AuthTime *claimRequest `json:"auth_time"`
	}
	err := json.Unmarshal([]byte(cmp.Or(text, "{}")), &request)
	if err == nil && request.IDToken != nil && string(request.IDToken) != "[]" { // PHP encodes an empty object as a list
		err = json.Unmarshal(request.IDToken, &id)
	}
	a.Subject = cmp.Or(a.Subject, id.Subject.Value)
	if err != nil || id.Subject.Value != "" && id.Subject.Value != a.Subject {
		return badRequest("invalid_request", "The parameter claims is malformed, or names another person than the id_token_hint.")
	}
	if values := strings.TrimSpace(id.ACR.Value + " " + strings.Join(id.ACR.Values, " ")); values != "" {
		a.ACRValues, a.NeedsACR = values, id.ACR.Essential
	}
	a.WantsAuthTime = id.AuthTime != nil
	return nil
}

var idInText = regexp.MustCompile(`ck[a-z2-7]{26}|[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}`)

// readLoginHint keeps a hint with a marker, e-mail alias or pseudonym from the provider, which could link it to the person. With
// prompt=none, where the visitor cannot choose an account, the gateway itself admits only the hinted person.
func (a *attempt) readLoginHint(hint string) {
	found := idInText.FindString(strings.ToLower(hint))
	if found == "" {
		a.LoginHint = hint
	} else if id, err := parseID(found); err == nil && a.prompts("none") {
		a.Subject = cmp.Or(a.Subject, id.String())
	}
}

func (a *attempt) prompts(value string) bool { return slices.Contains(strings.Fields(a.Prompt), value) }

// passedOn returns the parameters that the provider gets on the application's behalf.
func (a *attempt) passedOn() url.Values {
	q := nonEmpty(map[string]string{"prompt": a.Prompt, "max_age": a.MaxAge, "ui_locales": a.Locales, "display": a.Display,
		"acr_values": a.ACRValues, "login_hint": a.LoginHint})
	wanted := map[string]claimRequest{}
	if a.MaxAge != "" || a.WantsAuthTime { // Google does not send auth_time for max_age alone
		wanted["auth_time"] = claimRequest{Essential: true}
	}
	if a.NeedsACR {
		wanted["acr"] = claimRequest{Essential: true, Values: strings.Fields(a.ACRValues)}
	}
	if len(wanted) > 0 {
		text, _ := json.Marshal(map[string]any{"id_token": wanted})
		q.Set("claims", string(text))
	}
	return q
}

// exceedsMaxAge reports whether the person last authenticated longer ago than max_age allows, and before this
// attempt began. It compares two timestamps from the provider, whose clock may differ from the gateway's.
func (a *attempt) exceedsMaxAge(c claims, now int64) bool {
	limit, err := strconv.ParseInt(a.MaxAge, 10, 64)
	age := cmp.Or(c.unixTime("iat"), now) - c.unixTime("auth_time")
	return err == nil && c.unixTime("auth_time") != 0 && age > max(limit, now-cmp.Or(a.Started, now))+authTimeSlack
}

func (c claims) unixTime(name string) int64 {
	seconds, _ := strconv.ParseFloat(c.text(name), 64)
	return int64(seconds)
}

// maxMethods and methodName keep an authorization code short, and keep addresses and full names from reaching the application.
const maxMethods = 8

var methodName = regexp.MustCompile(`^[\w:/.#?=&%+~-]{1,128}$`)

// methods returns the claims acr and amr, which say how the provider has authenticated the person.
func (c claims) methods() (acr string, amr []string) {
	list, _ := c["amr"].([]any)
	for _, item := range slices.Concat(list, []any{c["amr"]}) { // a single method may come without a list
		if len(amr) < maxMethods && methodName.MatchString(scalar(item)) {
			amr = append(amr, scalar(item))
		}
	}
	return methodName.FindString(c.text("acr")), amr
}
