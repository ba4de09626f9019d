package main

import (
	"syscall"
	"testing"

	"cloakroom/internal/test/upuser"
)

// The unit, the container and the example shops name --share-file at every start, also for a folder from before they did.
func TestAFolderWithItsShareInsideStartsWhileShareFileNamesNoFile(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	p := u.Up()
	ada := u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell("mv " + upuser.Share + " 'my shop/share'")

	p = u.Up("--share-file", "elsewhere")
	u.resolves(ada, "")
	wantParts(t, u.Shell("cloakroom health"+asOperator), "my shop/share")
	p.End(syscall.SIGTERM)

	u.Shell("mv 'my shop/share' elsewhere")
	u.Up("--share-file", "elsewhere")
	u.resolves(ada, "")
}
