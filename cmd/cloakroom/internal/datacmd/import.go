package datacmd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/schemacmd"
	"cloakroom/cmd/internal/importer"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/values"
	"cloakroom/internal/wholefile"
)

func importCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var f importFlags
	c := &cobra.Command{
		Use:   "import FILE.csv|FILE.ndjson|-",
		Short: "Deposit the rows of a file",
		Long: `Import deposits every row of a CSV, TSV, JSON, NDJSON or xlsx file, which may be
compressed with gzip. It recognises the format by the content.

  cloakroom import people.csv --key customer_no --out map.csv

writes the map: a file with customer_no,pseudonym for every deposited row. A second run
skips the rows whose key is already in the map, so it resumes an interrupted import and
changes nothing else. Until the import is complete, map.csv.unfinished exists next to
the map. Keep both files, and keep them secret. Never save the map from a spreadsheet,
which changes keys such as 00017. After a loss, the same command with --restore puts
people back under the pseudonyms of the map.

With --id COLUMN that column supplies the pseudonyms. A missing person is created. Of a
stored person, only the cells that have a value change, which counts against a change
budget. With --update too, nobody is created, and the token needs the action update.

Without --key or --id, the server generates pseudonyms, and line,pseudonym goes to --out
or standard output. A second run then deposits every row again, so a file with a
doubtful value or row is refused before anything is stored.

A column fills the field of the same name, whatever its case, spaces and
underscores. An empty cell is no value. --field names other columns:

  --field email=profile.email
  --field email=Attributes.email    (from a list of {"Name": "email", "Value": …})
  --field display_name="{First Name} {Last Name}"
  --field address.city=City --field address.zip=ZIP

A bad row is reported by line and column, never by content. The other rows are
imported, and the exit code is 1. With --strict the file is checked first, and
nothing is written if a row is bad. Only the server checks the types of values: a
row that it refuses stops a strict import at that point.

In a memory-only cluster, the import ends when a backup has its people. If none has them
after two minutes, the exit code is 1.

A sealed field needs --public-key FIELD=FILE for each reader, and with --issuer also
--context-column. For slow fields, give --addr several nodes, separated by commas.`,
		Args: cli.WantArgs(1, "want the file to import, - for standard input"),
		RunE: func(c *cobra.Command, args []string) error {
			if !c.Flags().Changed("delimiter") {
				f.delimiter = ""
			}
			f.parallelGiven = c.Flags().Changed("parallel")
			return runImport(c.Context(), env, dialer, args[0], &f)
		},
	}
	f.add(c)
	return env.JSONFlag(c)
}

func runImport(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path string, f *importFlags) error {
	if err := f.check(path); err != nil {
		return cli.UsageError(err)
	}
	if err := f.keys.Load(env); err != nil {
		return err
	}
	dialer.HasProgressBar = true
	nodes, err := dialer.APIForEachNode() // these clients get no public keys, because the importer encrypts sealed fields itself
	if err != nil {
		return err
	}
	defer closeAll(nodes)
	schema, err := nodes[0].Schema(ctx)
	if err != nil {
		return err
	}
	fields := schemacmd.LiveFields(schema)
	reading := f.rowsConfig(path, fields)
	reading.Note = func(text string) { fmt.Fprintln(env.Err, text) }
	if err := reading.Check(); err != nil {
		return cli.UsageError(err)
	}
	in, err := env.Open(path, rowsName(path))
	if err != nil {
		return err
	}
	defer in.Close()
	file, err := openRows(in, reading) // before any file is created
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	cfg := importer.Config{
		Server: nodes[0], File: file, Fields: f.fields(fields, file), Key: reading.Key, Restore: f.restore, TrustMap: f.trustMap,
		Domain: f.domain, Issuer: f.issuer, Context: f.keys.contextColumn, BatchRows: f.batch, Parallel: f.parallel,
		Strict: f.strict, SkipBadValues: f.skipBadValues, Note: reading.Note,
	}
	if f.ttl != 0 {
		cfg.TTL = f.ttl.String()
	}
	if f.update && !f.parallelGiven {
		cfg.Parallel = 32 // a request has only one row, and concurrent ones share an fsync
	}
	if err := f.protect(env, &cfg, fields, nodes); err != nil {
		return err
	}
	cfg.KnownMasked = sync.OnceValue(func() bool { return isRecorded(env.Err, file) })
	if err := confirmZeros(env, f.id, file, cfg.KnownMasked); err != nil {
		return err
	}
	if f.update {
		cfg.Update = nodes[0].Change
		warnOfChangeBudget(env.Err, file)
	}
	backup, err := newBackupWait(ctx, nodes[0])
	if err != nil {
		return err
	}
	report, err := newRejects(f.rejects)
	if err != nil {
		return err
	}
	cfg.Reject, cfg.LeaveOut = report.add, report.addValue
	closeOut, err := importOut(env, f, &cfg)
	if err != nil {
		report.discard()
		return errors.Join(err, closeOut())
	}
	cli.SurviveBrokenPipes()
	stored, err := importRun(ctx, env, cfg, report)
	err = errors.Join(err, closeOut(), report.close())
	if !stored {
		return err
	}
	return errors.Join(err, awaitBackup(ctx, env, &cfg, backup))
}

