//go:build linux

package hosts

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// Every block of docs/operate/production.md runs as it is written, with the package, systemd, ssh and Prometheus.
// So do the blocks of the other pages on operation that begin with "# on" or "# as".
// The test itself does what the prose asks for: it copies files and fills in the words in capitals.
func TestPackagedProduction(t *testing.T) {
	if os.Getenv("DIST") == "" || os.Geteuid() != 0 {
		t.Skip("`make packages` runs this as root")
	}
	page, debian := ReadRunbook(t, "../../../docs/operate/production.md"), Debian(t)
	included := []string{"routine", "keys", "backups", "recovery", "upgrade", "alerts"}
	for _, name := range included {
		page.Include(t, "../../../docs/operate/"+name+".md")
	}
	finished := 0
	stories := []struct {
		name string
		tell func(*site)
	}{{"eight commands", quickSetup}, {"ordinary days", dailyOperation}, {"upgrade", upgradeByPackage}}
	for _, story := range stories {
		t.Run(story.name, func(t *testing.T) {
			s := newSite(t, page, debian)
			defer s.showJournals()
			story.tell(s)
			finished++
		})
	}
	if left := page.Untaken(); finished == len(stories) && len(left) > 0 {
		t.Errorf("no test runs a block under %q", left)
	}
}

const printedHash = `(sha256:[\w+/=-]+)`

func quickSetup(s *site) {
	s.follow("Install", 1)
	s.follow("Install", 2)
	guide, commands := ReadRunbook(s.t, "../../../docs/operate/three-machines.md"), 0
	enter := func(n int) string {
		b := guide.Take(s.t, "With the Debian package", n)
		commands += strings.Count(b.Script, "\n") * len(actorsOf(b))
		return s.enter(b)
	}
	enter(1)
	s.copyJoinTokens()
	enter(2)
	s.find(enter(3), "Ada Lovelace")
	if commands != 8 {
		s.t.Errorf("the guide has %d commands, want 8", commands)
	}
	const well = "cloakroom health --wait=1m --token-file init/operator.token"
	s.refuseReload("n1")
	s.do("n1", well)

	// The usual hardening lacks memfd_secret, and kills a process that calls it.
	s.do("n2", `rm /etc/cloakroom/join.token
		sed -i 's/ memfd_secret$//; /^SystemCallErrorNumber/d' "$(systemctl show -P FragmentPath cloakroom)"
		systemctl daemon-reload; systemctl restart cloakroom`)
	s.do("n1", well)
	s.find(s.do("n2", "journalctl -u cloakroom -p warning"), "SystemCallFilter")

	s.followUnitAdvice("n3")
}

func (s *site) copyJoinTokens() {
	for i, name := range siteNodes[1:] {
		s.send("n1", fmt.Sprint("join.token.", i+1), name)
		s.do(name, "install -o cloakroom -m 600 join.token.* /etc/cloakroom/join.token")
	}
}

func dailyOperation(s *site) {
	s.firstStart()
	s.connectServices()
	s.connectPrometheus()
	s.addGateway()
	s.follow("CloakroomCanaryRead", 1) // after a node's death, a suspension would wait for its lease

	load := s.startLoad()
	s.restartWithoutWarnings()
	s.reboot()
	s.finish(load)
	s.follow("Copy a folder", 1)
	s.startBackups()

	s.resolveAlerts()
	report(s.t, "wrong after the alerts", load.Verify())

	for _, n := range []string{"1", "2"} {
		s.do("custodian-"+n, "age -d -i key.txt ROLE.share.age | ssh n1.example.org sudo install -m 600 /dev/stdin /run/share-"+n)
	}
	s.follow("With systemd", 1)
	s.powerCut()
	s.do("operator", "cloakroom health --wait=2m")
	s.find(s.do("operator", "cloakroom status"), "open itself")
	s.sealAndUnseal()
	report(s.t, "wrong after the night", load.Verify())

	erased := s.eraseJustBeforeTheLoss()
	s.restoreBackup()
	last := load.nodes()[2:]
	load.nodes = func() []*Node { return last }
	report(s.t, "wrong in the backup", load.Verify())

	s.restoreFromTheService(erased)
}

// restartWithoutWarnings allows a second round, because nodes rightly warn when the machine stalls.
func (s *site) restartWithoutWarnings() {
	for round := 1; ; round++ {
		before := s.follow("Alerts", 1)
		s.find(before, "waits to be admitted") // so the journal does show warnings
		s.follow("Rolling restart", 1)
		after := s.follow("Alerts", 1)
		if after == before {
			return
		}
		s.t.Logf("a rolling restart has added warnings:\n%s", after)
		if round == 2 || os.Getenv("STRICT") != "" {
			s.t.FailNow()
		}
	}
}

