//go:build linux

package hosts

import (
	"os"
	"strings"
	"testing"
)

// The blocks of docs/start/one-node.md that install the unit and restore its node run under systemd.
func TestPackagedSystemdUnitForUpInstallsAndRestoresAsDocumented(t *testing.T) {
	if os.Getenv("DIST") == "" || os.Geteuid() != 0 {
		t.Skip("`make packages` runs this as root")
	}
	t.Parallel()
	page, server := ReadRunbook(t, "../../../docs/start/one-node.md"), NewServer(t, NewNetwork(t).Host("n1"), Debian(t))
	s := &site{t: t, servers: map[string]*Server{"n1": server}, placeholders: map[string]string{}}
	Boot(server)
	s.copyPackage(server)
	server.Receive("../../../deploy/systemd/cloakroom-up.service", "cloakroom-up.service")
	s.do("n1", `dpkg -x cloakroom_*.deb p; install -D -t go/bin p/usr/bin/cloakroom; install -D -t deploy/systemd cloakroom-up.service; useradd -m monitor`)
	s.do("n1", `mkdir -p /disk/backups; echo '/disk/backups /mnt/backups none bind,nofail' >>/etc/fstab; systemctl daemon-reload; systemctl start mnt-backups.mount`)
	s.do("n1", page.Take(t, "Run it as a service", 1).Script)

	wantNoWarning := func() {
		t.Helper()
		s.await("n1", `install -o monitor -m 600 /var/lib/cloakroom-up/operator.token ~monitor
			su - monitor -c 'cloakroom health --backups --token-file operator.token' >report || { cat report; exit 1; }
			if grep warning report; then exit 1; fi`)
	}
	wantNoWarning()
	id := strings.TrimSpace(s.do("n1", `echo '{"display_name":"Ada"}' | /usr/local/bin/cloakroom deposit --token-file /var/lib/cloakroom-up/app.token`))

	// The node neither stops with its backup disk, nor needs it for a start. It saves again once the disk is back.
	const unplug, plug = "systemctl stop mnt-backups.mount; mv /disk /away; touch /disk\n", "rm /disk; mv /away /disk\n"
	s.do("n1", unplug+"systemctl is-active cloakroom-up; systemctl restart cloakroom-up")
	s.await("n1", "(/usr/local/bin/cloakroom health --backups --token-file ~monitor/operator.token || true) | grep 'may not be mounted'")
	s.do("n1", plug+"systemctl start mnt-backups.mount")
	s.do("n1", "systemctl stop cloakroom-up; rm -r /var/lib/cloakroom-up")

	// Without a cluster, it needs the disk, even if it could write into the mount point.
	const refused = "if systemctl start cloakroom-up; then exit 1; fi; systemctl stop cloakroom-up\n"
	s.do("n1", unplug+"chown cloakroom /mnt/backups\n"+refused+`test -z "$(find /var/lib/cloakroom-up /mnt/backups -mindepth 1)"`)
	s.do("n1", plug+refused)
	s.await("n1", "journalctl -u cloakroom-up | grep 'no cluster was created'")

	s.do("n1", "(set -e\n"+page.Take(t, "Restore the service", 1).Script+"\n) >restore.log 2>&1 &")
	s.await("n1", "cat restore.log; grep 'ready http' restore.log")
	s.do("n1", "kill -INT $(grep -l -e '--restor[e]' /proc/[0-9]*/cmdline | cut -d/ -f3 | while read p; do grep -qx cloakroom /proc/$p/comm && echo $p; done)")
	s.await("n1", "flock -n /var/lib/cloakroom-up true")
	s.do("n1", page.Take(t, "Restore the service", 2).Script)
	wantNoWarning()
	s.find(s.do("n1", "/usr/local/bin/cloakroom resolve --field display_name --token-file /var/lib/cloakroom-up/app.token "+id), "Ada")
}
