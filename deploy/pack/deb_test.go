package main

import (
	"os"
	"testing"
)

// machine returns a root shell on a throw-away system. See testdata/machine.sh.
func machine(t *testing.T, d dist) func(script string) string {
	dir := t.TempDir()
	inside := isolate(t, `sh testdata/machine.sh "$@"`, dir, d.nativeDeb(), os.Getenv("RELEASED_DEB"))
	return func(script string) string {
		t.Helper()
		return succeed(t, inside("chroot", dir+"/merged", "sh", "-ec", script))
	}
}

const (
	takeOrders = `cat /run/orders; : >/run/orders`
	fillIn     = `sed -i 's/name: ""/name: n1/; s/advertise: ""/advertise: 127.0.0.1:8202/' /etc/cloakroom/node.yaml
		echo 'memory: { lock: off }' >>/etc/cloakroom/node.yaml`
	asNode = `setpriv --reuid cloakroom --regid cloakroom --clear-groups `
	found  = asNode + `cloakroom node init --config /etc/cloakroom/node.yaml --single-person --print-secrets --out /tmp/init >/dev/null`
	data   = `find /var/lib/cloakroom -printf '%p %u %m\n' -type f -exec sha256sum {} + | sort`
	config = `cat /etc/cloakroom/node.yaml`
)

func TestDebPackageInstallsWithoutStartingOrEnablingAService(t *testing.T) {
	d := built(t)
	root := machine(t, d)
	contains(t, root(`umask 077; dpkg -i /new.deb`), "not started")
	equal(t, root(takeOrders), "daemon-reload")
	equal(t, root(`systemctl is-enabled cloakroom cloakroom-gateway || true`), "disabled\ndisabled")
	equal(t, root(`dpkg --verify cloakroom`), "")
	contains(t, root(`getent passwd cloakroom`), ":/var/lib/cloakroom:/usr/sbin/nologin")
	equal(t, root(`stat -c '%U:%G %a' /var/lib/cloakroom /etc/cloakroom /etc/cloakroom/node.yaml`),
		"cloakroom:cloakroom 700\nroot:root 755\nroot:root 644")
	equal(t, root(config)+"\n", read(t, "../..", configPath))
	contains(t, root(`cloakroom version`), "cloakroom "+d.version+" (")
	contains(t, root(`zcat /usr/share/man/man1/cloakroom-node-run.1.gz`), ".SH SYNOPSIS")
	contains(t, root(`bash -c '. /usr/share/bash-completion/completions/cloakroom; complete -p'`), "cloakroom")

	// Nothing was stored, so a purge leaves nothing.
	equal(t, root(`dpkg --purge cloakroom >/dev/null; find /etc /var/lib /usr/share -maxdepth 3 -name 'cloakroom*'`), "")
}

func TestInstallingWorksWithoutSystemdOnAPreparedMachine(t *testing.T) {
	root := machine(t, built(t))
	root(`rmdir /run/systemd/system
		mkdir -p /etc/cloakroom /var/lib/cloakroom/lost+found
		echo '# mine' >/etc/cloakroom/node.yaml
		useradd --uid 23456 --no-user-group cloakroom
		dpkg -i /new.deb`)
	equal(t, root(config), "# mine")
	equal(t, root(`stat -c '%u:%G %a' /var/lib/cloakroom`), "23456:cloakroom 700")
	root(`dpkg --purge cloakroom`)
	equal(t, root(takeOrders), "")
}

func TestUpgradesAndDowngradesLeaveTheNodeAlone(t *testing.T) {
	d := built(t)
	if os.Getenv("RELEASED_DEB") == "" {
		t.Skip("the source of the last release is not here")
	}
	root := machine(t, d)
	root(`dpkg --compare-versions $(dpkg-deb -f /old.deb Version) lt $(dpkg-deb -f /new.deb Version)`)
	root(`dpkg -i /old.deb;` + fillIn + `;` + found + `; systemctl enable cloakroom; touch /run/active;` + takeOrders)
	before := root(config + `;` + data)
	for _, to := range []struct{ file, version string }{{"/new.deb", d.version}, {"/old.deb", lastRelease.version}} {
		// A question about node.yaml would fail, because there is no input.
		contains(t, root(`dpkg -i `+to.file), "not restarted", "safe-to-stop")
		equal(t, root(takeOrders), "daemon-reload")
		equal(t, root(config+`;`+data), before)
		equal(t, root(`systemctl is-enabled cloakroom; ls /etc/cloakroom`), "enabled\nnode.yaml")
		contains(t, root(`cloakroom version`), to.version)
	}

	// needrestart evaluates the file as Perl, and matches the keys with the unit's name.
	equal(t, root(`perl -e 'do "/etc/needrestart/conf.d/cloakroom.conf";
		"cloakroom.service" =~ $_ and print $nrconf{override_rc}{$_} for keys %{$nrconf{override_rc}}'`), "0")
}

func TestRemovingStopsTheNodeAndPurgingKeepsItsData(t *testing.T) {
	root := machine(t, built(t))
	root(`dpkg -i /new.deb;` + fillIn + `;` + found + `; systemctl enable cloakroom; touch /run/active;` + takeOrders)
	stored, edited := root(data), root(config)
	contains(t, stored, "node.key")

	root(`dpkg --remove cloakroom; test ! -e /usr/bin/cloakroom; rm /run/active`)
	equal(t, root(takeOrders), "stop cloakroom.service cloakroom-backup.timer cloakroom-continuous-backup.service cloakroom-gateway.service\ndaemon-reload")
	root(`dpkg -i /new.deb`)
	equal(t, root(takeOrders), "daemon-reload")
	equal(t, root(config), edited)

	contains(t, root(`touch /etc/cloakroom/join.token /etc/cloakroom/share; dpkg --purge cloakroom`), "/var/lib/cloakroom was not deleted")
	equal(t, root(data), stored)
	equal(t, root(`ls /etc/cloakroom; find /etc/systemd -name 'cloakroom*'`), "share")
	root(`dpkg -i /new.deb`)
	equal(t, root(data), stored)
}

func TestSystemdAcceptsTheUnitAndFindsItHardened(t *testing.T) {
	root := machine(t, built(t))
	root(`dpkg -i /new.deb`)
	equal(t, root(`systemd-analyze verify --recursive-errors=no /usr/lib/systemd/system/cloakroom*`), "")
	// The threshold is in tenths.
	for _, unit := range []string{"cloakroom", "cloakroom-gateway"} {
		t.Log(root(`systemd-analyze security --offline=yes --threshold=20 /usr/lib/systemd/system/` + unit + `.service >/tmp/report || { cat /tmp/report; false; }; tail -1 /tmp/report`))
	}
}
