package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/fieldtype"
)

// order is a row of the shop's database. It holds nothing personal.
type order struct {
	Number   int
	Customer cloakroom.Pseudonym
	Item     string
	Euros    int
}

const maxOrders = 200 // one grant covers all their customers

// addOrder makes up an order. The caller holds s.mu, or is New.
func (s *Shop) addOrder(customer cloakroom.Pseudonym) {
	items := []order{
		{Item: "Wool coat", Euros: 240}, {Item: "Umbrella", Euros: 35}, {Item: "Felt hat", Euros: 68},
		{Item: "Raincoat", Euros: 129}, {Item: "Silk scarf", Euros: 54}, {Item: "Gloves", Euros: 42},
		{Item: "Tote bag", Euros: 19},
	}
	o := items[len(s.orders)%len(items)]
	o.Number, o.Customer = 1041+len(s.orders), customer
	s.orders = append(s.orders, o)
}

// allOrders returns the orders, newest first, and their customers.
func (s *Shop) allOrders() (orders []order, customers []cloakroom.Pseudonym) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range slices.Backward(s.orders) {
		orders, customers = append(orders, o), append(customers, o.Customer)
	}
	return orders, customers
}

// orderList is the data of the template "orders".
type orderList struct {
	Rows     []order
	Erased   map[cloakroom.Pseudonym]bool
	Fields   []string // of the shop, as far as the schema has them
	Grant    client.BrowserGrant
	Searched bool
	Notice   string // why names are missing
}

// HasEmail reports whether the page shows and asks for e-mail addresses.
func (l orderList) HasEmail() bool { return slices.Contains(l.Fields, "email") }

// list searches and sorts the orders by name, and mints a grant for their customers.
// If Cloakroom fails, the shop still shows its rows.
func (s *Shop) list(r *http.Request) orderList {
	orders, customers := s.allOrders()
	s.mu.Lock()
	l := orderList{Rows: orders, Erased: maps.Clone(s.erased)}
	s.mu.Unlock()
	var err error
	if l.Fields, err = s.fields(r.Context()); err == nil {
		l.Grant, err = s.mintRead(r, l.Fields, customers)
	}
	if err == nil {
		err = s.arrange(r, &l, customers)
	}
	if err != nil {
		l.Notice = explain(err).text
	}
	return l
}

// fields returns the shop's fields. A real application knows its schema, but dev takes any.
func (s *Shop) fields(ctx context.Context) ([]string, error) {
	schema, err := s.cfg.Client.Schema(ctx)
	if err != nil {
		return nil, err
	}
	has := func(name string, typ fieldtype.Type) bool {
		return slices.ContainsFunc(schema.Fields, func(f client.SchemaField) bool { return f.Name == name && f.Type == string(typ) && !f.Retired })
	}
	switch {
	case !has("display_name", fieldtype.Text):
		return nil, statusError{http.StatusConflict, "The schema has no text field display_name. Declare it, or start dev without --schema."}
	case has("email", fieldtype.Email):
		return []string{"display_name", "email"}, nil
	}
	return []string{"display_name"}, nil
}

func (s *Shop) mintRead(r *http.Request, fields []string, customers []cloakroom.Pseudonym) (client.BrowserGrant, error) {
	var ids []string
	for _, id := range customers {
		ids = append(ids, id.String())
	}
	return s.cfg.Client.MintRead(r.Context(), ids, client.MintOptions{Origin: s.origin(r), Fields: fields, Level: cloakroom.Linearizable})
}

// arrange lets Cloakroom filter and sort the customers. Its answer has pseudonyms only.
func (s *Shop) arrange(r *http.Request, l *orderList, customers []cloakroom.Pseudonym) error {
	a := client.Arrangement{
		Field: "display_name", Contains: strings.TrimSpace(r.PostFormValue("search")),
		Order: client.Order(r.PostFormValue("order")), Level: cloakroom.Linearizable,
	}
	if a.Contains == "" && a.Order == "" {
		return nil
	}
	found, err := s.cfg.Client.Arrange(r.Context(), customers, a)
	if err != nil {
		return err
	}
	if len(found.Unavailable) > 0 {
		return cloakroom.ErrUnavailable
	}
	l.Searched = a.Contains != ""
	if l.Searched {
		l.Rows = slices.DeleteFunc(l.Rows, func(o order) bool { return !slices.Contains(found.IDs, o.Customer) })
	}
	if a.Order != "" {
		sorted := slices.Concat(found.IDs, found.Missing)
		slices.SortStableFunc(l.Rows, func(a, b order) int { return slices.Index(sorted, a.Customer) - slices.Index(sorted, b.Customer) })
	}
	return nil
}

