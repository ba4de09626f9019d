//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/test/ports"
)

// The guides are entered as written. Only the ports and the token differ, and the Go guide takes the client from the checkout.
func TestTheGoAndSearchGuidesWorkAsWritten(t *testing.T) {
	if os.Getenv("ROOT_ONLY") != "" {
		t.Skip("it does not take root")
	}
	t.Parallel()
	for page, tools := range map[string][]string{
		"use/go.md": {"bash"}, "use/search.md": {"bash", "curl", "jq"},
	} {
		t.Run(filepath.Base(page), func(t *testing.T) {
			for _, tool := range tools {
				if _, err := exec.LookPath(tool); err != nil {
					t.Skip(err)
				}
			}
			checkout, err := filepath.Abs("../../..")
			must(t, err)
			newGuideReader(t, checkout).follow(t, page,
				strings.NewReplacer("$ tar -xf ../cloakroom/dist/cloakroom_*_go-client.tar.gz\n", "", "=./cloakroom-client\n$ go mod tidy", "=../cloakroom"))
		})
	}
}

// The folder that stands for the checkout holds nothing but dist.
func TestPackagedGoClientFollowsItsGuide(t *testing.T) {
	if os.Getenv("DIST") == "" {
		t.Skip("make packages runs this test")
	}
	t.Parallel()
	checkout := t.TempDir()
	must(t, os.Symlink(os.Getenv("DIST"), filepath.Join(checkout, "dist")))
	newGuideReader(t, checkout).follow(t, "use/go.md", strings.NewReplacer())
}

// follow saves the files of a page, and enters its commands with the given changes.
func (r *guideReader) follow(t *testing.T, page string, changes *strings.Replacer) {
	blocks := r.blocks(t, page)
	r.save(t, "main.go", blocks["go"])
	r.save(t, "users.csv", blocks["csv"])
	for _, entry := range strings.Split("\n"+changes.Replace(blocks["console"]), "\n$ ")[1:] {
		if !strings.Contains(entry, r.proxy) && !strings.Contains(entry, r.tokenProxy) {
			r.enter(t, entry)
			continue
		}
		t.Run("proxy", func(t *testing.T) {
			r.startProxy(t)
			r.enter(t, entry)
		})
	}
}

// guideReader has a development cluster, and a folder next to the checkout.
type guideReader struct {
	folder, proxy string
	tokenProxy    string // the address at which the proxy adds the token
	env           []string
	local         *strings.Replacer
}

func newGuideReader(t *testing.T, checkout string) *guideReader {
	const token = "the-token-of-the-guides"
	cloakroom, top := program(t, ""), t.TempDir()
	addrs, err := ports.Free(5)
	must(t, err)
	r := &guideReader{
		folder: filepath.Join(top, "shop"), proxy: addrs[3], tokenProxy: addrs[4],
		env: []string{"PATH=" + filepath.Dir(cloakroom) + ":" + os.Getenv("PATH"), "CLOAKROOM_CONTROL=control", "TMPDIR=" + top, "GOPROXY=off", "GOWORK=off", "no_proxy=*"},
		local: strings.NewReplacer("TOKEN=…", "TOKEN="+token,
			"127.0.0.1:8200", addrs[0], "127.0.0.1:8201", addrs[1], "127.0.0.1:8202", addrs[2], "127.0.0.1:8280", addrs[3],
			"127.0.0.1:8281", addrs[4], "THE-TOKEN", token),
	}
	if err = errors.Join(os.Mkdir(r.folder, 0o700), os.Symlink(checkout, filepath.Join(top, "cloakroom"))); err != nil {
		t.Fatal(err)
	}
	r.save(t, "state", "")
	dev := r.command(cloakroom, "dev", "--nodes", "3", "--listen", addrs[0], "--token", token, "--memory-lock", "off", "--memory-limit", "64MiB")
	start(t, dev).AwaitLine(t, "ready http", defaultTimeout)
	return r
}

