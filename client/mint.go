package client

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/fallback"
)

// MintOptions says what a browser grant allows.
type MintOptions struct {
	Origin  string        // of the page, as a browser sends it, such as "https://shop.example"
	Fields  []string      // a write needs them; for a read, none means display_name
	TTL     time.Duration // 0: two minutes; at most ten
	Purpose string        // "": [Config.Purpose]

	// Domain is as in [Subject], and only for [Client.MintDeposit].
	Domain string
	// Provisional is only for [Client.MintDeposit], which needs it. With a time such as [DefaultProvisional], the person expires
	// unless you claim them, and the claim ends the grant. With [NotProvisional], the first write keeps the person and ends the grant.
	Provisional time.Duration

	// These are as in [Query], and only for [Client.MintRead].
	Form  string
	After string
	Level cloakroom.Consistency
}

// BrowserGrant is what a web page needs to read or write people itself. Your endpoint that renews a page's grant can answer with
// its JSON. Package fmt and logs get a placeholder, because the grant is a credential.
type BrowserGrant struct {
	Grant   string    `json:"grant"` // for the attribute cloak-grant; "" if nothing was minted
	Expires time.Time `json:"expires,omitzero"`
	IDs     IDList    `json:"ids,omitempty"` // of a read, for the attribute cloak-ids
	ID      string    `json:"id,omitempty"`  // of a write, for the attribute pseudonym
}

// IDList is a list of pseudonyms that a template can put into the attribute cloak-ids.
type IDList []string

// String separates the pseudonyms with spaces.
func (l IDList) String() string { return strings.Join(l, " ") }

// Format prints a placeholder, whatever the verb.
func (BrowserGrant) Format(s fmt.State, _ rune) { io.WriteString(s, "[browser grant]") }

// LogValue returns a placeholder.
func (BrowserGrant) LogValue() slog.Value { return slog.StringValue("[browser grant]") }

// MintRead lets a browser read these people, who count against the budget now. Pass only ids
// that your server has chosen. They may be as a database returns them: in either letter case,
// repeated, empty, or not pseudonyms at all. For more than [cloakroom.MaxResolveIDs] different
// people it returns [cloakroom.ErrTooLarge]. The token needs the actions "delegate" and "resolve".
// Over the budget, the page shows the people who count or fit.
//
// The grant is empty if ids holds no pseudonym, or if there is an error. A page can still render
// an empty grant, and then shows its fallbacks.
func (c *Client) MintRead(ctx context.Context, ids []string, o MintOptions) (BrowserGrant, error) {
	var people []cloakroom.Pseudonym
	for _, text := range ids {
		if id, err := cloakroom.ParsePseudonym([]byte(text)); err == nil {
			people = append(people, id)
		}
	}
	people = distinct(people)
	if len(people) == 0 {
		return BrowserGrant{}, nil
	}
	if len(people) > cloakroom.MaxResolveIDs {
		return BrowserGrant{}, fmt.Errorf("%s: one grant covers at most %d people, not %d: %w",
			mintVerb, cloakroom.MaxResolveIDs, len(people), cloakroom.ErrTooLarge)
	}
	if len(o.Fields) == 0 {
		o.Fields = []string{"display_name"}
	}
	return c.mint(fallback.With(ctx), people, false, o)
}

// MintDeposit lets a browser store the fields of one new person. Keep the grant's ID in the
// session: the person exists only after the browser has written. The token needs the actions
// "delegate" and "deposit".
func (c *Client) MintDeposit(ctx context.Context, o MintOptions) (BrowserGrant, error) {
	if o.Provisional == 0 {
		return BrowserGrant{}, fmt.Errorf("%s: set Provisional to DefaultProvisional and claim the person after your commit, or to NotProvisional: %w",
			mintVerb, cloakroom.ErrMalformed)
	}
	return c.mint(ctx, nil, true, o)
}

// MintUpdate lets a browser replace or erase the fields of this person. The token needs the
// actions "delegate" and "update".
func (c *Client) MintUpdate(ctx context.Context, id string, o MintOptions) (BrowserGrant, error) {
	person, err := cloakroom.ParsePseudonym([]byte(id))
	if err != nil {
		return BrowserGrant{}, fmt.Errorf("%s: %w", mintVerb, err)
	}
	return c.mint(ctx, []cloakroom.Pseudonym{person}, true, o)
}

const mintVerb = "mint browser grant"

type mintRequest struct {
	IDs           []string `json:"ids,omitempty"`
	Fields        []string `json:"fields"`
	Origin        string   `json:"origin"`
	Form          string   `json:"form,omitempty"`
	TTL           any      `json:"ttl,omitempty"`
	Purpose       string   `json:"purpose,omitempty"`
	Domain        string   `json:"domain,omitempty"`
	Provisional   any      `json:"provisional,omitempty"`
	Write         bool     `json:"write,omitempty"`
	PartialBudget bool     `json:"partial_budget,omitempty"`
}

// mint requests a browser grant. It is retried like a read, even for a grant to write, because
// the node stores nothing.
func (c *Client) mint(ctx context.Context, people []cloakroom.Pseudonym, write bool, o MintOptions) (BrowserGrant, error) {
	q := Query{Purpose: cmp.Or(o.Purpose, c.cfg.Purpose), After: o.After, Level: o.Level}
	ids := texts(people)
	body, err := encode(mintRequest{
		IDs: ids, Fields: o.Fields, Origin: o.Origin, Form: o.Form, TTL: wireTTL(o.TTL, nil, nil), Purpose: q.Purpose,
		Domain: o.Domain, Provisional: wireProvisional(o.Provisional), Write: write, PartialBudget: !write,
	})
	if err != nil {
		return BrowserGrant{}, fmt.Errorf("%s: %w", mintVerb, err)
	}
	var grant BrowserGrant
	err = c.doInto(ctx, &call{
		verb: mintVerb, method: http.MethodPost, path: "/v1/browser-grants", body: body, header: c.readHeaders(&q), repeat: true,
		page: len(people) <= pageIDs, about: people,
	}, &grant)
	if err != nil {
		return BrowserGrant{}, err
	}
	if grant.Grant == "" || write && grant.ID == "" {
		return BrowserGrant{}, fmt.Errorf("%s: %w", mintVerb, errReply)
	}
	if !write {
		grant.IDs = ids
	}
	return grant, nil
}
