package upcmd

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"cloakroom/internal/fieldtype"
	"cloakroom/internal/sysapi"
)

// banner is the text that `cloakroom up` prints when its node is ready. The first line is for programs
// that wait for it. Each indented line is a command that the user can paste.
type banner struct {
	Folder        *upFolder
	Settings      *settings
	Saving        bool         // the backups have been started
	API, Operator string       // addresses
	Browser       string       // the URL for browsers, or ""
	Fingerprint   string       // of the cluster
	CACert        string       // the file with which callers verify the API, if they need one
	Joined        bool         // the node has joined a cluster, so its folder has no tokens
	NoApp         bool         // the folder has no app.token
	Example       *bannerField // a field for the example commands; nil unless the cluster is new

	Share              string // the path of the share, or ""
	HasFingerprintFile bool   // the fingerprint is beside it
	ShareInFolder      string // the path of a share that lies in the folder, or ""
	HasShareCommand    bool   // the node was given --share-command

	Stale map[string]string // by role: why its token file is not offered

	UnknownSince time.Time // not zero while a restore is not accepted
	Restored     bool      // this run has restored the node
	RevokedOld   bool      // and has ended the old tokens
	LostDisk     string    // a warning that this new cluster may stand in for a lost disk

	EarlierRestore *sysapi.EarlierRestore // nil once an earlier run has accepted the restore

	Memory *memoryNotice // nil unless the node has --memory-only
}

// bannerField is a declared field.
type bannerField struct{ Name, Type string }

// Text returns the banner.
func (b *banner) Text() string {
	var text strings.Builder
	say := func(format string, args ...any) { fmt.Fprintf(&text, format+"\n", args...) }
	program := programName()
	token := func(role string) string {
		if b.Stale[role] != "" {
			return "FILE"
		}
		return quote(b.Folder.Token(role))
	}

	if b.Joined {
		say("ready %s\noperator %s\n\nThis folder has no tokens. Those of the cluster work at every node.", b.API, b.Operator)
		if b.Memory != nil {
			text.WriteString("\n" + b.Memory.text(b.Settings, program+" shards accept-loss"))
		}
		return text.String() + b.tokenWarnings() + b.restoreAdvice()
	}
	say("ready %s\n%s\n%s", b.API, b.appToken(), b.tokenWarnings())
	if b.Example != nil {
		say("The token does all that an application needs. Its budget of people to read is %s.\n", AppBudget)
		if b.Settings.AppLimited {
			say("It erases only after a delay, and has budgets for erasures and changes. `principals list` shows them to access.token.\n")
		}
	}
	if s := b.Settings; b.Saving {
		say("Changes are backed up every %s and at a stop, to %s, and kept for %s. The audit log is saved there too. Only backups on another disk survive the loss of this one.\n", s.Every, s.BackupTo, s.MaxAge)
	}
	if b.Browser != "" {
		say("Browsers send their grants to %s\n", b.Browser)
	}
	text.WriteString(b.shareAdvice())
	text.WriteString(b.restoreAdvice())
	if b.RevokedOld {
		say("The lost folder's tokens do not work at this node, but those that you created do.")
		if b.offersApp() {
			say("Unless this is a rehearsal, give the application the new app.token.")
		}
	}
	if b.Restored {
		say("Copy operator.token and access.token to another machine. `health` lists what else is left to do, with commands for operator.token.")
		say("An erasure that was cancelled after the backup is scheduled again, and `erase --pending` lists it.\n")
	}
	say("Next, in another terminal:\n")
	say("  export CLOAKROOM_ADDR=%s CLOAKROOM_OPERATOR_ADDR=%s", quote(b.API), quote(b.Operator))
	if b.offersApp() {
		say("  export CLOAKROOM_TOKEN_FILE=%s", token("app"))
	}
	if b.CACert != "" {
		say("  export CLOAKROOM_CACERT=%s", quote(b.CACert))
	}
	if f := b.Example; f != nil {
		say(`  id=$(echo '{"%s":%s}' | %s deposit)`, f.Name, f.sample(), program)
		erase := "erase"
		if b.Settings.AppLimited {
			erase += " --schedule"
		}
		say("  %s resolve $id --field %s\n  %[1]s %[3]s $id", program, f.Name, erase)
	}
	if b.offersApp() {
		say("  %s schema show", program)
	}
	say("  %s health --token-file %s", program, token("operator"))
	say("\nIn the same folder, %s.", b.otherTokens())
	if b.Memory != nil && b.UnknownSince.IsZero() {
		accept := fmt.Sprintf("%s shards accept-loss --addr %s --token-file %s", program, quote(b.Operator), token("operator"))
		text.WriteString("\n" + b.Memory.text(b.Settings, accept))
	}
	if b.LostDisk != "" { // last, so that it stays on the screen
		say("\nWARNING: THIS IS A NEW CLUSTER WITHOUT PEOPLE.\n%s\nStop this node first. Without --init-once=false, it would not have started.", b.LostDisk)
	}
	return text.String()
}

