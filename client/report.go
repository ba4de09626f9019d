package client

import (
	"context"
	"net/http"
	"time"

	"cloakroom"
)

// Report is what a cluster holds about one person.
type Report struct {
	ID      string    `json:"id"`
	Version string    `json:"version"`
	Made    time.Time `json:"made"`
	State   string    `json:"state"` // "stored", "expired" or "erased"
	Erased  time.Time `json:"erased,omitzero"`

	Form     string                 `json:"form"` // of the values: "plain" or "masked"
	Fields   Fields                 `json:"fields"`
	About    map[string]FieldReport `json:"about"`    // for each of Fields
	Withheld []string               `json:"withheld"` // fields that the grant or the purpose does not cover
	Flags    Flags                  `json:"flags"`

	SeenBy []SeenBy `json:"seen_by"`
	Gaps   []string `json:"gaps"` // why SeenBy may be incomplete
}

// FieldReport describes one stored value.
type FieldReport struct {
	Purposes []string  `json:"purposes"`
	Since    time.Time `json:"since,omitzero"`    // when it was collected; zero: not recorded
	Expires  time.Time `json:"expires,omitzero"`  // zero: never
	Expired  bool      `json:"expired,omitempty"` // the value is still stored only because of a legal hold
	Retired  bool      `json:"retired,omitempty"` // the field is retired, so only a report shows it
}

// SeenBy sums up the reads of one principal for one purpose.
type SeenBy struct {
	Principal string    `json:"principal"`
	Purpose   string    `json:"purpose"`
	Fields    []string  `json:"fields"`
	First     time.Time `json:"first"`
	Last      time.Time `json:"last"` // more reads may have followed in that hour
}

// Report returns the report on a person, also on an erased one. It needs the actions "rights"
// and "read". A purpose limits it to the fields of that purpose, and "" names none.
func (c *Client) Report(ctx context.Context, id cloakroom.Pseudonym, purpose string) (report Report, err error) {
	return c.ReportWith(ctx, id, Query{Purpose: purpose})
}

// ReportWith is [Client.Report] with q.Purpose and q.SealContext. It ignores the other members of q.
func (c *Client) ReportWith(ctx context.Context, id cloakroom.Pseudonym, q Query) (report Report, err error) {
	err = c.doInto(ctx, &call{verb: "get report", method: http.MethodGet, path: subjectPath(id) + "/report", repeat: true,
		header: [][2]string{{"Cloakroom-Purpose", q.Purpose}}}, &report)
	c.openFields(id, report.Fields, q.SealContext)
	return report, err
}
