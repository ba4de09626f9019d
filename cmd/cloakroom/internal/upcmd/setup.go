package upcmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wholefile"
	"cloakroom/internal/yamlfile"
)

// maxSetupValue keeps the manifest of a backup small.
const maxSetupValue = 256

// setup returns the saved flags and the keys of the configuration file, for the backups.
func (s *settings) setup() map[string]string {
	setup := map[string]string{"--safe": fmt.Sprint(s.Safe), "--backup-to": s.BackupTo, "--backup-every": s.Every, "--backup-max-age": s.MaxAge}
	if s.MemoryOnly {
		setup["--memory-only"] = "true"
	}
	var sections map[string]map[string]any
	text, _ := nodefile.ReadText(s.folder.Config()) // the node reports a faulty file
	if document, fault := yamlfile.Parse(text, nodefile.EnvTag); fault == nil {
		_ = document.Decode(&sections)
	}
	for section, keys := range sections {
		for key, value := range keys {
			setup[section+"."+key] = fmt.Sprint(value)
		}
	}
	delete(setup, backupsKey) // it follows from --backup-to
	maps.DeleteFunc(setup, func(_, value string) bool { return value == "" || len(value) > maxSetupValue })
	return setup
}

// machine returns what an operator must move before this machine is given up. share is the path of the node's share.
func (s *settings) machine(share string) (m sysapi.Machine) {
	for _, path := range slices.Compact([]string{s.folder.Share(), share}) {
		if exists(path) {
			m.ShareFiles = append(m.ShareFiles, path)
		}
	}
	for _, role := range tokenRoles() {
		pending := role == "backup" && s.savesBackups() // it is created once the node is ready
		if path := s.folder.Token(role); pending || exists(path) {
			m.TokenFiles = append(m.TokenFiles, path)
		}
	}
	if s.savesBackups() {
		m.BackupTo = s.BackupTo
	}
	return m
}

// continueSetup gives a restored node the lost node's settings for keeping backups and audit logs, unless a flag overrides them.
// It only names the other differences, because addresses, paths and sizes belong to a machine.
func (s *settings) continueSetup(env *cli.Env, lost map[string]string) error {
	warn := backupcmd.Warner(env)
	if len(lost) == 0 {
		warn("the backup does not record how the lost node was set up: give its flags again, and repeat your changes to its " + configFile)
		return nil
	}
	s.Every, s.MaxAge = cmp.Or(s.Every, lost["--backup-every"]), cmp.Or(s.MaxAge, lost["--backup-max-age"])
	s.AuditLimited = s.AuditLimited || s.Safe && lost["--safe"] == "true" // the operator may have lifted the limit
	kept := maps.Clone(lost)
	maps.DeleteFunc(kept, func(key, _ string) bool { return !strings.HasPrefix(key, "audit.") || key == "audit.file" })
	s.MemoryOnly = lost["--memory-only"] == "true"
	if mode := lost["recovery.mode"]; s.MemoryOnly && mode != "" {
		kept["recovery.mode"] = mode
	}
	text, err := nodefile.ReadText(s.folder.Config())
	if err != nil {
		return err
	}
	text, _ = editConfig(text, kept)
	if _, invalid := nodefile.Parse(s.folder.Config(), text); len(kept) > 0 && invalid == nil {
		err = wholefile.Replace(s.folder.Config(), 0o600, text)
	}
	var differences []string
	now := s.setup()
	for _, key := range slices.Sorted(maps.Keys(lost)) {
		if lost[key] != now[key] {
			differences = append(differences, fmt.Sprintf("%s was %s, and is %s", key, lost[key], cmp.Or(now[key], "not set")))
		}
	}
	if len(differences) > 0 {
		warn("this node is set up differently from the lost one. To change that, give the flag at the next start, or edit " + s.folder.Config() + ":\n  " + strings.Join(differences, "\n  "))
	}
	return err
}
