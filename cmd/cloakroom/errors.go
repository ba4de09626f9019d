package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/importer"
	"cloakroom/cmd/cloakroom/nodefile"
	"cloakroom/internal/dates"
	"cloakroom/internal/problem"
	"cloakroom/node"
)

// The exit codes.
const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
	exitNotNow = 3

	// exitPermanent is EX_CONFIG. It cannot be 2, because a Go program that crashes exits with 2.
	exitPermanent = 78
)

// usageError means that the command was called incorrectly.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usage(err error) error { return &usageError{err} }

func usagef(format string, args ...any) error { return usage(fmt.Errorf(format, args...)) }

// errReported is a failure whose message is already printed.
var errReported = errors.New("failed")

// report prints an error and what to do about it, and returns the exit code.
func (a *app) report(err error) int {
	if err == nil {
		return exitDone
	}
	code := exitCode(err)
	if log := a.log.Load(); log != nil && a.onlyLog {
		logFailure(log, err, a.hintOf(err, code), code)
		return code
	}
	if err == errUnhealthy {
		return code
	}
	if err != errReported {
		fmt.Fprintf(a.err, "cloakroom: %s\n", printable(a.textOf(err)))
		for _, fault := range faultsOf(err) {
			fmt.Fprintf(a.err, "  %s\n", printable(fault))
		}
	}
	if hint := a.hintOf(err, code); hint != "" {
		if errors.As(err, new(*partialError)) {
			hint = withoutNothingDone(hint)
		}
		fmt.Fprintf(a.err, "%s\n", printable(hint))
	}
	return code
}

// textOf returns the message for an error. A node keeps the original text, so that it matches its log.
func (a *app) textOf(err error) string {
	if a.log.Load() != nil {
		return err.Error()
	}
	return errorText(err)
}

// partialError is the failure of a command that has done a part of its work.
type partialError struct{ err error }

func (e *partialError) Error() string { return e.err.Error() }
func (e *partialError) Unwrap() error { return e.err }

var nothingDone = regexp.MustCompile(`^Nothing was \w+(\. |: |, because )`)

// withoutNothingDone removes a leading "Nothing was done" or the like from a hint. That claim is true
// only of a single request.
func withoutNothingDone(hint string) string {
	rest := nothingDone.ReplaceAllString(hint, "")
	return strings.ToUpper(rest[:1]) + rest[1:]
}

func exitCode(err error) int {
	if errors.As(err, new(*permanentError)) {
		return exitPermanent
	}
	var u *usageError
	if errors.As(err, &u) || errors.As(err, new(*node.ShareFileError)) {
		return exitUsage
	}
	var control *controlError
	if errors.As(err, &control) {
		return control.code
	}
	if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		return exitFailed // never "try again", because the request may have taken effect
	}
	if problem.Temporary(err) || err == errUnhealthy || errors.Is(err, errNotSafe) || errors.Is(err, errNoDrainTarget) || errors.Is(err, errDrainStuck) || errors.Is(err, node.ErrTaken) {
		return exitNotNow
	}
	return exitFailed
}