func (s *Shop) showPage(w http.ResponseWriter, r *http.Request) error {
	// The page asks its own node first.
	urls := s.origin(r) + " " + strings.Join(s.cfg.NodeURLs, " ")
	return s.render(w, "page.html", map[string]any{"List": s.list(r), "Nodes": s.nodes(), "NodeURLs": urls})
}

func (s *Shop) showOrders(w http.ResponseWriter, r *http.Request) error {
	return s.render(w, "orders", s.list(r))
}

// renewGrant mints a new grant for the page's cloak-renew request. The server chooses whom the grant covers, never the page.
func (s *Shop) renewGrant(w http.ResponseWriter, r *http.Request) error {
	fields, err := s.fields(r.Context())
	if err != nil {
		return err
	}
	_, customers := s.allOrders()
	grant, err := s.mintRead(r, fields, customers)
	if err != nil {
		return err
	}
	return sendGrant(w, grant)
}

func sendGrant(w http.ResponseWriter, grant client.BrowserGrant) error {
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(grant)
}

// beginSignUp lets the browser store one provisional person, under a pseudonym that the shop remembers.
func (s *Shop) beginSignUp(w http.ResponseWriter, r *http.Request) error {
	fields, err := s.fields(r.Context())
	if err != nil {
		return err
	}
	grant, err := s.cfg.Client.MintDeposit(r.Context(), client.MintOptions{Origin: s.origin(r), Fields: fields, Provisional: client.DefaultProvisional})
	if err != nil {
		return err
	}
	id, err := cloakroom.ParsePseudonym([]byte(grant.ID))
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.pending[id] = true // a real application keeps it in the visitor's session
	s.mu.Unlock()
	return sendGrant(w, grant)
}

var errUnknownSignUp = statusError{http.StatusBadRequest, "This sign-up is unknown or already complete. Please try again."}

// finishSignUp gets the form without its personal fields, adds an order, and then makes the provisional person permanent.
func (s *Shop) finishSignUp(w http.ResponseWriter, r *http.Request) error {
	id, err := cloakroom.ParsePseudonym([]byte(r.PostFormValue("pseudonym")))
	if err != nil {
		return errUnknownSignUp
	}
	// Arrange tells whether the browser has stored the person, and returns no value.
	stored, err := s.cfg.Client.Arrange(r.Context(), []cloakroom.Pseudonym{id}, client.Arrangement{Field: "display_name", Level: cloakroom.Linearizable})
	if err != nil {
		return err
	}
	if len(stored.IDs) == 0 {
		return errUnknownSignUp
	}
	if err := s.commitSignUp(id); err != nil {
		return err
	}
	if err := s.cfg.Client.Claim(r.Context(), id); err != nil {
		return err
	}
	return s.render(w, "signed-up", id)
}

func (s *Shop) commitSignUp(id cloakroom.Pseudonym) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.pending[id]:
		return errUnknownSignUp
	case len(s.orders) >= maxOrders:
		return statusError{http.StatusConflict, "The demo takes no more orders. Start dev again."}
	}
	delete(s.pending, id)
	s.addOrder(id)
	return nil
}

// erase erases a customer in Cloakroom and shows the receipt. The shop's rows do not change.
func (s *Shop) erase(w http.ResponseWriter, r *http.Request) error {
	id, err := cloakroom.ParsePseudonym([]byte(r.PostFormValue("customer")))
	if _, customers := s.allOrders(); err != nil || !slices.Contains(customers, id) {
		return statusError{http.StatusNotFound, "The shop has no such customer."}
	}
	document, err := s.cfg.Client.Keys(r.Context())
	if err != nil {
		return err
	}
	keys, err := client.ParseReceiptKeys(document)
	if err != nil {
		return err
	}
	signed, err := s.cfg.Client.Erase(r.Context(), id)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.erased[id] = true
	s.mu.Unlock()
	receipt, err := keys.Verify(signed)
	if err != nil {
		return err
	}
	var indented bytes.Buffer
	_ = json.Indent(&indented, signed, "", "  ") // Verify has parsed it
	return s.render(w, "receipt", map[string]any{"Receipt": receipt, "JSON": indented.String()})
}
