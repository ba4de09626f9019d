package main

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cloakroom/internal/actions"
)

const manage = "cloakroom --token-file 'my shop/access.token' principals "

// asPrivacy returns the flag for a token of the role privacy, which it creates at its first call.
func (u *upUser) asPrivacy() string {
	u.Helper()
	u.Shell("test -e privacy.token || " + manage + "create privacy --role privacy --out privacy.token")
	return " --token-file privacy.token"
}

// wantSafeTokens checks that `health` warns of no token.
func (u *upUser) wantSafeTokens() {
	u.Helper()
	if got := u.Shell("cloakroom health --json" + asOperator); strings.Contains(got, "unsafe-tokens") {
		u.Errorf("got %s, want no unsafe tokens", got)
	}
}

// followUnsafe checks that `health` gives the advice for exactly these tokens, and for none after the remedy.
func (u *upUser) followUnsafe(advice, tokens, remedy string) {
	u.Helper()
	u.wantOutput("cloakroom health"+asOperator, "the cluster is well", "without a budget: "+tokens+": ", advice)
	u.Shell(remedy)
	u.wantSafeTokens()
}

func TestNoFirstTokenAndNoRoleDestroysWithoutALimit(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	u.Up("--safe", "--backup-to", "none")
	for _, role := range actions.Roles() {
		if got := u.Shell(manage + "create new-" + role.Name + " --role " + role.Name + " --all-fields --out " + role.Name + ".token 2>&1"); strings.Contains(got, "without a budget") {
			t.Errorf("the role %s: %s", role.Name, got)
		}
	}
	u.wantSafeTokens()
	const limits = "change 1000/1h,5000/24h erase 100/1h,500/24h (erase delay 7d)"
	u.wantOutput(manage+"list | grep '^app '", limits)
	u.wantOutput(manage+"list | grep '^new-app '", limits)
	u.wantOutput(manage+"list | grep '^new-privacy '", "200/24h erase 50/24h")
	id := u.deposit()
	u.fails("cloakroom erase --yes "+id, "only with a delay")
	u.fails("cloakroom erase --yes --token-file app.token "+id, "only with a delay")
	u.fails("cloakroom erase --yes "+id+asAuditor, "it takes a grant with the action erase")
	u.Shell("cloakroom erase --yes " + id + u.asPrivacy())
}

func TestHealthNamesEveryTokenWithoutALimit(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Up("--safe=false", "--backup-to", "none")
	mend := func(name string) string {
		return manage + "$(" + manage + "list 2>&1 | grep -o 'update " + name + " [^`]*')"
	}
	u.Shell(manage + "update app --erase-delay 2d")
	u.followUnsafe("limit each with the command that", "app", mend("app"))
	u.Shell("cloakroom erase --yes " + u.deposit()) // a budget is enough

	u.wantOutput(manage+"update auditor --add --action erase 2>&1", "can erase everybody")
	u.followUnsafe("limit each with the command that", "auditor", mend("auditor"))

	u.wantOutput(manage+"create cleanup --role app --erase-budget none --change-budget none --out cleanup.token 2>&1", "can erase and overwrite everybody")
	u.wantOutput(manage+"suspend cleanup; "+manage+"resume cleanup 2>&1", "without a budget")
	u.Shell(manage + "create job --like cleanup --out job.token")
	u.followUnsafe("limit each with the command that", "cleanup", mend("cleanup"))
}

func TestARepeatedCreateAcceptsTheRoleAppAsItWasStored(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Up("--backup-to", "none")
	u.Shell(manage + "create shop --action deposit,update,resolve,read,search,erase,schema-read,events,delegate --all-fields --all-issuers" +
		" --erase-budget none --change-budget none --out shop.token")
	u.wantOutput(manage+"create shop --role app --out shop.token --if-not-exists 2>&1", "without a budget")
	u.fails(manage+"create shop --role login --out shop.token --if-not-exists", "another grant")

	u.Shell(manage + "update shop --erase-budget 100/1h --erase-budget 500/24h --change-budget 1000/1h --change-budget 5000/24h") // as health advises
	u.Shell(manage + "create shop --role app --out shop.token --if-not-exists")
	u.Shell(manage + "update shop --add --action schedule-erase")
	u.Shell(manage + "create shop --role app --action schedule-erase --out shop.token --if-not-exists")
}

func TestAGrantThatErasesAtOnceIsPromisedNoDelay(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Up("--backup-to", "none")
	if notes := u.Shell(manage + "create privacy --role privacy --out privacy.token 2>&1"); strings.Contains(notes, "erase delay") {
		t.Error(notes)
	}
}

func TestAJoinedNodeLimitsNoStoredToken(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up("--advertise", "127.0.0.1", "--backup-to", "none")
	u.Shell("cloakroom join-token create --out n2.join" + asOperator)
	second := []string{"up", "n2", "--name", "n2", "--memory-lock", "off", "--advertise", "127.0.0.1", "--listen", newUpUser(t).Addrs[0]}
	p := u.Background("cloakroom", append(second, "--join-token-file", "n2.join")...)
	u.Await(p, "ready https")
	p.End(syscall.SIGTERM)

	u.Shell("cp 'my shop'/*.token n2")
	u.Await(u.Background("cloakroom", second...), "ready https")
	u.Shell("cloakroom erase --yes " + u.deposit())
}

func TestTheRolePrivacyRepeatsErasuresBeforeARestoreIsAccepted(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up("--backup-to", "none")
	erased, restricted := u.deposit(), u.deposit()
	u.Shell("mkdir backups; cloakroom backup save backups" + asOperator)
	p.End(syscall.SIGTERM)
	u.Shell("mv 'my shop' lost")

	p = u.Up("--restore", "backups", "--share-file", "keys/share", "--backup-to", "none")
	u.Await(p, "--role privacy")
	u.Shell("cloakroom erase --yes " + erased + u.asPrivacy())
	u.Shell("cloakroom restrict --all " + restricted + u.asPrivacy())
	u.fails("cloakroom get --field email "+restricted+u.asPrivacy(), "restored from a backup")
}

// Only the word "none" makes a new token that `health` warns of.
func TestNoCommandOfTheManualLiftsABudgetForChangesOrErasures(t *testing.T) {
	lifts := regexp.MustCompile(`principals (create|update|budget) (.|\\\n)*--(change|erase)-budget[ =]none`)
	docs := os.DirFS("../../docs")
	must(t, fs.WalkDir(docs, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(docs, path)
		if command := lifts.Find(text); command != nil {
			t.Errorf("%s: %s", path, command)
		}
		return err
	}))
}