// reboot runs the page's loop. systemd-nspawn ends at a reboot, so the test turns each server on again.
func (s *site) reboot() {
	script, ended := s.page.Take(s.t, "Reboot the machines", 1).Script, make(chan error, 1)
	go func() { // ends with the script, which has a time limit
		if stdout, stderr, code := s.try("operator", script); code != 0 {
			ended <- fmt.Errorf("the loop for reboots: exit code %d\n%s%s", code, stdout, stderr)
		}
		close(ended)
	}()
	for _, server := range s.nodes() {
		server.power.AwaitEnd(s.t, 2*defaultTimeout)
		server.CutPower()
		for _, other := range s.nodes() {
			if other != server {
				other.Do("cloakroom health --node")
			}
		}
		Boot(server)
	}
	must(s.t, <-ended)
}

// sealAndUnseal checks that a node restarts itself under systemd's restrictions, and ignores its shares then.
func (s *site) sealAndUnseal() {
	s.try("operator", "cloakroom seal") // ignore errors: a slow node is sealed a moment later
	for _, name := range siteNodes {
		s.await(name, "systemctl show -P StatusText cloakroom | grep -i sealed")
		s.find(s.do(name, "systemctl show -P NRestarts cloakroom"), `(?m)^0$`)
	}
	s.follow("CloakroomSealed", 1)
	s.do("operator", "cloakroom health --wait=2m")
}

func (s *site) startBackups() {
	s.placeholders["TOKEN-HASH"] = s.find(s.follow("Take backups", 1), printedHash)
	s.placeholders["REQUEST-HASH"] = s.find(s.follow("Take backups", 2), printedHash)
	s.follow("Take backups", 3)
	s.placeholders["FINGERPRINT"] = s.find(s.follow("Take backups", 4), `cluster's fingerprint +`+printedHash)
	s.follow("Take backups", 5)
	s.follow("Take backups", 6)
	s.remountBackupDisk()
	s.follow("With the Debian package", 1)
	// The timer makes up for a night that it has missed.
	s.do("monitor", `systemctl stop cloakroom-backup.timer
		touch -d '2 days ago' /var/lib/systemd/timers/stamp-cloakroom-backup.timer; systemctl start cloakroom-backup.timer`)
	s.await("monitor", "ls /var/lib/cloakroom-backups/*.tar | wc -l | grep -x 2")
	s.do("monitor", "cloakroom backup verify /var/lib/cloakroom-backups")
	s.awaitQuery(`absent(ALERTS{alertname="CloakroomBackupOld"})`)
}

const (
	continuousBackups = "/var/lib/cloakroom-continuous-backups"
	workerAtN1        = " --addr https://n1.example.org:8200 --cacert cloakroom-ca.pem --token-file worker.token "
)

// remountBackupDisk checks that the service, which systemd stops with its disk, comes back with the disk.
func (s *site) remountBackupDisk() {
	s.do("monitor", `folder=`+continuousBackups+`
		echo "$folder $folder none bind,nofail" >> /etc/fstab
		systemctl daemon-reload
		systemctl start $folder
		systemctl stop $folder
		test "$(systemctl is-active cloakroom-continuous-backup)" != active
		mount $folder`)
	s.await("monitor", "systemctl is-active cloakroom-continuous-backup")
}

// eraseJustBeforeTheLoss erases a person who is in the last full backup, and kills the service once it has saved that.
func (s *site) eraseJustBeforeTheLoss() (id string) {
	id = pseudonym.FindString(s.do("operator", `echo '{"display_name":"Grace"}' | cloakroom deposit --purpose display`+workerAtN1))
	s.do("monitor", "systemctl restart cloakroom-continuous-backup")
	s.await("monitor", "journalctl _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID cloakroom-continuous-backup) | grep Saved")
	s.do("operator", "cloakroom erase"+workerAtN1+id)
	s.await("monitor", "ls "+continuousBackups+"/*-auto.directory.tar")
	s.do("monitor", "systemctl kill -s KILL cloakroom-continuous-backup; systemctl stop cloakroom-continuous-backup")
	return id
}

func (s *site) restoreBackup() {
	for _, server := range s.nodes() {
		server.CutPower()
	}
	s.reinstall("n3")
	s.send("operator", "n3-backup.tar", "n3")
	s.follow("Example with the Debian package", 1)
	s.placeholders["TICKET"] = s.find(s.follow("Example with the Debian package", 2), `--confirm (\S+)`)
	s.follow("Example with the Debian package", 3)
	s.follow("Example with the Debian package", 4)
}

