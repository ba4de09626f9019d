//go:build linux

package hosts

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// composeProject does with compose.yaml what Docker Compose would.
type composeProject struct {
	*engine
	services map[string]struct {
		Entrypoint, Command []string
		Tmpfs, Volumes      []string
		Environment         map[string]string
		User                string
		ReadOnly            bool   `yaml:"read_only"`
		MemLimit            string `yaml:"mem_limit"`
		WorkingDir          string `yaml:"working_dir"`
		Networks            struct{ Default struct{ Aliases []string } }
		Healthcheck         struct{ Test []string }
	}
}

// load reads the services of a Compose file, in place of those before.
func (p *composeProject) load(name string) {
	var file map[string]any // resolves the anchors
	must(p.t, yaml.Unmarshal([]byte(readText(p.t, "../../../deploy/compose/"+name)), &file))
	services, err := yaml.Marshal(file["services"])
	must(p.t, err)
	clear(p.services)
	must(p.t, yaml.Unmarshal(services, &p.services))
}

func (p *composeProject) up(name string) { p.launch(name, p.workload(name)) }

func (p *composeProject) workload(name string) workload {
	s := p.services[name]
	w := workload{entrypoint: s.Entrypoint, args: s.Command, dir: s.WorkingDir, readOnly: s.ReadOnly, memory: p.size(s.MemLimit), dnsNames: append([]string{name}, s.Networks.Default.Aliases...)}
	if strings.HasPrefix(s.User, "${GATEWAY_USER:") {
		_, s.User, _ = strings.Cut(readText(p.t, p.path("home", ".env")), "\nGATEWAY_USER=")
	}
	_, err := fmt.Sscanf(s.User, "%d:%d", &w.uid, &w.gid)
	must(p.t, err)
	for key, value := range s.Environment {
		w.env = append(w.env, key+"="+value)
	}
	for _, tmpfs := range s.Tmpfs {
		to, options, _ := strings.Cut(tmpfs, ":")
		w.mounts = append(w.mounts, ociMount{to, "tmpfs", "tmpfs", strings.Split(options, ",")})
	}
	for _, volume := range s.Volumes {
		parts := strings.Split(volume, ":")
		from := p.path(parts[0])
		if parts[0] == "./gateway" {
			from = p.path("home", parts[0])
		} else if strings.HasPrefix(volume, "./") {
			p.write(from, readText(p.t, "../../../deploy/compose/"+parts[0]), 0o644)
		} else if _, err := os.Stat(from); err != nil {
			p.tool("cp", "-a", p.path("rootfs", parts[1]), from) // a new volume is a copy of the image's folder
		}
		w.mounts = append(w.mounts, bindMount(from, parts[1], strings.Contains(volume, ":ro")))
	}
	return w
}

func (p *composeProject) upAll() {
	for name := range p.services {
		p.up(name)
	}
}

// awaitHealth waits until the health check of every container says that.
func (p *composeProject) awaitHealth(want string) {
	for name, s := range p.services {
		Await(p.t, defaultTimeout, func() error {
			out, stderr, code := run(p.runc(append([]string{"exec", name}, s.Healthcheck.Test[1:]...)...))
			if !strings.Contains(out, want) || (code == 0) != (want == "is well") {
				return fmt.Errorf("%s: exit code %d, %s%s, want %q", name, code, out, stderr, want)
			}
			return nil
		})
	}
}

func TestPackagedComposeFollowsItsPage(t *testing.T) {
	t.Parallel()
	p := &composeProject{engine: newEngine(t)}
	p.load("compose.yaml")
	must(p.t, os.Mkdir(p.path("home"), 0o700))
	r := newPageReader(p.engine, map[string]func(){
		"docker load -i cloakroom_VERSION_oci.tar":     func() {},
		"docker compose up -d":                         p.upAll,
		"docker compose rm --stop --force cloakroom-0": func() { p.stop("cloakroom-0") },
		"docker volume rm cloakroom_data-0":            func() { must(p.t, os.RemoveAll(p.path("data-0"))) },
		"docker compose up -d cloakroom-0":             func() { p.up("cloakroom-0") },
	})
	for name := range p.services {
		r.platform["docker compose up -d --force-recreate "+name] = func() { p.stop(name); p.up(name) }
	}

	r.follow("containers", "Start the containers")
	p.awaitHealth("node join")
	r.reachFirstResolve()
	p.awaitHealth("is well")
	p.addGateway(r)
	before := len(p.started)
	r.follow("containers", "Update")
	if got := len(p.started) - before; got != 3 {
		t.Fatalf("got %d starts in the update, want 3", got)
	}

	p.cutPower()
	p.upAll()
	p.awaitHealth("sealed")
	r.follow("containers", "After a power cut")
	r.resolveEverywhere("localhost")

	r.follow("containers", "Replace a volume")
	r.follow("containers", "Join a node again")
	r.resolveEverywhere("cloakroom")
	r.followed["containers#One container"] = true // a separate test covers it
	r.finish("containers")
}