// faultsOf returns one line for each fault in a configuration file or in a server's validation error.
func faultsOf(err error) (lines []string) {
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
	{errNoDev, "Is it running, with more than one node? Start it with `cloakroom dev --nodes 3`. If its first node is not at that port, name its address with --addr, or the socket with --control."},
	{importer.ErrRejected, "Correct the rows and import the file again; with --key, rows that are already imported are skipped. --skip-bad-values imports a person without their bad values."},
	{importer.ErrUntied, "The import stored or skipped these rows, and only their sources are not tied. Correct the sources, and remove erased people from the file; with --key, the same command then ties the others."},
	{importer.ErrLost, "Nothing was imported. Check that --addr is the right cluster. After a loss, add --restore to put the people back under their pseudonyms. If they have expired, add --trust-map."},
	{importer.ErrOlderNode, "Name an updated node with --addr, or update that one first (docs/operate/upgrade.md)."},
	{importer.ErrResaved, "Nothing was imported, because people would get a second pseudonym. Use the original files. If the similar keys really are different people, add --trust-map."},
	{importer.ErrStrict, "Correct the row and import the file again, or leave --strict out to import the good rows."},
	{cloakroom.ErrUnauthenticated, "Name the file with your token: --token-file FILE or CLOAKROOM_TOKEN_FILE."},
	{cloakroom.ErrPurpose, "Name a purpose that your grant covers: --purpose."},
	{cloakroom.ErrDenied, "Give another token with --token-file, or ask somebody with the action access for a principal that may do this: `cloakroom principals create`."},
	{cloakroom.ErrNotFound, "Check the id: the subject may have been erased, may be restricted for this purpose, or may live in another cluster (--addr)."},
	{cloakroom.ErrErased, "An erased id takes no new values; deposit the person under a new one."},
	{cloakroom.ErrHeld, "Nothing was changed. Somebody with the action rights can end the hold: `cloakroom hold --lift ID`."},
	{cloakroom.ErrBlocked, "This person was erased and must not come back. If they ask to, somebody with the action rights runs `cloakroom sources unblock`."},
	{cloakroom.ErrValueTaken, "Nothing was stored. `cloakroom schema show` lists the unique fields, and `cloakroom search FIELD --equals -` finds who has a value."},
	{cloakroom.ErrVersion, "Somebody changed the subject meanwhile: read it again."},
	{errNeeded, ""},
	{errNotSafe, "`cloakroom health` says what is missing. If a node is restarting or replicas are catching up, --wait waits for that."},
	{errHealthToken, "Name its file with --token-file or CLOAKROOM_TOKEN_FILE. `cloakroom health --node` asks about one node and needs no token."},
	{node.ErrTaken, "If the other process is stopping, wait until it has exited. It first hands its shards to other leaders, which takes a few seconds."},
	{errNoJoinToken, "If this node was in a cluster before, see that its disk is mounted. A new node needs a token in that file: make one on a node of the cluster with `cloakroom join-token create`. The first node of a cluster needs `cloakroom node init` instead."},
	{node.ErrDamagedFile, damagedFileHint},
	{node.ErrNone, "A node that ran here before has its folder elsewhere: see that its disk is mounted, and start it again. Only a node that is new begins without a folder: it joins a cluster with --join-token-file, or founds one with `cloakroom node init`."},
	{errDrainStuck, "A shard without a majority cannot move: `cloakroom health` says what to do. The drain then continues by itself, unless you run `nodes drain NAME --cancel`."},
	{errNoDrainTarget, "Add a node and drain again, or move only the leaders with --leaders-only; `nodes drain NAME --cancel` ends it."},
	{cloakroom.ErrNoNode, "`cloakroom nodes list` shows all nodes."},
	{cloakroom.ErrNoPrincipal, "`cloakroom principals list` shows all principals, and `cloakroom principals requests` those that wait for approval."},
	{cloakroom.ErrFingerprint, "Compare the fingerprint with the one in that node's own log. If they differ, somebody else may have used the join token: remove the node and make a new token."},
	{cloakroom.ErrJoinToken, "Make a new one on a node of the cluster: cloakroom join-token create."},
	{cloakroom.ErrShare, "Each custodian must give a different share of this cluster: try another one."},
	{cloakroom.ErrSealed, "The node has no keys yet. Run `cloakroom status` against its operator listener to see whether it waits for a custodian (nodes admit) or, after all nodes have stopped, for shares (unseal)."},
	{cloakroom.ErrDirectoryStale, "The node has been cut off from the directory's majority for too long: check that most nodes run and reach each other. If most are gone for good, see `cloakroom recover --help`."},
	{cloakroom.ErrBudgetExceeded, "Wait, or ask somebody with the action access for a larger budget: `cloakroom principals budget`. An export waits longer with --max-wait."},
	{cloakroom.ErrBudgetUnavailable, "The node cannot reach the directory's majority: check that most nodes run and reach each other."},
	{cloakroom.ErrStarting, "The node is starting or stopping: try again in a few seconds. If this lasts, `cloakroom health` says what it waits for."},
	{cloakroom.ErrAuditUnavailable, "The node cannot write its audit log: make room on that disk or repair it. Meanwhile, ask another node with --addr."},
	{client.ErrIncomplete, "More people may match. `cloakroom status` shows whether an index is still being built, and `cloakroom health` whether a shard is down or lost."},
	{cloakroom.ErrUnavailable, "Nothing was done. `cloakroom health` says whether to try again later, or what must be repaired first."},
	{cloakroom.ErrMemoryFull, "`cloakroom status` shows which node's memory or disk is full. Make room on the disk, or give the node more memory (`memory.limit` in its file, --memory-limit of dev), or erase subjects."},
	{context.Canceled, "Interrupted. A change that the cluster has begun goes on. You can run the command again; an import with --key resumes."},
}