// restoreFromTheService replaces the cluster by a new n1, whose next backups go into the same folders.
func (s *site) restoreFromTheService(erased string) {
	s.servers["n3"].CutPower()
	s.reinstall("n1")
	s.do("monitor", "tar -cf backups.tar -C "+continuousBackups+" .")
	s.send("monitor", "backups.tar", "n1")
	s.do("n1", "mkdir backups; tar -xf backups.tar -C backups")
	s.placeholders["NODE-FINGERPRINT"] = s.find(s.follow("Restore with the Debian package", 1), "Its fingerprint is "+printedHash)
	s.follow("Restore with the Debian package", 2)
	s.do("operator", "export CLOAKROOM_OPERATOR_ADDR=n1.example.org:8201; cloakroom shards accept-loss --yes --fingerprint NODE-FINGERPRINT")
	s.do("n1", `grep -rq '"app"' /var/lib/cloakroom/audit-removed/n2*`)
	stdout, stderr, _ := s.try("operator", "cloakroom resolve --json --field display_name --purpose display"+workerAtN1+erased)
	if !strings.Contains(stdout, erased) || strings.Contains(stdout, "Grace") {
		s.t.Errorf("the erased person, after the restore:\n%s%s", stdout, stderr)
	}
	s.do("monitor", "systemctl start cloakroom-continuous-backup cloakroom-backup; cloakroom backup verify /var/lib/cloakroom-backups")
	if left := s.do("operator", "cloakroom health --backups --wait"); strings.Contains(left, "nodes wiped") || !strings.Contains(left, "--expire-old-backups") {
		s.t.Errorf("after the restore:\n%s", left)
	}
}

// reinstall boots a server that is off from a fresh disk, and installs the package.
func (s *site) reinstall(name string) {
	s.servers[name].ReplaceDisk()
	Boot(s.servers[name])
	s.provision(s.servers[name])
	s.do(name, s.page.Take(s.t, "Install", 1).Script+s.page.Take(s.t, "Install", 2).Script)
}

func (s *site) firstStart() {
	s.follow("Install", 1)
	s.follow("Install", 2)
	s.follow("Collect the public keys", 1)
	for _, role := range siteRoles {
		s.send(role, "*.pub", "n1")
	}
	s.placeholders["FINGERPRINT"] = s.find(s.follow("Found the cluster", 1), "fingerprint "+printedHash)
	for _, role := range siteRoles {
		s.send("n1", "init/"+role+".*", role)
	}
	s.await("n1", "cloakroom health --node") // a person would not type the next command this fast
	s.follow("Sign in", 1)
	s.noteFingerprints(s.follow("Join the other nodes", 1), "n2", "n3")
	s.follow("Join the other nodes", 2)
	s.follow("Join the other nodes", 3)
}

// noteFingerprints reads the output of status for nodes that join.
func (s *site) noteFingerprints(out string, names ...string) {
	for _, name := range names {
		s.placeholders["FINGERPRINT-OF-"+strings.ToUpper(name)] = s.find(out, `(?ms)^node\s+`+name+`\b.*?`+printedHash)
		s.await("operator", "cloakroom nodes list | grep '^"+name+" '")
	}
}

func (s *site) connectServices() {
	s.placeholders["TOKEN-HASH"] = s.find(s.follow("Connect a service", 1), printedHash)
	s.placeholders["REQUEST-HASH"] = s.find(s.follow("Connect a service", 2), printedHash)
	s.follow("Connect a service", 3)
	s.send("operator", "cloakroom-ca.pem", "owner")
	s.awaitToken("owner", "app.token")
	s.find(s.follow("Connect a service", 4), "Ada Lovelace")

	token := s.find(s.do("operator", "cloakroom principals token worker.token"), printedHash)
	request := s.find(s.do("access-1", "cloakroom principals create worker --budget none --change-budget none --erase-budget none "+strings.Join(workerGrant, " ")+" --token-hash "+token), printedHash)
	s.do("access-2", "cloakroom principals approve worker "+request)
	s.awaitToken("operator", "worker.token")
}

// awaitToken waits until each node has heard of a new token.
func (s *site) awaitToken(person, file string) {
	for _, name := range siteNodes {
		s.await(person, `echo '{"display_name":"Ada"}' | cloakroom deposit --purpose display --cacert cloakroom-ca.pem --token-file `+file+" --addr https://"+name+".example.org:8200")
	}
}

func (s *site) connectPrometheus() {
	s.follow("Connect Prometheus", 1)
	s.send("access-1", "prometheus.token", "monitor")
	s.send("operator", "cloakroom-ca.pem", "monitor")
	s.follow("Connect Prometheus", 2)
	s.do("monitor", `sed -i -E 's/(interval|timeout): .*/\1: 2s/' /etc/prometheus/*.yml; systemctl restart prometheus`)
	s.awaitQuery(`sum(up{job="cloakroom"}) == 3`)
}