// awaitBackup ends an import whose rows a backup may still lack.
func awaitBackup(ctx context.Context, env *cli.Env, cfg *importer.Config, backup *backupWait) error {
	notes := env.Err
	if env.JSON && cfg.Out == env.Out { // standard error must stay JSON
		notes = io.Discard
	}
	if err := backup.await(ctx, notes); err != nil {
		return &cli.PartialError{Err: err}
	}
	return nil
}

// maxKeylessPipe is how many bytes of a pipe an import without a key keeps in memory.
const maxKeylessPipe = 512 << 20

// openRows examines the input. Without a key, the importer checks all rows first, so a pipe is kept in memory.
func openRows(in io.Reader, cfg rows.Config) (*rows.File, error) {
	if _, isFile := in.(io.Seeker); isFile || cfg.Key != "" {
		return rows.Open(in, cfg)
	}
	all, err := io.ReadAll(io.LimitReader(in, maxKeylessPipe+1))
	if err != nil {
		return nil, err
	}
	if len(all) > maxKeylessPipe {
		return nil, fmt.Errorf("without --key or --id, a pipe can have at most %d MiB: name a file, or give --key", maxKeylessPipe>>20)
	}
	return rows.Open(bytes.NewReader(all), cfg)
}

// warnOfChangeBudget warns of an update that exceeds the default change budget. A token cannot ask for its own budgets.
func warnOfChangeBudget(w io.Writer, file *rows.File) {
	const budget = 1000
	people := 0
	_ = file.Preview(func(row *rows.Row) bool { // the import reports a read error when it gets there
		people += min(len(row.Cells), 1)
		return people <= budget
	})
	if people > budget {
		fmt.Fprintf(w, "warning: the file changes more than %d people, the default hourly change budget. With the application's token, the import would stop there, "+
			"and customers could not save their own edits. Unless you have done so, give it its own token: `cloakroom principals create NAME --like app --change-budget PEOPLE/24h`.\n", budget)
	}
}

// protect checks that each sealed field in the file has a public key. For slow fields it limits the size and number of calls.
func (f *importFlags) protect(env *cli.Env, cfg *importer.Config, schema []client.SchemaField, nodes []*client.Client) error {
	if !slices.ContainsFunc(schema, func(s client.SchemaField) bool { return s.Type == string(fieldtype.Sealed) || s.Protection != "" }) {
		return f.keys.checkNames(schema)
	}
	filled, total, seals := map[string]bool{}, 0, false
	err := cfg.File.Preview(func(row *rows.Row) bool {
		for _, cell := range row.Cells {
			filled[schema[cell.Field].Name], seals = true, seals || cfg.Fields[cell.Field].Sealed
		}
		total++
		return true
	})
	if err != nil { // a long pipe, or an error that the import reports when it gets there
		total = 0
	}
	isFilled := func(field string) bool { return filled[field] }
	if err := f.keys.checkReaders(schema, isFilled); err != nil {
		return err
	}
	if f.issuer != "" && cfg.Context == "" && (seals || total == 0 && len(f.keys.fields) > 0) {
		return cli.Usagef("with --issuer, a sealed field needs --context-column: a login cannot bind its values to the pseudonym")
	}
	slow, values := slowLimit(schema, isFilled)
	if slow == 0 {
		return nil
	}
	cfg.SlowValues = values
	if f.update {
		nodes = nodes[:1] // the one that gets the changes
	}
	for _, node := range nodes {
		cfg.Nodes = append(cfg.Nodes, node)
	}
	if most := min(slowCallsPerNode*len(nodes), 64); !f.parallelGiven || cfg.Parallel > most {
		cfg.Parallel = most
	}
	out := env.Err
	if env.JSON && f.key == "" && f.id == "" && (f.out == "" || f.out == "-") {
		out = io.Discard // standard error must stay JSON
	}
	eta, batches := newEstimate(out, "rows"), 0
	cfg.Delivered = func(deposited, finished int) {
		batches++
		if batches >= cfg.Parallel { // before that, the many unfinished batches would make the estimate too long
			eta.update(deposited, finished, total)
		}
	}
	return nil
}

// rowsName returns the name of the input for messages.
func rowsName(path string) string {
	if path == "-" {
		return "rows"
	}
	return path
}