// shareAdvice says what to do with the share. Every run says it, because the first may have been interrupted.
func (b *banner) shareAdvice() string {
	const what = "The share is the secret that unlocks the data and the backups. It is in "
	if b.ShareInFolder != "" {
		return what + b.ShareInFolder + ",\nso anybody who can read this folder or a copy of it can read everybody. Move the file to another disk\n" +
			"and name it once with --share-file. Keep a copy of it on another machine.\n\n"
	}
	if b.Restored && isFilePath(b.Share) && !b.HasShareCommand {
		return "Later starts read the share from " + b.Share + ", so leave it there. They must leave out --restore.\n\n"
	}
	if !isFilePath(b.Share) || !exists(b.Share) {
		return ""
	}
	text := what + b.Share + ".\nThe cluster's fingerprint is " + b.Fingerprint + "\n"
	if b.HasFingerprintFile {
		text += "It is in " + b.Share + fingerprintSuffix + ", so that a restore can refuse a forged backup.\n"
	}
	text += "Keep a copy of both on another machine. WITHOUT THE SHARE, EVERYBODY IS LOST.\n"
	if b.HasShareCommand {
		text += "Starts with --share-command do not read the file, so store the share where that command finds it.\n"
	}
	if b.Saving {
		text += "If this folder is lost, run `up` with the same folder, --share-file and --backup-to. It then prints the command that restores it.\n"
	}
	return text + "\n"
}

// restoreAdvice says from when a restored node lacks erasures, and what to do about it.
func (b *banner) restoreAdvice() (lines string) {
	if !b.UnknownSince.IsZero() {
		lines += "This node was restored, and shows no value yet. Repeat the erasures, revocations, restrictions, holds and blocks\n" +
			"from " + b.UnknownSince.Format(time.RFC3339) + " on. Then start it again with --accept-unknown-erasures.\n"
		if !b.Joined {
			lines += "A token of the role privacy can repeat all but the revocations, by pseudonym. If you have none:\n\n" +
				"  cloakroom principals create privacy --role privacy --out privacy.token --token-file " + quote(b.Folder.Token("access")) + "\n"
		}
	}
	if b.EarlierRestore != nil {
		lines += "warning: " + b.EarlierRestore.String() + "\n"
	}
	if lines == "" {
		return ""
	}
	return lines + "\n"
}

func (b *banner) offersApp() bool { return !b.NoApp && b.Stale["app"] == "" }

// appToken says where the application's token is.
func (b *banner) appToken() string {
	if !b.offersApp() {
		return "This folder has no token for an application. Use one that you have, or `principals create`."
	}
	return "token in " + b.Folder.Token("app")
}

// otherTokens says what the tokens are for that no printed command uses.
func (b *banner) otherTokens() string {
	access := "access.token is for `principals`"
	if b.Stale["access"] != "" {
		access = "there is no current token for `principals`"
	}
	auditor := "auditor.token"
	if b.Stale["auditor"] != "" {
		auditor = "no current token"
	}
	return access + ", and " + auditor + " for `schema sync` and `audit`"
}

// tokenWarnings returns a line for each token file that is not offered.
func (b *banner) tokenWarnings() (lines string) {
	for _, role := range tokenRoles() {
		if why := b.Stale[role]; why != "" {
			lines += "warning: " + why + "\n"
		}
	}
	return lines
}

// sample returns a valid value for the field, as JSON.
func (f *bannerField) sample() string {
	switch fieldtype.Type(f.Type) {
	case fieldtype.Email:
		return `"ada@example.org"`
	case fieldtype.Phone:
		return `"+442079460000"`
	case fieldtype.Date:
		return `"1990-12-10"`
	case fieldtype.JSON:
		return `{"city":"London"}`
	}
	return `"Ada"`
}

var plainWord = regexp.MustCompile(`^[\w./:@-]+$`)

// quote makes text one word for a shell.
func quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