func (s *site) awaitQuery(query string) {
	s.t.Helper()
	s.await("monitor", "promtool query instant http://localhost:9090 '"+query+"' | grep '=>'")
}

// resolveAlert waits until the condition of an alert holds, applies the remedy, and waits until the alert is gone.
func (s *site) resolveAlert(alert string, remedy func()) {
	s.t.Helper()
	series := `ALERTS{alertname="` + alert + `"}`
	s.awaitQuery(series)
	stdout, stderr, code := s.try("operator", "cloakroom health")
	s.t.Logf("%s: health says\n%s%s", alert, stdout, stderr)
	if code != 3 {
		s.t.Errorf("during %s, health exits with %d, want 3", alert, code)
	}
	remedy()
	s.do("operator", "cloakroom health --wait=2m")
	s.awaitQuery("absent(" + series + ")")
}

func (s *site) resolveAlerts() {
	s.do("n3", "systemctl stop cloakroom")
	s.resolveAlert("CloakroomNodeDown", func() { s.follow("CloakroomNodeDown", 1) })

	s.powerCut()
	s.resolveAlert("CloakroomSealed", func() {
		s.do("n1", "systemctl is-active cloakroom")
		s.await("n1", "systemctl show -P StatusText cloakroom | grep -i sealed")
		s.follow("CloakroomSealed", 1)
	})

	s.servers["n3"].CutPower()
	s.resolveAlert("CloakroomToleratesNoLoss", s.replaceMachine)

	for _, alert := range []string{"CloakroomCertificateEnds", "CloakroomDiskLow", "CloakroomAuditLogFails"} {
		s.follow(alert, 1)
	}
}

// replaceMachine puts a fresh server in the place of n3.
func (s *site) replaceMachine() {
	s.await("operator", s.page.Take(s.t, "CloakroomToleratesNoLoss", 1).Script) // the alert would fire only minutes later
	s.reinstall("n3")
	join := s.page.Take(s.t, "Join the other nodes", 1)
	join.Script = strings.Replace(join.Script, "n2 n3", "n3", 1)
	s.noteFingerprints(s.enter(join), "n3")
	s.resolveAlert("CloakroomWaitsForAdmission", func() { s.follow("CloakroomWaitsForAdmission", 1) })
	s.do("operator", "cloakroom nodes wiped n3")
}

func upgradeByPackage(s *site) {
	s.startLastRelease()
	load := s.startLoad()
	const processes = "for n in n1 n2 n3; do ssh -q $n.example.org systemctl show -P MainPID cloakroom; done"
	before := s.do("operator", processes)
	s.follow("1. Replace the program", 1)
	if s.do("operator", processes) != before {
		s.t.Error("the new package has restarted a node")
	}
	s.follow("Rolling restart", 1)
	s.follow("Put the logs on disk", 1)
	s.await("operator", "cloakroom settings show | grep 'there is no way back from logs on disk'")
	s.do("operator", "cloakroom health --wait=2m")
	s.finish(load)

	s.powerCut()
	s.await("n1", "cloakroom unseal <init/share-1")
	s.do("operator", "cloakroom health --wait=2m")
	report(s.t, "wrong after a power cut", load.Verify())
}

// startLastRelease brings up three nodes from the package of the last release. They keep no log on disk.
func (s *site) startLastRelease() {
	old := os.Getenv("RELEASED_DEB")
	if old == "" {
		s.t.Skip("the source of the last release is not here")
	}
	for _, server := range s.nodes() {
		server.Receive(old, "old.deb")
		server.Do("dpkg -i old.deb; echo 'recovery: { mode: none }' >>/etc/cloakroom/node.yaml")
	}
	s.follow("Install", 2)
	s.placeholders["FINGERPRINT"] = s.find(s.do("n1", `cloakroom node init --config /etc/cloakroom/node.yaml --single-person --print-secrets --out init
		systemctl enable --now cloakroom`), "fingerprint "+printedHash)
	s.do("n1", "cloakroom join-token create --fingerprint FINGERPRINT --token-file init/operator.token --count 2 --out join.token")
	s.copyJoinTokens()
	s.do("n2", "systemctl enable --now cloakroom")
	s.do("n3", "systemctl enable --now cloakroom")
	s.do("n1", "cloakroom principals create worker --budget none --change-budget none --erase-budget none --token-file init/access.token --out worker.token "+strings.Join(workerGrant, " "))
	s.send("n1", "worker.token", "operator")
	s.send("n1", "init/operator.token", "operator")
	s.do("operator", `export CLOAKROOM_TOKEN_FILE=~/operator.token CLOAKROOM_OPERATOR_ADDR=n1.example.org:8201
		cloakroom nodes ca --fingerprint FINGERPRINT >cloakroom-ca.pem; cloakroom health --wait=2m`)
	s.awaitToken("operator", "worker.token")
}
