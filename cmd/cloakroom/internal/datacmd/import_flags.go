package datacmd

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/charset"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/signin"
	"cloakroom/internal/values"
)

// importFlags are the flags of import.
type importFlags struct {
	key, id, out, rejects string
	columns               fieldFlag
	null                  []string
	issuer, subject       string

	format, delimiter, encoding, backslash, sheet, list string
	phoneRegion, dateOrder                              string

	ignoreUnknown, skipBadValues, strict, restore, trustMap bool
	domain                                                  string
	ttl                                                     time.Duration
	batch, parallel                                         int
	parallelGiven, update                                   bool
	keys                                                    KeyFlags
}

// The values of --format, --backslash and --date-order. "" means detection from the file.
var (
	importFormats = map[string]rows.Format{"": 0, "xlsx": 0, "csv": rows.Delimited, "tsv": rows.Delimited, "json": rows.JSON, "ndjson": rows.JSON}
	backslashes   = map[string]rows.Backslash{"": 0, "text": rows.BackslashText, "escape": rows.BackslashEscape}
	dateOrders    = map[string]values.Order{"": 0, "dmy": values.DayFirst, "mdy": values.MonthFirst}
)

func (f *importFlags) add(c *cobra.Command) {
	f.keys.Add(c, Seals|Table)
	flags := c.Flags()
	flags.StringVar(&f.key, "key", "", "column with a unique key for each row; needs --out")
	flags.StringVar(&f.id, "id", "", "column with the pseudonym of a row")
	flags.BoolVar(&f.update, "update", false, "with --id: change stored people, and create nobody")
	flags.StringVar(&f.out, "out", "", "file for the pseudonyms, created with mode 0600")
	f.columns = fieldFlag{}
	flags.Var(&f.columns, "field", "FIELD=COLUMN: the column that fills a field; may be given several times")
	flags.BoolVar(&f.ignoreUnknown, "ignore-unknown", false, "ignore columns that match no field")
	flags.StringVar(&f.format, "format", "", "csv, tsv, json, ndjson or xlsx; detected if not given")
	flags.StringVar(&f.delimiter, "delimiter", ",", "what separates cells of CSV; \\t for a tab; detected if not given")
	flags.StringVar(&f.domain, "domain", "", "pseudonymisation domain of the rows")
	flags.DurationVar(&f.ttl, "ttl", 0, "how long the rows are kept, as in 90d or 1y")
	flags.StringVar(&f.phoneRegion, "phone-region", "", "country, as in DE, of phone numbers without a country code; stores them as E.164")
	flags.BoolVar(&f.strict, "strict", false, "write nothing if a row is bad")
	flags.StringVar(&f.rejects, "rejects", "", "file for line,column,reason of every bad row")
	flags.IntVar(&f.batch, "batch", 2000, "maximum number of rows in one request")
	flags.IntVar(&f.parallel, "parallel", 4, "requests in flight; with --update, 32 if not given")
	flags.StringVar(&f.encoding, "encoding", "", "encoding of the file, as in windows-1252; UTF-8 if not given")
	flags.StringVar(&f.backslash, "backslash", "", "meaning of a backslash: escape (MySQL, PostgreSQL) or text; detected if not given")
	flags.StringVar(&f.sheet, "sheet", "", "name of the sheet in an xlsx file")
	flags.StringVar(&f.list, "list", "", "member of a JSON document that lists the people, as in data.users; accepts a part of an export")
	flags.StringVar(&f.dateOrder, "date-order", "", "dmy or mdy: how to read 03/07/1984")
	flags.StringArrayVar(&f.null, "null", nil, "text that means no value, as in NULL; may be given several times")
	flags.BoolVar(&f.skipBadValues, "skip-bad-values", false, "leave out a bad value instead of the whole person")
	flags.BoolVar(&f.restore, "restore", false, "deposit again, under their old pseudonyms, the people in the map whom the cluster has lost")
	flags.BoolVar(&f.trustMap, "trust-map", false, "do not check the map for changed keys and lost people")
	flags.StringVar(&f.issuer, "issuer", "", "identity provider at which the people log in; needs --subject")
	flags.StringVar(&f.subject, "subject", "", "column with the issuer's identifier for each person")
}