func (r *guideReader) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = r.folder, append(os.Environ(), r.env...)
	return cmd
}

func (r *guideReader) save(t *testing.T, name, text string) {
	must(t, os.WriteFile(filepath.Join(r.folder, name), []byte(text), 0o600))
}

// blocks returns the runnable code blocks of a page, joined by language.
func (r *guideReader) blocks(t *testing.T, page string, runElsewhere ...string) map[string]string {
	_, text := splitGuide(readText(t, "../../../docs/"+page))
	blocks := map[string]string{}
	for _, block := range fenced.FindAllStringSubmatch(r.local.Replace(text), -1) {
		if !slices.Contains(append(runElsewhere, "go", "console", "nginx", "csv"), block[1]) {
			t.Fatalf("%s: nothing runs a block of %q", page, block[1])
		}
		blocks[block[1]] += block[2]
	}
	return blocks
}

// saveFiles saves each code block of a page in the file that the comment in its first line names. It
// returns those files, and the entries of the console blocks.
func (r *guideReader) saveFiles(t *testing.T, page string) (files map[string]string, entries []string) {
	text := readText(t, "../../../docs/"+page)
	files, console := map[string]string{}, "\n"
	for _, block := range fenced.FindAllStringSubmatch(r.local.Replace(text), -1) {
		if block[1] == "console" {
			console += block[2]
		} else {
			files[strings.Fields(block[2])[1]] += block[2]
		}
	}
	for name, text := range files {
		r.save(t, name, text)
	}
	return files, strings.Split(console, "\n$ ")[1:]
}

// splitEntry returns a command with its indented lines, and a pattern for the other
// lines. They are its output, where … stands for any text.
func splitEntry(entry string) (command, output string) {
	command = regexp.MustCompile(`^.*(\n .*)*`).FindString(entry)
	return command, strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(entry[len(command):])), "…", ".*")
}

func (r *guideReader) enter(t *testing.T, entry string) {
	command, output := splitEntry(entry)
	r.await(t, command, regexp.MustCompile("^"+output+"$"))
}

// await repeats a command until its output matches, because on a stalled machine a page
// rightly shows labels.
func (r *guideReader) await(t *testing.T, command string, want *regexp.Regexp) {
	script := ". ./state\n{ " + command + "\n} || exit\n{ declare -p TOKEN NODES API ID ADA GRACE IDS LIST PAGE ${!CLOAKROOM_*}; declare -f; set +o; } > state 2> /dev/null"
	Await(t, defaultTimeout, func() error {
		stdout, stderr, code := run(r.command("bash", "-c", script))
		if code != 0 || !want.MatchString(strings.TrimSpace(stdout)) {
			return fmt.Errorf("$ %s\ngot exit code %d and\n%s%s", command, code, stdout, stderr)
		}
		return nil
	})
}

// startProxy runs nginx as integrate.md configures it.
func (r *guideReader) startProxy(t *testing.T) {
	if _, err := exec.LookPath("nginx"); err != nil {
		t.Skip(err)
	}
	r.startNginx(t, r.proxyConfig(t))
}

// proxyConfig returns both nginx servers of integrate.md.
func (r *guideReader) proxyConfig(t *testing.T) string {
	return r.blocks(t, "use/integrate.md", "sh")["nginx"] // merge.txtar in cmd/cloakroom runs the script
}

// startNginx runs nginx with these lines in its http block, and its files in the folder.
func (r *guideReader) startNginx(t *testing.T, http string) *Process {
	config := "daemon off; master_process off; pid nginx.pid; error_log stderr warn; events {}\nhttp { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path temp;\n"
	}
	r.save(t, "nginx.conf", config+http+"}\n")
	p := start(t, r.command("nginx", "-p", r.folder, "-c", "nginx.conf"))
	t.Cleanup(func() { t.Log(p.Log()) })
	return p
}
