package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cloakroom/cmd/cloakroom/internal/cli"
)

// at returns the address of the API at another host.
func (u *upUser) at(host string) string { return strings.Replace(u.addrs[0], "127.0.0.1", host, 1) }

// fails runs lines that must fail with a message.
func (u *upUser) fails(lines, want string) {
	u.Helper()
	if out, err := u.command("sh", "-ec", u.exports+lines).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
		u.Errorf("%s\ngot %v: %swant a failure with %q", lines, err, out, want)
	}
}

// longUpUser is newUpUser for a parallel test that skips if short is true.
func longUpUser(t *testing.T, short bool) *upUser {
	if short {
		t.Skip("long: it starts real nodes several times")
	}
	t.Parallel()
	return newUpUser(t)
}

func TestUpLeavesOnlyLoopbackWithoutAnUnseal(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.up()
	id := u.deposit()
	p.end(syscall.SIGTERM)
	u.up("--advertise", "127.0.0.11", "--listen", u.at("127.0.0.11")).end(syscall.SIGTERM)
	p = u.up("--api-name", "127.0.0.13", "--listen", u.at("0.0.0.0"))
	u.resolves(id, "--addr https://"+u.at("127.0.0.13"))
	p.end(syscall.SIGTERM)
	u.await(u.start("--advertise", "127.0.0.12", "--listen", u.at("127.0.0.12")), "this node is sealed")
}

func TestTheCertificateNamesTheHostOfClusterListen(t *testing.T) {
	u := longUpUser(t, testing.Short())
	u.up("--listen", u.at("0.0.0.0")).end(syscall.SIGTERM)
	u.shell("sed -i '/^cluster/s/127.0.0.1/127.0.0.11/' 'my shop/node.yaml'")
	p := u.start("--listen", u.at("0.0.0.0"))
	u.await(p, "this node is sealed")
	u.shell("cloakroom unseal < 'my shop/share'")
	u.ready(p)
	u.resolves(u.deposit(), "--addr https://"+u.at("127.0.0.11"))
}

func TestAShareCommandMustGiveTheShareToAcceptARestore(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.up()
	u.shell("cloakroom backup save backup.tar --token-file 'my shop/operator.token'; cp 'my shop/share' .")
	p.end(syscall.SIGKILL)
	u.shell("rm -r 'my shop'")
	restore := []string{"--restore", "backup.tar", "--share-command", "false", "--accept-unknown-erasures"}
	p = u.start(restore...)
	u.await(p, "a share command has failed")
	p.end(syscall.SIGKILL)
	u.refused(u.start("--share-command", "cat share"), cli.ExitFailed, "repeat --restore") // another process chose the tokens
	p = u.start(restore...)
	u.await(p, "a share command has failed")
	u.shell("cloakroom unseal < share")
	u.refused(p, cli.ExitFailed, "accepting a restore takes the share")
}

func TestUpGetsASecondPerson(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.up()
	id, erased := u.deposit(), u.deposit()
	u.shell(`cp 'my shop'/*.token .; cloakroom principals create eraser --role eraser --out eraser.token --token-file access.token
		cloakroom join-token create --out join.token --token-file operator.token`)
	u.fails("cloakroom settings set access.dual_control true --token-file operator.token", "two principals need the action access")
	page, err := os.ReadFile("../../docs/govern/access.md")
	must(t, err)
	steps := regexp.MustCompile("(?s)## From one person to several.*?```(.*?)```").FindStringSubmatch(string(page))[1]
	u.shell(regexp.MustCompile(`(\w+)-HASH`).ReplaceAllString(steps, "$$(cloakroom principals token $1)"))

	u.shell(`grep end-single-person 'my shop/data/audit.log'; cloakroom status --token-file operator.token | grep 'one share'
		cloakroom backup save backup.tar --token-file operator.token; cloakroom erase --yes --token-file eraser.token ` + erased)
	u.fails("cloakroom principals create reader --role app --token-file access.token", "takes two people")
	u.fails("cloakroom up new --restore backup.tar --share-file 'my shop/share' --memory-lock off --listen "+newUpUser(t).addrs[0], "backup restore")

	p.end(syscall.SIGTERM)
	schema := writeText(t, u.home, "schema.yaml", "fields: [{name: email, type: email, purposes: [contact, ads], max_retention: 9y}]")
	u.await(u.up("--schema", schema), "is not applied")
	u.resolves(id, "")

	join := []string{"up", "n2", "--memory-lock", "off", "--advertise", "127.0.0.12", "--listen", u.at("127.0.0.12"), "--join-token-file", "join.token"}
	u.refused(u.background("cloakroom", append(join, "--name", "n1")...), cli.ExitFailed, "a different name")
	p = u.background("cloakroom", join...)
	u.await(p, "waits to be admitted")
	admit := fmt.Sprintf("cloakroom nodes admit n-127-0-0-12 %s --token-file ", regexp.MustCompile(`sha256:\S+`).FindString(p.log.String()))
	u.fails(admit+"operator.token", "custody")
	u.shell(admit + "ALICE")
	u.await(p, "ready https")
}

func TestAScriptRunsTwice(t *testing.T) {
	u := longUpUser(t, testing.Short())
	writeText(t, u.home, "n1.yaml", fmt.Sprintf("node: {name: n1, data: n1}\napi: {listen: %s}\noperator: {listen: %s}\ncluster: {listen: %s, shards: 1}\nmemory: {lock: off}\n",
		u.addrs[0], u.addrs[1], u.addrs[2]))
	writeText(t, u.home, "n2.yaml", "node: {name: n2, data: n2}\ncluster: {listen: "+freePort(t)+"}\n")
	u.exports = "export CLOAKROOM_OPERATOR_ADDR=" + u.addrs[1] + " CLOAKROOM_TOKEN_FILE=init/operator.token\n"
	const found = "cloakroom node init --config n1.yaml --single-person --print-secrets --out init --if-not-exists"
	failsWithout := func(file, want string) {
		t.Helper()
		u.fails("mv "+file+" away; "+found, want)
		u.shell("mv away " + file)
	}
	identity := u.shell(found + " > report; head -n 2 report")
	u.shell(found)
	failsWithout("n1/founding.json", "has not finished")
	failsWithout("init/operator.token", "has not run yet")
	u.await(u.background("cloakroom", "node", "run", "--config", "n1.yaml"), "ready http")
	if got := u.shell(found); !strings.HasPrefix(got, identity) {
		t.Errorf("got %s, want %s", got, identity)
	}
	failsWithout("init/access.token", "put it back")
	u.fails(found+" --shares 3", "these flags ask for 2 of 3")
	u.fails(found+"=false", "not empty")

	const invite = "cloakroom join-token create --count 2 --out join --if-not-exists"
	u.shell(invite + "; cp join.1 was.1; cp join.2 was.2;" + invite + "; cmp join.1 was.1; cmp join.2 was.2")
	u.shell("cloakroom node join --config n2.yaml < join.1;" + invite + "; cmp join.2 was.2")
	u.fails("cmp join.1 was.1", "differ")
	u.fails(invite+" --ttl 3h; cmp join.2 was.2", "differ")
	u.fails(invite+"=false", "exists")
	u.fails("cp init/share-1 join.2;"+invite, "no join token of this cluster")
}
