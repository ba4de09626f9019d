//go:build linux

package hosts

import "strings"

// refuseReload checks that `systemctl reload` fails if the node refuses its file, and that the node runs on.
func (s *site) refuseReload(name string) {
	s.do(name, `cp /etc/cloakroom/node.yaml good.yaml; echo 'colour: red' >>/etc/cloakroom/node.yaml`)
	if _, _, code := s.try(name, "systemctl reload cloakroom"); code == 0 {
		s.t.Error("the reload of an invalid file succeeds")
	}
	s.find(s.do(name, "systemctl show -p ActiveState -p NRestarts cloakroom | sort"), `ActiveState=active\nNRestarts=0`)
	s.do(name, "cp good.yaml /etc/cloakroom/node.yaml; systemctl reload cloakroom")
	s.do(name, "rm /run/cloakroom/reloaded; systemctl reload cloakroom") // as early in a start
}

// followUnitAdvice gives a node what its unit forbids. It wants the same advice from check-config and
// from the failing node. Then it follows all the advice, and the node must start.
func (s *site) followUnitAdvice(name string) {
	const check = "cloakroom node check-config --config /etc/cloakroom/node.yaml"
	quiet := func(script string) {
		if out := s.do(name, script); strings.Contains(out, "the unit") {
			s.t.Errorf("%s:\n%s", script, out)
		}
	}
	quiet(check)
	s.do(name, `systemctl stop cloakroom; cp -a /var/lib/cloakroom /srv/node
		install -d /run/user/audit; install -d -o cloakroom /var/tmp/socket
		sed -i 's|data: .*|data: /srv/node|; s|^audit:|&\n  file: /run/user/audit/log|; s|0.0.0.0:8200|0.0.0.0:443|
			s|0.0.0.0:8201|unix:/var/tmp/socket/s|' /etc/cloakroom/node.yaml`)
	quiet("cp /etc/cloakroom/node.yaml other.yaml; cloakroom node check-config --config other.yaml")
	checked := s.do(name, check)
	s.try(name, "systemctl start cloakroom")
	s.await(name, "journalctl -u cloakroom | grep 'systemctl edit'")
	failed := s.do(name, "systemctl stop cloakroom; journalctl -u cloakroom | grep 'node failed' | tail -n 1")
	lines := []string{"ReadWritePaths=/srv/node", "ProtectHome=tmpfs", "BindPaths=/run/user/audit", "BindPaths=/var/tmp/socket",
		"AmbientCapabilities=CAP_NET_BIND_SERVICE", "CapabilityBoundingSet=CAP_NET_BIND_SERVICE"}
	for _, line := range lines {
		s.find(checked, line)
		s.find(failed, line)
	}
	s.do(name, `mkdir -p /etc/systemd/system/cloakroom.service.d
		printf '%s\n' '[Service]' `+strings.Join(lines, " ")+` >/etc/systemd/system/cloakroom.service.d/override.conf
		systemctl daemon-reload`)
	s.find(s.do(name, check), "user cloakroom cannot write /run/user/audit")
	quiet("chown cloakroom /run/user/audit; " + check)
	s.do(name, "systemctl start cloakroom")
}
