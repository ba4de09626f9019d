package connect

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/charset"
	"cloakroom/internal/dates"
	"cloakroom/internal/ui/cli"
)

// Hint returns advice for an error in reaching or verifying the server, or "". code is the
// exit code of err.
func (d *Dialer) Hint(err error, code int) string {
	hint := certificateHint(err)
	if (code == cli.ExitUsage || hint != "") && hasByteOrderMark(d.CACert) {
		return "The file of --cacert begins with a byte order mark, as PowerShell's > writes it. Save it as plain ASCII."
	}
	if unreachable, ok := errors.AsType[*client.UnreachableError](err); ok && hint == "" {
		return d.port.unreachableHint(unreachable)
	}
	return hint
}

// NoTokenHint says how to give a command its token.
func NoTokenHint() string {
	hint := "Name the token's file with --token-file or CLOAKROOM_TOKEN_FILE."
	if os.Getenv("CLOAKROOM_TOKEN") != "" {
		hint += " CLOAKROOM_TOKEN is set, but the command line ignores it. To use it: printenv CLOAKROOM_TOKEN | cloakroom … --token-file -"
	}
	return hint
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
	case errors.As(err, &name) && len(name.Certificate.DNSNames) == 0 && len(name.Certificate.IPAddresses) == 0:
		return "Nothing was sent. A node's certificate names no host until a custodian has admitted the node: ask another one with --addr, and see `cloakroom nodes list`. " +
			"If the certificate is your own api.tls.cert, it needs subject alternative names."
	case errors.As(err, &name):
		return "Nothing was sent. Use an address that the certificate names, such as the node's api.advertise. " +
			"Or add this one to api.names, and restart the node. If the certificate is your own api.tls.cert, have it issued again."
	}
	return ""
}

// FingerprintHint returns advice for a server with an unknown or changed fingerprint.
func (d *Dialer) FingerprintHint(e *client.FingerprintError) string {
	if !HasPort(e.Host) {
		return d.port.portHint(e.Host)
	}
	if e.Want == "" {
		return "Nothing was sent. " +
			"If `up` runs the node, give --fingerprint with the cluster's fingerprint, which its first run printed. " +
			"Otherwise compare the fingerprint above with the one that `node init` or `backup restore` printed, " +
			"or that the node's log shows. If they are the same, give it once: --fingerprint " + e.Node
	}
	if nodeAddresses(e.Host) != nil && (d.sendsShare || d.Fingerprint != "") {
		return "Nothing was sent. The name has several nodes, and none that answers has that fingerprint. " +
			"Give a node's own address with --addr, or its fingerprint with --fingerprint: `cloakroom nodes list` and the node's log show it."
	}
	if servers, err := ReadKnown(); err == nil && servers.Replaced(e) {
		return "Nothing was sent. The node seems to have been replaced: the same cluster has certified the new key for this address. " +
			"Check that `cloakroom nodes list`, asked at another node, shows the new fingerprint for it. " +
			"If not, somebody may be intercepting the connection. If it does, give it once: --fingerprint " + e.Node
	}
	return "Nothing was sent. Somebody may be intercepting the connection. If the node at this address was set up again, give its new fingerprint once with --fingerprint: `node init` or `backup restore` printed it, its own log shows it, and so does `cloakroom nodes list`, asked at another node."
}

// unreachableHint returns advice for a server that does not answer.
func (k portKind) unreachableHint(e *client.UnreachableError) string {
	if !e.NothingSent() {
		return "The request got no answer. If it was a change, it may or may not have been done. Check the current state, if necessary at another node (--addr). If this happens again, check the port: by default the API uses 8200 and the operator listener 8201."
	}
	if !HasPort(e.Host) {
		return k.portHint(e.Host)
	}
	check := "Check it with `systemctl status cloakroom` on that machine"
	if cli.InPod() {
		check = "Check it with `kubectl get pods` and `kubectl logs`"
	}
	hint := "Is the server running there? " + check + ", or name another address: --addr or CLOAKROOM_ADDR."
	if k != apiPort {
		hint = "Is the node running there? " + check +
			", or name the operator listener of another node: --addr or CLOAKROOM_OPERATOR_ADDR."
	}
	if k == apiPort && IsLoopback(e.Host) {
		hint += " To try Cloakroom without a cluster, start `cloakroom dev`."
	}
	if k == operatorOrDevPort && IsLoopback(e.Host) {
		hint += " A `cloakroom dev` answers this command, too: --addr http://" + DefaultAddress
	}
	return hint
}

// portHint returns advice for an address without a port.
func (k portKind) portHint(host string) string {
	port := "8200"
	if k != apiPort {
		port = "8201"
	}
	return "The address has no port, so the standard web port was tried. A node's default port is " +
		port + ": --addr " + net.JoinHostPort(strings.Trim(host, "[]"), port)
}

// hasByteOrderMark reports whether a regular file begins with the mark of UTF-8 or UTF-16.
func hasByteOrderMark(path string) bool {
	if cli.IsPipe(path) {
		return false
	}
	text, _ := os.ReadFile(path) // a file that cannot be read has none
	return bytes.HasPrefix(text, []byte(charset.Mark)) || bytes.HasPrefix(text, []byte("\xff\xfe"))
}

// MayBeDone reports whether a failed request may have taken effect.
func MayBeDone(err error) bool {
	if unreachable, ok := errors.AsType[*client.UnreachableError](err); ok {
		return !unreachable.NothingSent() && certificateHint(err) == ""
	}
	return errors.Is(err, cloakroom.ErrOutcomeUnknown) || errors.Is(err, context.Canceled)
}
