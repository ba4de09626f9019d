package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Unit holds the properties of cloakroom.service with its drop-ins. Its Check methods return what the
// unit would deny the node, with the remedy, or else "". systemd.exec(5) describes the properties.
type Unit map[string]string

// Edit begins the advice to change the unit.
const Edit = "run `systemctl edit cloakroom`, and add under [Service]: "

// ReadUnit returns the unit, or nil unless systemd has one that runs a node with this configuration file.
func ReadUnit(ctx context.Context, config string) Unit {
	out, _ := exec.CommandContext(ctx, "systemctl", "show", "cloakroom.service").Output() // empty without systemd
	if u := parseUnit(string(out)); slices.ContainsFunc(u.Flag("config"), func(path string) bool { return resolve(path) == resolve(config) }) {
		return u
	}
	return nil
}

func parseUnit(text string) Unit {
	u := Unit{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		u[name] = strings.TrimSpace(u[name] + " " + value)
	}
	return u
}

// Flag returns the first word of each value that the unit gives to a flag of the node, except for those with variables.
func (u Unit) Flag(name string) (values []string) {
	for _, match := range regexp.MustCompile(` --`+name+`[ =]([^\s$]+)`).FindAllStringSubmatch(u["ExecStart"], -1) {
		values = append(values, match[1])
	}
	return values
}

// CheckPath checks that the node may "read", "write" or "execute" path. A missing file is only checked for its place.
func (u Unit) CheckPath(ctx context.Context, access, path string) string {
	target := resolve(path)
	home, bound := below(target, "/", "home root run/user"), below(target, "/", u["BindPaths"]+" "+u["BindReadOnlyPaths"])
	own := cmp.Or(below(target, "/var/lib", u["StateDirectory"]), below(target, "/run", u["RuntimeDirectory"]), below(target, "/var/log", u["LogsDirectory"]))
	open := own != "" || below(target, "/", "dev proc "+u["ReadWritePaths"]+" "+u["BindPaths"]) != "" || home != "" && u["ProtectHome"] == "no"
	switch {
	case path == "":
	case home != "" && (u["ProtectHome"] == "yes" || u["ProtectHome"] == "tmpfs" && bound == ""):
		return fmt.Sprintf("the unit hides %s from the node. Move %s elsewhere, or %sProtectHome=tmpfs and BindPaths=%[2]s", home, target, Edit)
	case below(target, "/", "tmp var/tmp") != "" && u["PrivateTmp"] == "yes" && bound == "":
		return fmt.Sprintf("the unit gives the node its own empty /tmp and /var/tmp. Move %s elsewhere, or %sBindPaths=%[1]s", target, Edit)
	case access == "write" && u["ProtectSystem"] == "strict" && !open:
		return fmt.Sprintf("the unit makes %s read-only. Create that folder for the user %s, %sReadWritePaths=%[1]s", target, u["User"], Edit)
	case u.denies(ctx, access, target) && (own == "" || !u.denies(ctx, "write", own)): // systemd creates and chowns its own folders
		return fmt.Sprintf("the unit's user %s cannot %s %s. Give it to that user with `chown`, and check the folders above it with `namei -l %[3]s`", u["User"], access, target)
	}
	return ""
}

// CheckCommand checks that the node may run a share command. It looks for sudo and the TPM's tools in the command and its script.
func (u Unit) CheckCommand(ctx context.Context, command string) string {
	program, _, _ := strings.Cut(command, " ")
	if !strings.Contains(program, "/") {
		program, _ = exec.LookPath(program)
	}
	if script, _ := os.ReadFile(program); strings.HasPrefix(string(script), "#!") {
		command += "\n" + string(script)
	}
	uses := func(pattern string) bool { return regexp.MustCompile(`(?m)^[^#\n]*\b` + pattern).MatchString(command) }
	switch {
	case uses(`sudo(\s|$)`) && u["NoNewPrivileges"] == "yes":
		return "sudo does not work under the unit. Let the user " + u["User"] + " run the command without it"
	case uses("tpm2_") && u["PrivateDevices"] == "yes" && !strings.Contains(u["BindPaths"], "/dev/tpm"):
		return "the unit hides the TPM. If the command needs that device, " + Edit + "BindPaths=/dev/tpmrm0, DeviceAllow=/dev/tpmrm0 rw and SupplementaryGroups=tss"
	}
	return u.CheckPath(ctx, "execute", program)
}

// denies asks the kernel, as the unit's user, so that ACLs count too. Only root and that user get an answer.
func (u Unit) denies(ctx context.Context, access, path string) bool {
	account, err := user.Lookup(u["User"])
	if err != nil || os.Geteuid() != 0 && account.Uid != strconv.Itoa(os.Geteuid()) {
		return false
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return access == "write" && u.denies(ctx, access, filepath.Dir(path))
	}
	args := []string{"test", map[string]string{"read": "-r", "write": "-w", "execute": "-x"}[access], path}
	if groups, _ := account.GroupIds(); os.Geteuid() == 0 {
		groups = append(groups, strings.Fields(u["Group"]+" "+u["SupplementaryGroups"])...)
		args = append([]string{"setpriv", "--reuid", account.Uid, "--regid", account.Gid, "--groups", strings.Join(groups, ",")}, args...)
	}
	complaint, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	return errors.As(err, new(*exec.ExitError)) && len(complaint) == 0 && ctx.Err() == nil
}

// CheckPort checks that the node may listen on address.
func (u Unit) CheckPort(address string) string {
	_, text, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(text)
	limit, _ := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start")
	first, _ := strconv.Atoi(cmp.Or(strings.TrimSpace(string(limit)), "1024"))
	if port == 0 || port >= first || strings.Count(u["AmbientCapabilities"]+u["CapabilityBoundingSet"], "cap_net_bind_service") == 2 {
		return ""
	}
	return fmt.Sprintf("the unit allows no port below %d. Choose another, or %sAmbientCapabilities=CAP_NET_BIND_SERVICE and CapabilityBoundingSet=CAP_NET_BIND_SERVICE", first, Edit)
}

// resolve returns the absolute path without symbolic links. Its end need not exist.
func resolve(path string) string {
	path, _ = filepath.Abs(path)
	if target, err := filepath.EvalSymlinks(path); err == nil || path == filepath.Dir(path) {
		return target
	}
	return filepath.Join(resolve(filepath.Dir(path)), filepath.Base(path))
}

// below returns the folder of list that holds path, or "". The folders are relative to base.
func below(path, base, list string) string {
	for name := range strings.FieldsSeq(strings.ReplaceAll(list, ":", " ")) {
		if folder := resolve(filepath.Join(base, strings.TrimLeft(name, "-+"))); folder == "/" || strings.HasPrefix(path+"/", folder+"/") {
			return folder
		}
	}
	return ""
}
