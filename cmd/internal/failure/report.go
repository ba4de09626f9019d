// Package failure turns the error of a command into a message, a hint and an exit code.
//
// It knows the errors of the server, the node and the importer. An error that only one command returns
// carries its own code and hint: see [cli.WithCode].
package failure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/importer"
	"cloakroom/internal/nodeexit"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/problem"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
)

// NoNodeYet is the advice for a node that waits on an empty folder.
const NoNodeYet = "this node's folder is in no cluster: run `cloakroom node join` here, or `cloakroom node init` for the first node of a new cluster"

// Report prints an error and what to do about it, and returns the exit code.
func Report(env *cli.Env, dialer *connect.Dialer, err error) int {
	if err == nil {
		return cli.ExitOK
	}
	code := ExitCode(err)
	if errors.Is(err, cloakroom.ErrUnauthenticated) && !env.TokenRead.Load() && env.Log.Load() == nil { // a server has its own tokens
		err = cli.WithHint(errors.New("this command needs a token, and none was given"), connect.NoTokenHint())
	}
	if env.JWTRead.Load() && errors.Is(err, cloakroom.ErrUnauthenticated) {
		err = cli.WithHint(err, "An operator sees why the JWT was refused with `cloakroom platforms list`.")
	}
	if env.JWTRead.Load() && errors.Is(err, cloakroom.ErrDirectoryStale) {
		err = cli.WithHint(err, "If this lasts, `cloakroom platforms list` shows whether the nodes can fetch the JWT's key, "+
			"and `cloakroom health` whether they reach each other.")
	}
	if log := env.Log.Load(); log != nil && env.OnlyLog {
		logFailure(log, err, Hint(dialer, err, code), code)
		return code
	}
	if errors.Is(err, cli.ErrReported) {
		return code
	}
	text := cli.ErrorText(err)
	if env.Log.Load() != nil {
		text = err.Error() // a node keeps the original text, so that it matches its log
	}
	fmt.Fprintf(env.Err, "cloakroom: %s\n", cli.Printable(text))
	for _, fault := range Faults(err) {
		fmt.Fprintf(env.Err, "  %s\n", cli.Printable(fault))
	}
	if hint := Hint(dialer, err, code); hint != "" {
		if errors.As(err, new(*cli.PartialError)) {
			hint = withoutNothingDone(hint)
		}
		fmt.Fprintf(env.Err, "%s\n", cli.Printable(hint))
	}
	return code
}

var nothingDone = regexp.MustCompile(`^Nothing was \w+(\. |: |, because )`)

// withoutNothingDone removes a leading "Nothing was done" or the like from a hint. That statement is true
// only of a single request.
func withoutNothingDone(hint string) string {
	rest := nothingDone.ReplaceAllString(hint, "")
	return strings.ToUpper(rest[:1]) + rest[1:]
}

// ExitCode returns the exit code for an error that is not nil.
func ExitCode(err error) int {
	switch code, given := cli.CodeOf(err); {
	case given:
		return code
	case errors.As(err, new(*node.ShareFileError)):
		return cli.ExitUsage
	case errors.Is(err, cloakroom.ErrOutcomeUnknown):
		return cli.ExitFailed // never "try again", because the request may have taken effect
	case problem.Temporary(err) || errors.Is(err, node.ErrTaken):
		return cli.ExitNotNow
	}
	return cli.ExitFailed
}

// Faults returns one line for each fault in a configuration file or in a server's validation error.
func Faults(err error) (lines []string) {
	var file nodefile.Faults
	if errors.As(err, &file) {
		return file.Lines()
	}
	var p *client.Problem
	if !errors.As(err, &p) || len(p.Faults) <= client.ToldFaults { // the error's text lists that many already
		return nil
	}
	for _, f := range p.Faults {
		lines = append(lines, f.String())
	}
	return lines
}