// hintOf returns advice for an error, or "" if there is none.
func (a *app) hintOf(err error, code int) string {
	var file nodefile.Faults
	if errors.As(err, &file) {
		return "docs/reference/configuration.md describes every key; `cloakroom node check-config` checks a file and changes nothing."
	}
	var start *startError
	if errors.As(err, &start) {
		return start.hint()
	}
	if (code == exitUsage || certificateHint(err) != "") && hasByteOrderMark(a.caCert) {
		return "The file of --cacert begins with a byte order mark, as PowerShell's > writes it. Save it as plain ASCII."
	}
	if hint := certificateHint(err); hint != "" {
		return hint
	}
	var unreachable *client.UnreachableError
	if errors.As(err, &unreachable) {
		return a.portKind.unreachableHint(unreachable)
	}
	var older *olderNodeError
	if errors.As(err, &older) {
		return "Nothing was done. Update that node first (docs/operate/upgrade.md), or ask one that is updated: there, `cloakroom nodes list` shows each node's version."
	}
	var plain *noTLSError
	if errors.As(err, &plain) {
		return "Nothing was sent. Name the operator listener of a node with --addr or CLOAKROOM_OPERATOR_ADDR. To reach your own `cloakroom dev` without TLS: --addr http://" + plain.host
	}
	var p *client.Problem
	if errors.As(err, &p) && p.Name() == "no-route" {
		return "That server has no such call. Operator commands go to the operator listener of a node, port 8201 unless its configuration says otherwise: --addr or CLOAKROOM_OPERATOR_ADDR. `cloakroom dev` has none: see `cloakroom dev --help` for its own commands."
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
		return cmp.Or(a.portKind.portHint(mismatch.Host), fingerprintHint(mismatch))
	}
	switch {
	case errors.As(err, new(*node.ShareFileError)):
		return "Correct the file, or start the node without that --share-file."
	case errors.As(err, new(*permanentError)):
		return "Correct that, and start the node again."
	case code == exitUsage:
		return "Run the command with --help to see how it is used."
	case code == exitNotNow:
		return "Nothing was done: try again later."
	}
	return ""
}

// certificateHint returns advice for a rejected server certificate, or "" for other errors.
func certificateHint(err error) string {
	var authority x509.UnknownAuthorityError
	var name x509.HostnameError
	switch {
	case dates.Refusal(err, time.Now()) != "":
		return "Nothing was sent, because " + dates.Refusal(err, time.Now()) + ". Compare the clocks of both machines. If they are right, renew the node's api.tls.cert. " +
			"A sealed node cannot renew its own certificate: reach it with --fingerprint and the fingerprint in its log."
	case errors.As(err, &authority):
		return "Nothing was sent. If the node has `api.tls: internal`, have `cloakroom nodes ca` print the certificate of its authority and name the file: --cacert FILE or CLOAKROOM_CACERT."
	case errors.As(err, &name) && len(name.Certificate.DNSNames)+len(name.Certificate.IPAddresses) == 0:
		return "Nothing was sent. A node's certificate names no host until a custodian has admitted the node: ask another one with --addr, and see `cloakroom nodes list`. " +
			"If the certificate is your own api.tls.cert, it needs subject alternative names."
	case errors.As(err, &name):
		return "Nothing was sent. Use the address that the node is configured with, api.advertise: its certificate names no other."
	}
	return ""
}

// fingerprintHint returns advice for a server with an unknown or changed fingerprint.
func fingerprintHint(e *client.FingerprintError) string {
	if e.Want == "" {
		return "Nothing was sent. Compare that fingerprint with the one that `node init` printed, or that the node's log shows; if they are the same, give it once: --fingerprint " + e.Node
	}
	if servers, err := readKnown(); err == nil && servers.replaced(e) {
		return "Nothing was sent. The node seems to have been replaced: the same cluster has certified the new key for this address. " +
			"Check that `cloakroom nodes list`, asked at another node, shows the new fingerprint for it. " +
			"If not, somebody may be intercepting the connection. If it does, give it once: --fingerprint " + e.Node
	}
	return "Nothing was sent. Somebody may be intercepting the connection. If the node at this address was set up again, give its new fingerprint once with --fingerprint: `node init` printed it, its own log shows it, and so does `cloakroom nodes list`, asked at another node."
}
