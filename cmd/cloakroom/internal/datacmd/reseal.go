package datacmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/client/sealed"
	"cloakroom/cmd/internal/exporter"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// resealAttempts is how often a person is read again because somebody else has written meanwhile.
const resealAttempts = 3

// resealer encrypts sealed values again for a new set of public keys (the readers). This file calls that moving a value.
type resealer struct {
	keys    KeyFlags
	restart bool           // start each value's retention anew, instead of keeping its expiry
	server  *client.Client // it has no keys, so it passes ciphertext through

	keyFits bool // some value was encrypted for one of the given private keys
}

// resealSummary counts the people of a list.
type resealSummary struct {
	Moved     int        `json:"moved"`
	Unchanged int        `json:"unchanged"` // they have the new readers already
	NoValue   int        `json:"no_value"`
	NotMoved  []notMoved `json:"not_moved"`
}

// resealOutcome is what a reseal has done for one person.
type resealOutcome int

const (
	noValue resealOutcome = iota
	unchanged
	moved
)

// notMoved is a person who may still have a value for the old readers.
type notMoved struct {
	ID     string `json:"id"`
	Reason string `json:"reason"`
}

func resealCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var r resealer
	c := &cobra.Command{
		Use:   "reseal MAP|LIST|-",
		Short: "Encrypt the sealed values of a list of people for new readers",
		Long: `Reseal opens the values of the people in a map or a list, and seals them for
exactly the readers that you name:

  cloakroom sealed reseal map.csv --private-key diagnosis=old.key --public-key diagnosis=new.pub

It never overwrites a concurrent write, and skips values that already have these
readers, so you can repeat it. It prints each person whose values it could not reseal,
with the reason, and then exits with 1. Keep the old key as long as you need the values
of any of those people.

You need the actions read, update and rights. Each value keeps its expiry, which reseal
reads from the person's report. With --restart-retention it reads no report, and the
retention of each value starts again.`,
		Args: cli.WantArgs(1, "want a map or a list of pseudonyms, - for standard input"),
		RunE: func(c *cobra.Command, args []string) error { return r.run(c.Context(), env, dialer, args[0]) },
	}
	r.keys.Add(c, Seals|Opens|Table)
	c.Flags().BoolVar(&r.restart, "restart-retention", false, "keep each value as long as the schema allows for a new write, which drops its ttl")
	return env.JSONFlag(c)
}

func (r *resealer) run(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path string) error {
	if err := r.keys.Load(env); err != nil {
		return err
	}
	withoutReader := func(f client.SealedField) bool { return len(f.Readers) == 0 }
	if len(r.keys.keys) == 0 || slices.ContainsFunc(slices.Collect(maps.Values(r.keys.fields)), withoutReader) {
		return cli.Usagef("give --private-key FIELD=FILE for the old reader, and --public-key FIELD=FILE for each new reader of each field")
	}
	list, closeList, err := openList(env, path, r.keys.contextColumn)
	if err != nil {
		return err
	}
	defer closeList()
	people, err := list.Peek(math.MaxInt)
	if err != nil {
		return err
	}
	if r.server, err = dialer.API(); err != nil {
		return err
	}
	defer r.server.Close()
	schema, err := readableSchema(ctx, r.server)
	if err != nil {
		return err
	}
	if err := r.keys.checkNames(schema); err != nil {
		return err
	}
	if err := r.checkGrant(ctx, people); err != nil {
		return err
	}
	cli.SurviveBrokenPipes()
	summary, err := r.moveAll(ctx, env, people)
	if env.JSON {
		err = errors.Join(err, cli.PrintJSON(env.Out, summary))
	} else {
		fmt.Fprintf(env.Err, "%d moved, %d unchanged (these readers already), %d without a value, %d not moved\n", summary.Moved, summary.Unchanged, summary.NoValue, len(summary.NotMoved))
	}
	if err == nil && summary.Unchanged > 0 && !r.keyFits {
		fmt.Fprintf(env.Err, "warning: nothing was moved, and the private key opens none of the values. The unchanged ones are sealed for %s, so keep the private key that belongs to it. "+
			"If that is the old reader, you have swapped the keys.\n", strings.Join(r.keys.public, " and "))
	}
	if err == nil && len(summary.NotMoved) > 0 {
		return cli.WithHint(errors.New("some people were not moved"), "Those who still exist keep their old readers. Keep the old key, remove the causes, and run the same command again.")
	}
	return err
}

// checkGrant tests that the token may read each field, by reading it alone. A read of several fields silently omits those that
// the grant or the purpose does not cover, so they would look empty and keep their old readers.
func (r *resealer) checkGrant(ctx context.Context, people []exporter.Person) error {
	if len(people) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(r.keys.fields)) {
		_, err := r.server.Get(ctx, people[0].ID, client.Query{Fields: []string{name}})
		if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
			return fmt.Errorf("read %s: %w", name, err)
		}
	}
	return nil
}

