package gatewaycmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/schemacmd"
	"cloakroom/cmd/cloakroom/internal/schemafile"
	"cloakroom/gateway"
	"cloakroom/internal/dates"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
)

// defaultRetention is how long a new field keeps the values of somebody who no longer signs in.
const defaultRetention = 2 * dates.Year

// completeSchema adds the fields, purposes and domains that the cluster lacks, or lists the commands that add them.
func (s *setup) completeSchema(ctx context.Context) error {
	if len(s.waiting) > 0 {
		return nil // the principal that reads the schema still waits for approval
	}
	token, err := s.env.ReadToken(s.cfg.SchemaPrincipal().TokenFile)
	if err != nil {
		return err
	}
	var schema client.Schema
	if err := s.withAPI(ctx, token, func(api *client.Client) (err error) {
		schema, err = api.Schema(ctx)
		return err
	}); err != nil {
		return cli.WithHint(fmt.Errorf("read the schema at cloakroom.addresses: %w", err), "Check that cloakroom.addresses and cloakroom.ca_file name the API of the same cluster as --addr.")
	}
	fields, err := missingFields(schema, s.cfg)
	if err != nil {
		return cli.UsageError(err)
	}
	existing, err := s.access.Domains(ctx)
	if err != nil {
		return err
	}
	domains := slices.DeleteFunc(s.cfg.Domains(), func(name string) bool { return slices.Contains(existing, name) })
	if len(fields) == 0 && len(domains) == 0 {
		return nil
	}
	document, _ := json.Marshal(map[string]any{"fields": fields}) // plain data
	if single, err := s.isSinglePerson(ctx); err != nil {
		return err
	} else if single {
		return s.changeSchema(ctx, document, len(fields) > 0, domains)
	}
	s.waiting = append(s.waiting, "# The cluster lacks something. Somebody with the action schema-write adds it, after an approval if the command asks for one:")
	if len(fields) > 0 {
		s.waiting = append(s.waiting, fmt.Sprintf("echo '%s' | cloakroom schema sync -", document))
	}
	for _, name := range domains {
		s.waiting = append(s.waiting, "cloakroom domains create "+name)
	}
	return nil
}

func (s *setup) isSinglePerson(ctx context.Context) (bool, error) {
	anybody, err := s.dialer.OperatorFor(ctx, client.Token{}) // no token: one with the action access may not read the status
	if err != nil {
		return false, err
	}
	defer anybody.Close()
	status, err := anybody.PublicStatus(ctx)
	return status.SinglePerson, err
}

// withAPI calls the API with token. It retries a 401 for 3 seconds, because the node may not know a new principal yet.
func (s *setup) withAPI(ctx context.Context, token client.Token, call func(*client.Client) error) error {
	options := s.cfg.ClientConfig()
	options.Token = token
	options.Progress = connect.PrintProgress(s.env.Err)
	api, err := client.New(options)
	if err != nil {
		return err
	}
	defer api.Close()
	wait.Until(ctx, 3*time.Second, func() bool {
		err = call(api)
		return !errors.Is(err, cloakroom.ErrUnauthenticated)
	})
	return err
}

// changeSchema makes the changes through a principal that it then revokes, because the gateway must not keep that right.
func (s *setup) changeSchema(ctx context.Context, document []byte, hasFields bool, domains []string) (err error) {
	token, _ := client.NewToken(client.DrawToken()) // a new token is valid
	grant := client.Grant{Name: "setup-" + strings.ToLower(rand.Text()[:6]), Actions: []string{"schema-read", "schema-write"}, Expires: "10m", TokenHash: token.Hash()}
	if _, err := s.access.CreatePrincipal(ctx, grant); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.access.RevokePrincipal(context.WithoutCancel(ctx), grant.Name)) }()
	operator, err := s.dialer.OperatorFor(ctx, token)
	if err != nil {
		return err
	}
	defer operator.Close()
	for _, name := range domains {
		if err := operator.CreateDomain(ctx, name); err != nil {
			return err
		}
		s.say("domain %s: created", name)
	}
	if !hasFields {
		return nil
	}
	file, err := schemafile.Parse(document)
	if err != nil {
		return err
	}
	return s.withAPI(ctx, token, func(api *client.Client) error { return schemacmd.Sync(ctx, api, file, s.env.Out) })
}

// missingFields returns the declarations that add the fields, purposes and search of cfg to the schema. They remove nothing.
func missingFields(schema client.Schema, cfg *gateway.Config) (fields []client.SchemaField, _ error) {
	wanted, live := cfg.Fields(), map[string]client.SchemaField{}
	for _, f := range schema.Fields {
		if !f.Retired {
			live[f.Name] = f
		}
	}
	for _, want := range wanted {
		f, exists := live[want.Name]
		switch {
		case !exists && want.Type == "":
			return nil, cfg.FieldFault(want.Name, "the schema has no field %s, and no provider fills it", want.Name)
		case !exists:
			f = client.SchemaField{Name: want.Name, Type: want.Type, RetentionFrom: "last_write", MaxRetention: retention(live, wanted)}
		case want.Type != "" && !canHold(fieldtype.Type(f.Type), fieldtype.Type(want.Type)):
			return nil, cfg.FieldFault(want.Name, "the field %s has the type %s, which cannot hold what the gateway writes", f.Name, f.Type)
		case cfg.Edits(f.Name) && !gateway.IsEditable(f):
			return nil, cfg.FieldFault(f.Name, "people cannot edit %s: want a field of the type text, email, phone or date that is not unique", f.Name)
		}
		before := len(f.Purposes)
		for _, purpose := range want.Purposes {
			if !slices.Contains(f.Purposes, purpose) {
				f.Purposes = append(f.Purposes, purpose)
			}
		}
		if len(f.Purposes) == 0 {
			f.Purposes = []string{"contact"} // every field needs a purpose; any will do, because no rule reads this field
		}
		f.Number, f.Unchecked = 0, false
		if len(f.Purposes) > before || want.Search != "" && f.Search != want.Search {
			f.Search = cmp.Or(want.Search, f.Search)
			fields = append(fields, f)
		}
	}
	return fields, nil
}

// retention returns the longest retention of the fields that the gateway writes, so that a new field extends nobody's expiry.
func retention(live map[string]client.SchemaField, wanted []client.SchemaField) json.RawMessage {
	var longest time.Duration
	for _, want := range wanted {
		if kept, err := dates.ParseDuration(strings.Trim(string(live[want.Name].MaxRetention), `"`)); err == nil && want.Type != "" {
			longest = max(longest, kept)
		}
	}
	if longest == 0 {
		longest = defaultRetention
	}
	return fmt.Appendf(nil, "%q", dates.FormatDuration(longest))
}

// canHold reports whether the gateway may write its values of one type to a field of the declared type.
func canHold(declared, written fieldtype.Type) bool {
	if declared == fieldtype.Sealed {
		return false
	}
	return declared == written || declared == fieldtype.Text || written == fieldtype.Text
}
