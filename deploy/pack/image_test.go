package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

func (d dist) imageConfig(t *testing.T, arch string) v1.ConfigFile {
	t.Helper()
	return decode[v1.ConfigFile](t, sh(t, `skopeo --override-arch $2 inspect --config "oci-archive:$1"`, d.path("oci.tar"), arch))
}

// unpackImage returns the root of the image, as skopeo and umoci read it. Any user can reach it.
func (d dist) unpackImage(t *testing.T, arch string) string {
	t.Helper()
	dir := t.TempDir()
	sh(t, `cd "$1"; skopeo --override-arch $3 copy "oci-archive:$2" oci:layout:one
		umoci unpack --image layout:one bundle; chmod 755 .. . bundle`, dir, d.path("oci.tar")+":"+d.version, arch)
	return filepath.Join(dir, "bundle/rootfs")
}

func TestTheImageCanBeReadInBothFormats(t *testing.T) {
	d := built(t)
	classic := func(tag string) v1.ConfigFile { // copying checks the layers
		return decode[v1.ConfigFile](t, sh(t, `skopeo copy -q "docker-archive:$1:cloakroom:$2" "dir:$3"; skopeo inspect --config "dir:$3"`,
			d.path("oci.tar"), tag, t.TempDir()))
	}
	equal(t, classic(d.version).Architecture, d.arches[0])
	for _, arch := range d.arches {
		image := d.imageConfig(t, arch)
		equal(t, image.Architecture, arch)
		equal(t, image.Config.User, "65532:65532")
		equal(t, image.Config.Labels["org.opencontainers.image.version"], d.version)
		equal(t, string(marshal(classic(d.version+"-"+arch))), string(marshal(image)))
	}
}

func TestTheImageRunsANodeAsNonRootOnAReadOnlyFileSystem(t *testing.T) {
	d := built(t)
	root, image := d.unpackImage(t, runtime.GOARCH), d.imageConfig(t, runtime.GOARCH).Config
	sh(t, `cd "$1/etc/cloakroom"; echo "$2" >node.yaml; chmod 644 node.yaml`, root, `
node:     { name: n1, data: /var/lib/cloakroom }
cluster:  { listen: 127.0.0.1:8202, shards: 2 }
operator: { listen: unix:/run/cloakroom/operator.sock }
memory:   { lock: off }`)
	inside := isolate(t, `ip link set lo up`)
	user, group, _ := strings.Cut(image.User, ":")
	container := func(options, args []string) *exec.Cmd {
		return inside(slices.Concat([]string{
			"--setuid", user, "--setgid", group, "bwrap", "--die-with-parent", "--unshare-pid", "--as-pid-1",
			"--ro-bind", root, "/", "--proc", "/proc", "--dev", "/dev", "--chdir", "/run/cloakroom",
			// A new volume has the owner and mode of the image's folder.
			"--bind", root + "/var/lib/cloakroom", "/var/lib/cloakroom", "--bind", root + "/run/cloakroom", "/run/cloakroom",
			"--clearenv", "--setenv", "PATH", strings.TrimPrefix(image.Env[0], "PATH="),
		}, options, args)...)
	}
	cloakroom := func(line, input string) string {
		t.Helper()
		for attempt := 1; ; attempt++ {
			cmd := container(nil, strings.Fields("cloakroom --timeout 2m "+line))
			cmd.Stdin, cmd.Stderr = strings.NewReader(input), t.Output()
			out, err := cmd.Output()
			if exit, ended := errors.AsType[*exec.ExitError](err); !ended || exit.ExitCode() != 3 || attempt == 100 { // 3 is "not now"
				check(t, err)
				return string(out)
			}
		}
	}

	cloakroom("node init --config /etc/cloakroom/node.yaml --single-person --print-secrets --out init", "")
	node := container([]string{"--info-fd", "3"}, slices.Concat(image.Entrypoint, image.Cmd))
	pid := startNode(t, node)
	cloakroom("principals create app --addr unix:/run/cloakroom/operator.sock --token-file init/access.token "+
		"--action deposit --action resolve --field display_name --out app.token", "")
	id := cloakroom("deposit --token-file app.token", `{"display_name":"Ada Lovelace"}`)
	if !strings.Contains(cloakroom("resolve --field display_name --token-file app.token "+id, ""), "Ada Lovelace") {
		t.Error("resolve did not return the name")
	}

	// Process 1 gets only the signals that it handles.
	check(t, syscall.Kill(pid, syscall.SIGTERM))
	check(t, node.Wait())
}

// startNode waits until the node in bwrap is ready, and returns its process id.
func startNode(t *testing.T, bwrap *exec.Cmd) int {
	t.Helper()
	info, infoEnd, err := os.Pipe()
	check(t, err)
	defer info.Close()
	bwrap.ExtraFiles, bwrap.Stderr = []*os.File{infoEnd}, t.Output()
	out, err := bwrap.StdoutPipe()
	check(t, err)
	check(t, bwrap.Start())
	t.Cleanup(func() { bwrap.Wait() })
	infoEnd.Close()
	var child struct {
		PID int `json:"child-pid"`
	}
	check(t, json.NewDecoder(info).Decode(&child))
	for lines := bufio.NewScanner(out); child.PID > 0 && lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "ready") {
			return child.PID
		}
	}
	t.Fatal("the node ended before it was ready")
	return 0
}