// importRun runs the import and prints its summary. stored says that this run or an earlier one may have stored a row.
func importRun(ctx context.Context, env *cli.Env, cfg importer.Config, report *rejects) (stored bool, _ error) {
	imp, err := importer.New(cfg)
	if err != nil {
		return false, err
	}
	began := time.Now()
	stop := func() {}
	if cfg.Delivered == nil { // no bar for slow fields: it follows the reading of the file, which is far ahead of the writes
		stop = showProgress(env, imp, cfg.File)
	}
	summary, err := imp.Run(ctx)
	stop()
	took := time.Since(began)
	wrote := summary.Deposited > 0 || summary.Updated > 0 || summary.Unknown > 0 || summary.Tied > 0
	stored = wrote || summary.Skipped > 0 || summary.Restored > 0 || summary.Linked > 0
	report.print(env.Err)
	if env.JSON {
		w := env.Out
		if cfg.Out == env.Out { // standard output is taken by the map
			w = env.Err
		}
		if err2 := cli.PrintJSON(w, summary); err2 != nil {
			return stored, err2
		}
	} else if summary.Read > 0 || err == nil {
		printImported(env.Err, summary, took, cfg.Update != nil)
	}
	if line := imp.StoppedAt(); line > 0 && !(env.JSON && cfg.Out == env.Out) { // in that case standard error must stay JSON
		printStopped(env.Err, line, &cfg, err)
	}
	if err != nil && wrote {
		return stored, &cli.PartialError{Err: err}
	}
	return stored, err
}

// importOut opens the map, the file that receives the pseudonyms, and sets it in cfg.
func importOut(env *cli.Env, f *importFlags, cfg *importer.Config) (closeOut func() error, err error) {
	closeOut = func() error { return nil }
	switch {
	case f.key != "":
		cfg.Journal, err = importer.OpenJournal(f.out, f.key, rand.Reader)
	case f.id != "":
	case f.out == "" || f.out == "-":
		cfg.Out = env.Out
		fmt.Fprintln(env.Err, "Without --key, a second run deposits every row once more.")
	default:
		var m *lineMap
		if m, err = createLineMap(f.out); err == nil {
			cfg.Out, closeOut = m, m.close
		}
	}
	if err == nil && cfg.Out != nil {
		_, err = io.WriteString(cfg.Out, lineMapHeader)
	}
	return closeOut, err
}

const lineMapHeader = "line,pseudonym\n"

// lineMap is the map of an import without --key. It is the only record of the stored pseudonyms,
// so a killed import leaves it behind as <map>.partial.
type lineMap struct {
	file *wholefile.File
	size int
}

func createLineMap(path string) (*lineMap, error) {
	partial := path + ".partial"
	if _, err := os.Lstat(partial); err == nil {
		return nil, fmt.Errorf("%s lists people whom a killed import has stored: keep or erase them, and move the file away", partial)
	}
	file, err := wholefile.CreateVia(path, partial)
	if err != nil {
		return nil, fmt.Errorf("create map: %w", err)
	}
	return &lineMap{file: file}, nil
}

// Write appends rows.
func (m *lineMap) Write(rows []byte) (int, error) {
	m.size += len(rows)
	return m.file.Write(rows)
}

// close commits the map. It discards a map without people, because the file would block the next run.
func (m *lineMap) close() error {
	if m.size <= len(lineMapHeader) {
		m.file.Discard()
		return nil
	}
	return m.file.Commit()
}

// fields returns the importer's fields, each with the converter for its type.
func (f *importFlags) fields(schema []client.SchemaField, file *rows.File) (fields []importer.Field) {
	for i, s := range schema {
		field := importer.Field{Name: s.Name, Column: cmp.Or(f.columns[s.Name], s.Name), MaxBytes: s.MaxBytes, Unique: s.Unique, Slow: s.Protection == "slow"}
		switch fieldtype.Type(s.Type) {
		case fieldtype.Sealed:
			field.Sealed, field.Readers, field.Label = true, f.keys.fields[s.Name].Readers, f.keys.label(s.Name)
		case fieldtype.Text:
			field.Convert = values.Text(s.Lines)
		case fieldtype.Phone:
			field.Convert = values.Phone(cmp.Or(f.phoneRegion, s.Region))
		case fieldtype.Date:
			orders := map[string]values.Order{}
			field.Convert = values.Date(func(separator string) values.Order {
				if _, known := orders[separator]; !known {
					orders[separator] = f.orderOf(file, i, separator)
				}
				return orders[separator]
			})
		}
		fields = append(fields, field)
	}
	return fields
}

// orderOf returns the order of day and month. Without --date-order it infers the order from the
// field's dates in the file.
func (f *importFlags) orderOf(file *rows.File, field int, separator string) (order values.Order) {
	if f.dateOrder != "" {
		return dateOrders[f.dateOrder]
	}
	_ = file.Preview(func(row *rows.Row) bool { // the import reports a read error when it gets there
		for _, cell := range row.Cells {
			if cell.Field == field {
				order |= values.OrderOf(cell.Value, separator)
			}
		}
		return true
	})
	return order
}