// hints maps errors to advice. The first match wins.
var hints = []struct {
	err  error
	hint string
}{
	{cloakroom.ErrOutcomeUnknown, "It may or may not have been done: check the current state, and repeat the command if necessary. Repeating is safe for erase, restrict, hold, import --key, and all nodes and principals commands."},
	{importer.ErrOthersStored, "Copy the lines that the map lacks to a new file, correct them, and import only that. Without --key or --id, a second run of this file would store the others twice."},
	{importer.ErrRejected, "Correct the rows and import the file again; with --key, rows that are already imported are skipped, even if they have changed. --skip-bad-values imports a person without their bad values."},
	{importer.ErrUntied, "The import stored or skipped these rows, and only their sources are not tied. Correct the sources, and remove erased people from the file; with --key, the same command then ties the others. " +
		"If a source belongs to another person, as when two rows have it, the row may now be a copy that survives their erasure: " +
		"erase the copy by its pseudonym in the map."},
	{importer.ErrLost, "Nothing was imported. Check that --addr is the right cluster. After a loss, add --restore to put the people back under their pseudonyms. If they have expired, add --trust-map."},
	{importer.ErrResaved, "Nothing was imported, because people would get a second pseudonym. Use the original files. If the similar keys really are different people, add --trust-map."},
	{importer.ErrDoubts, "Correct the rows and import the file again, or give --key COLUMN and --out FILE to import the good rows first."},
	{importer.ErrStrict, "Correct the row and import the file again, or leave --strict out to import the good rows."},
	{cloakroom.ErrUnauthenticated, "Name a file with a valid token of this cluster: --token-file FILE or CLOAKROOM_TOKEN_FILE."},
	{cloakroom.ErrPurpose, "Name a purpose that your grant covers: --purpose."},
	{cloakroom.ErrDenied, "Give another token with --token-file, or ask somebody with the action access for a principal that may do this: `cloakroom principals create`."},
	{cloakroom.ErrNotFound, "Check the id: the subject may have been erased, may have expired, may be restricted for this purpose, or may live in another cluster (--addr)."},
	{cloakroom.ErrErased, "`cloakroom erase --status ID` shows whether the erasure can still be cancelled. Once it is carried out, the id takes no values, so deposit the person under a new one."},
	{cloakroom.ErrHeld, "Nothing was changed. Somebody with the action rights can end the hold: `cloakroom hold --lift ID`."},
	{cloakroom.ErrBlocked, "This person was erased and must not come back. If they ask to, somebody with the action rights runs `cloakroom sources unblock`."},
	{cloakroom.ErrValueTaken, "Nothing was stored. `cloakroom schema show` lists the unique fields, and `cloakroom search FIELD --equals -` finds who has a value."},
	{cloakroom.ErrVersion, "Somebody changed the subject meanwhile: read it again."},
	{node.ErrTaken, "If the other process is stopping, wait until it has exited. It first hands its shards to other leaders, which takes a few seconds."},
	{node.ErrDamagedFile, nodeexit.DamagedFileHint},
	{node.ErrNone, nodeexit.NoFolderHint},
	{cloakroom.ErrNoNode, "`cloakroom nodes list` shows all nodes."},
	{cloakroom.ErrNoPrincipal, "`cloakroom principals list` shows all principals, and `cloakroom principals requests` those that wait for approval."},
	{cloakroom.ErrFingerprint, "Compare the fingerprint with the one in that node's own log. If they differ, somebody else may have used the join token: remove the node and make a new token."},
	{cloakroom.ErrJoinToken, "Make a new one on a node of the cluster: cloakroom join-token create."},
	{cloakroom.ErrShare, "Each custodian must give a different share of this cluster: try another one. A node that was off during a rekey knows only the old shares: unseal another node first, or give this one the old shares."},
	{cloakroom.ErrSealed, "The node has no keys yet. Run `cloakroom status` against its operator listener to see whether it waits for a custodian (nodes admit) or, after a seal, a restore or a stop of all nodes, for shares (unseal)."},
	{cloakroom.ErrDirectoryStale, "The node has been cut off from the directory's majority for too long: check that most nodes run and reach each other. If most are gone for good, see `cloakroom recover --help`."},
	{cloakroom.ErrBudgetExceeded, "Wait, or ask somebody with the action access for a larger budget: `cloakroom principals budget`. An export waits longer with --max-wait."},
	{cloakroom.ErrBudgetUnavailable, "The node cannot reach the directory's majority: check that most nodes run and reach each other."},
	{cloakroom.ErrStarting, "The node is starting or stopping: try again in a few seconds. If this lasts, `cloakroom health` says what it waits for."},
	{cloakroom.ErrAuditUnavailable, "The node cannot write its audit log: make room on that disk or repair it. Meanwhile, ask another node with --addr."},
	{client.ErrIncomplete, "More people may match. `cloakroom status` shows whether an index is still being built, and `cloakroom health` whether a shard is down or lost."},
	{cloakroom.ErrUnavailable, "Nothing was done. `cloakroom health` says whether to try again later, or what must be repaired first."},
	{cloakroom.ErrMemoryFull, "`cloakroom status` shows which node's memory or disk is full. If compaction is freeing room, wait. Otherwise make room on the disk, or give the node more memory (`memory.limit` in its file, --memory-limit of dev), or erase subjects."},
	{context.Canceled, "Interrupted. A change that the cluster has begun goes on. You can run the command again; an import with --key resumes."},
}

// Hint returns advice for an error, or "" if there is none.
func Hint(dialer *connect.Dialer, err error, code int) string {
	var file nodefile.Faults
	if errors.As(err, &file) {
		return cmp.Or(file.Hint, "docs/reference/configuration.md describes every key; `cloakroom node check-config` checks a file and changes nothing.")
	}
	var start *nodeexit.Error
	if errors.As(err, &start) {
		given, _ := cli.HintOf(err)
		return cmp.Or(given, start.Hint())
	}
	if hint := dialer.Hint(err, code); hint != "" {
		return hint
	}
	if hint, given := cli.HintOf(err); given {
		return hint
	}
	var p *client.Problem
	if errors.As(err, &p) && p.Name() == "no-route" {
		return "That server has no such call. Operator commands go to the operator listener of a node, port 8201 unless its configuration says otherwise: --addr or CLOAKROOM_OPERATOR_ADDR. The other commands go to its API, port 8200. `cloakroom dev` has one only with --ui: see `cloakroom dev --help` for its own commands."
	}
	if errors.Is(err, cloakroom.ErrDenied) && p != nil && strings.Contains(p.Detail, "Cloakroom-Actor") {
		return "Say on whose behalf you call: --actor or CLOAKROOM_ACTOR."
	}
	for _, h := range hints {
		if errors.Is(err, h.err) {
			return h.hint
		}
	}
	var mismatch *client.FingerprintError
	if errors.As(err, &mismatch) {
		return dialer.FingerprintHint(mismatch)
	}
	switch {
	case errors.As(err, new(*node.ShareFileError)):
		return "Correct the file, or start the node without that --share-file."
	case code == cli.ExitPermanent:
		return "Correct that, and start the node again."
	case code == cli.ExitUsage:
		return "Run the command with --help to see how it is used."
	case code == cli.ExitNotNow:
		return "Nothing was done: try again later."
	}
	return ""
}

// logFailure logs the error with which a node exits.
func logFailure(log *slog.Logger, err error, hint string, code int) {
	for _, fault := range Faults(err) {
		log.Error("configuration fault", "fault", fault)
	}
	attrs := []any{"error", err.Error(), "exit_code", code}
	if hint != "" {
		attrs = append(attrs, "hint", hint)
	}
	log.Error("node failed", attrs...)
}