// check validates the flags, and returns all errors joined.
func (f *importFlags) check(path string) error {
	if f.delimiter == `\t` {
		f.delimiter = "\t"
	}
	f.phoneRegion = strings.ToUpper(f.phoneRegion)
	_, format := importFormats[f.format]
	_, backslash := backslashes[f.backslash]
	_, order := dateOrders[f.dateOrder]
	_, noMap := os.Stat(f.out)
	var faults []error
	for _, rule := range []struct {
		broken bool
		text   string
	}{
		{f.key != "" && f.id != "", "give --key or --id, not both"},
		{f.key != "" && (f.out == "" || f.out == "-"), "--key needs --out FILE: the map is what makes a second run change nothing"},
		{f.id != "" && f.out != "", "--out is of no use with --id: the file has the pseudonyms already"},
		{f.update && (f.id == "" || f.domain != ""), "--update needs --id COLUMN, and takes no --domain: the pseudonym names the person"},
		{f.update && strings.Contains(strings.Join(slices.Collect(maps.Keys(f.columns)), ""), "."), "--update with --field FIELD.MEMBER would delete the other members: put the whole JSON value into one column"},
		{f.restore && (f.key == "" || noMap != nil), "--restore needs --key, and --out with the map of the earlier import"},
		{f.rejects != "" && (sameFile(f.rejects, path) || sameFile(f.rejects, f.out)), "--rejects would overwrite the file or the map"},
		{f.strict && path == "-", "--strict reads twice, which standard input can't: name a file"},
		{(f.issuer == "") != (f.subject == ""), "give --issuer and --subject COLUMN together"},
		{len(f.issuer) > cloakroom.MaxIssuerBytes, fmt.Sprintf("--issuer: want at most %d bytes", cloakroom.MaxIssuerBytes)},
		{len(f.delimiter) > 1 || strings.ContainsAny(f.delimiter, "\"\r\n"), `--delimiter: want one character, such as ';' or '\t'`},
		{!format, "--format: want csv, tsv, json, ndjson or xlsx"},
		{!backslash, "--backslash: want escape or text"},
		{!order, "--date-order: want dmy or mdy"},
		{f.encoding != "" && charset.Named(f.encoding) == nil, "--encoding: want a name such as windows-1252, macintosh or shift_jis"},
		{f.ttl < 0 || f.ttl%time.Second != 0, "--ttl: want a positive time in whole seconds"},
		{f.batch < 1 || f.batch > cloakroom.MaxBatchSubjects, fmt.Sprintf("--batch: want 1 to %d", cloakroom.MaxBatchSubjects)},
		{f.parallel < 1 || f.parallel > 64, "--parallel: want 1 to 64"},
		{f.phoneRegion != "" && !values.KnownRegion(f.phoneRegion), "--phone-region: want a country as in DE"},
	} {
		if rule.broken {
			faults = append(faults, errors.New(rule.text))
		}
	}
	return errors.Join(faults...)
}

// sameFile reports whether two paths name one regular file, now or once it is created.
func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	if errA != nil || errB != nil {
		return filepath.Clean(a) == filepath.Clean(b)
	}
	return infoA.Mode().IsRegular() && os.SameFile(infoA, infoB)
}

// rowsConfig returns the configuration for reading the import file.
func (f *importFlags) rowsConfig(path string, fields []client.SchemaField) rows.Config {
	cfg := rows.Config{
		Columns: maps.Clone(f.columns), Key: f.key + f.id, Subject: f.subject, Context: f.keys.contextColumn, IgnoreUnknown: f.ignoreUnknown, Null: f.null,
		Format: importFormats[f.format], Encoding: charset.Named(f.encoding), Backslash: backslashes[f.backslash], Sheet: f.sheet, List: f.list,
	}
	cfg.KeyIsID = f.id != ""
	if extension := strings.ToLower(filepath.Ext(path)); extension == ".ndjson" || extension == ".jsonl" {
		cfg.Format = cmp.Or(cfg.Format, rows.JSON) // even if the first line is broken
	}
	if f.delimiter != "" {
		cfg.Comma = f.delimiter[0]
	}
	for _, field := range fields {
		if _, named := cfg.Columns[field.Name]; !named && signin.IsField(field.Name, field.Purposes) {
			cfg.Columns[field.Name] = "" // an export of 0.12.0 has this column, and its old sign-outs must not come back
		}
		cfg.Fields = append(cfg.Fields, field.Name)
		cfg.JSON = append(cfg.JSON, field.Type == string(fieldtype.JSON))
		cfg.Types = append(cfg.Types, fieldtype.Type(field.Type))
	}
	return cfg
}

// fieldFlag is the value of --field. It accepts the syntax of pflag's StringToString, but refuses
// two columns for one field instead of keeping the last.
type fieldFlag map[string]string

// Set adds FIELD=COLUMN, or several of them as one line of CSV.
func (f *fieldFlag) Set(text string) (err error) {
	pairs := []string{strings.Trim(text, `"`)}
	if strings.Count(text, "=") > 1 {
		if pairs, err = csv.NewReader(strings.NewReader(text)).Read(); err != nil {
			return errors.New("want FIELD=COLUMN, once for each --field")
		}
	}
	for _, pair := range pairs {
		field, column, ok := strings.Cut(pair, "=")
		if !ok {
			return errors.New("want FIELD=COLUMN")
		}
		if other, twice := (*f)[field]; twice && other != column {
			return fmt.Errorf(`%s has two columns: join them as in %[1]s="{First} {Last}"`, field)
		}
		(*f)[field] = column
	}
	return nil
}

// String returns the pairs in brackets.
func (f *fieldFlag) String() string {
	return strings.TrimPrefix(fmt.Sprint(map[string]string(*f)), "map")
}

// Type names the flag's type in the help.
func (*fieldFlag) Type() string { return "stringToString" }