// moveAll moves the people in order. It stops at an error that is not about one person.
func (r *resealer) moveAll(ctx context.Context, env *cli.Env, people []exporter.Person) (resealSummary, error) {
	summary := resealSummary{NotMoved: []notMoved{}}
	eta := newEstimate(env.Err, "people")
	for i, p := range people {
		outcome, reason, err := r.move(ctx, p)
		for attempt := 1; errors.Is(err, cloakroom.ErrVersion) && attempt < resealAttempts; attempt++ {
			outcome, reason, err = r.move(ctx, p)
		}
		if err != nil {
			reason = r.explain(ctx, p.ID, err)
		}
		switch {
		case reason != "":
			summary.NotMoved = append(summary.NotMoved, notMoved{p.ID.String(), reason})
			if !env.JSON {
				fmt.Fprintf(env.Out, "%s: %s\n", p.ID, cli.Printable(reason))
			}
		case err != nil:
			return summary, &cli.PartialError{Err: fmt.Errorf("stopped after %d of %d people, and can be repeated: %w", i, len(people), err)}
		case outcome == moved:
			summary.Moved++
		case outcome == unchanged:
			summary.Unchanged++
		default:
			summary.NoValue++
		}
		if time.Since(eta.began) > time.Second {
			eta.update(i+1, i+1, len(people))
		}
	}
	return summary, nil
}

// move reseals the values of one person that can be opened. reason says why the others cannot.
func (r *resealer) move(ctx context.Context, p exporter.Person) (outcome resealOutcome, reason string, err error) {
	names := slices.Sorted(maps.Keys(r.keys.fields))
	found, err := r.server.Get(ctx, p.ID, client.Query{Fields: names})
	if err != nil {
		return outcome, "", err
	}
	change := client.Change{Fields: client.Fields{}, Version: found.Version, IdempotencyKey: rand.Text()}
	var faults []string
	for _, name := range names {
		old, has := found.Fields[name]
		readers, label, binding := r.keys.fields[name].Readers, r.keys.label(name), cmp.Or(p.Context, p.ID.String())
		if old.Text() == "***" {
			return outcome, "", errors.New("the token reads only masked values, which cannot be opened")
		}
		if !has {
			continue
		}
		text, err := sealed.Open(r.keys.keys, label, binding, old.Text())
		r.keyFits = r.keyFits || err == nil || errors.Is(err, sealed.ErrMismatch)
		if sealed.HasReaders(old.Text(), readers) {
			outcome = unchanged
			continue
		}
		if err == nil {
			text, err = sealed.Seal(readers, label, binding, text)
		}
		if err != nil {
			faults = append(faults, fmt.Sprintf("%s: %v", name, err))
		} else {
			change.Fields[name] = client.Text(text)
		}
	}
	if len(change.Fields) > 0 && !r.restart {
		err = r.keepExpiries(ctx, p.ID, &change)
	}
	if len(change.Fields) > 0 && err == nil {
		outcome = moved
		_, err = r.server.Change(ctx, p.ID, change)
	}
	return outcome, strings.Join(faults, "; "), err
}

// keepExpiries gives each field of a change the time that its stored value has left. Without a ttl,
// the node would keep the new value as long as the schema allows. It drops values that are about to expire.
func (r *resealer) keepExpiries(ctx context.Context, id cloakroom.Pseudonym, change *client.Change) error {
	asked := time.Now()
	report, err := r.server.Report(ctx, id, "")
	if errors.Is(err, cloakroom.ErrDenied) {
		return cli.WithHint(err, "To keep each value's expiry, reseal needs the action rights. --restart-retention needs none, but may keep values longer.")
	} else if err != nil {
		return err
	}
	change.FieldTTL = map[string]time.Duration{}
	for name := range change.Fields {
		about, has := report.About[name]
		left := about.Expires.Sub(report.Made) - time.Since(asked) - 2*time.Second // 2 s: the node's rounding, and the write
		switch {
		case !has || report.Version != change.Version:
			return cloakroom.ErrVersion
		case about.Expires.IsZero():
		case left < time.Second:
			delete(change.Fields, name)
		default:
			change.FieldTTL[name] = left
		}
	}
	return nil
}

// explain returns why a call has failed for this person, or "" if it would fail for everybody.
func (r *resealer) explain(ctx context.Context, id cloakroom.Pseudonym, err error) string {
	p, _ := errors.AsType[*client.Problem](err)
	switch {
	case errors.Is(err, cloakroom.ErrVersion):
		return "somebody else wrote during every attempt"
	case errors.Is(err, cloakroom.ErrHeld):
		return "under a legal hold"
	case errors.Is(err, cloakroom.ErrErased):
		return "erased"
	case p != nil && len(p.Faults) > 0:
		return p.Faults[0].Field + ": " + p.Faults[0].Reason
	case errors.Is(err, cloakroom.ErrTooLarge):
		return "too large with the new readers"
	case !errors.Is(err, cloakroom.ErrNotFound):
		return ""
	}
	report, err := r.server.Report(ctx, id, "")
	switch {
	case errors.Is(err, cloakroom.ErrNotFound):
		return "unknown or expired"
	case err != nil || report.State == "stored" && len(report.Flags.Restrictions) == 0 && len(report.Flags.Objections) == 0:
		return "erased, expired, restricted or unknown"
	case report.State == "stored":
		return "restricted"
	}
	return report.State
}
