package main

import (
	"syscall"
	"testing"

	"cloakroom/client"
)

// operator returns a client of the node's operator port, which is closed when the test ends.
func (u *upUser) operator() *client.Client {
	u.Helper()
	token, err := client.ReadToken(u.Dir + "/operator.token")
	must(u.T, err)
	c, err := client.New(client.Config{Addr: u.Addrs[1], Token: token, Peer: client.Pin("n1", u.clusterFingerprint())})
	must(u.T, err)
	u.Cleanup(func() { c.Close() })
	return c
}

// wantOneBoundedFolder checks what a receipt needs for backups_until.
func (u *upUser) wantOneBoundedFolder() {
	u.Helper()
	known, err := u.operator().BackupStores(u.Context())
	must(u.T, err)
	if got := known.Stores; len(got) != 1 || got[0].MaxAgeSec == 0 || got[0].Unbounded {
		u.Errorf("got %+v, want one folder whose backups all end at a maximum age", got)
	}
}

func TestAManualSaveWithKeepSparesBackupsWithinTheFoldersMaxAge(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up()
	const save = "cloakroom backup save" + asOperator + " 2>&1 "
	u.Shell("mkdir backups; ln -s backups link; " + save + "backups")
	u.Shell(save + "backups --max-age 30d")
	u.wantOneBoundedFolder()

	u.wantOutput(save+"backups --keep 1", "--keep spares 2 backups")
	u.wantOutput(save+"link --keep 1", "--keep spares 3 backups")
	u.wantOneBoundedFolder()
	u.wantOutput("mv backups mounted; "+save+"mounted --keep 1", "--keep spares 4 backups")
	u.Shell("test $(ls mounted/*.tar | wc -l) = 5")
	u.fails("mkdir backups; "+save+"backups", "may not be mounted")

	u.Shell("cloakroom backup forget $PWD/backups" + asOperator)
	u.Shell(save + "mounted --keep 1; test $(ls mounted/*.tar | wc -l) = 1")
	p.End(syscall.SIGTERM)
}
