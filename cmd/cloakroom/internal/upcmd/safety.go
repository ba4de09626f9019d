package upcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"cloakroom/client"
	"cloakroom/cluster/disk"
	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/charset"
	"cloakroom/internal/feature"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wholefile"
	"cloakroom/node"
)

const (
	safetyFile = "up.json"
	// defaultBackupEvery leaves a minute for the backup itself, so that losing the disk loses at most five minutes of writes.
	defaultBackupEvery = "4m"
	firstBackupTimeout = 20 * time.Second
	noBackups          = "none"

	appEraseBudgets  = "100/1h 500/24h"
	appChangeBudgets = "1000/1h 5000/24h"
	auditFileMiB     = 64
)

// safety holds the settings from --safe, --memory-only and the backup flags. They are saved in the folder's safetyFile.
type safety struct {
	Safe     bool   `json:"safe,omitempty"`
	BackupTo string `json:"backup_to,omitempty"`
	Every    string `json:"backup_every"`
	MaxAge   string `json:"backup_max_age"`
	// Left has the folders that the node no longer saves to, until the cluster knows that.
	Left []string `json:"left,omitempty"`
	// Each limit is set once, so that the operator's later changes stay.
	AppLimited   bool `json:"app_limited,omitempty"`
	AuditLimited bool `json:"audit_limited,omitempty"`
	// Path is where the folder was at its last start, which tells a copy from the original.
	Path string `json:"path,omitempty"`
	// MemoryOnly makes a start load the newest backup. CompleteBackup is that of [node.Config].
	MemoryOnly     bool   `json:"memory_only,omitempty"`
	CompleteBackup string `json:"complete_backup,omitempty"`

	folder *upFolder
	joined bool     // the folder has no tokens of its own
	saving bool     // the backups have been started
	first  bool     // this run has founded or restored the cluster
	unused []string // what this run has created for --backup-to, until the node's folder is accepted

	expireOld string // the fingerprint of the restored cluster, if its old backups may expire

	// These are for --memory-only.
	savedBefore bool               // the previous run had not turned backups off
	loaded      *backupstore.Found // the backup with which this run has started
	node        *node.Node         // nil until the node is ready
	saveOnce    func()             // saves a backup while the node stops; nil unless the backups have been started
}

func (s *safety) savesBackups() bool { return s.BackupTo != "" && s.BackupTo != noBackups }

// readSafety returns the saved settings with the flags applied. It tests a new destination for backups,
// but not the saved one, because the node must also start while that destination is unreachable.
func (f *upFolder) readSafety(ctx context.Context, flags upFlags) (*safety, error) {
	s, asked := &safety{folder: f}, flags.safety
	text, err := os.ReadFile(f.path(safetyFile))
	if err == nil {
		err = json.Unmarshal(charset.Decode(text), s)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w; delete it, and give --safe, --memory-only and --backup-to again, as before", f.path(safetyFile), err)
	}
	s.joined = flags.joinToken != "" || exists(f.Config()) && !slices.ContainsFunc([]string{f.Token("app"), f.Token("access"), f.Token("operator"), f.Share()}, exists)
	s.Safe, s.Every, s.MaxAge = s.Safe || asked.Safe, cmp.Or(asked.Every, s.Every), cmp.Or(asked.MaxAge, s.MaxAge)
	s.MemoryOnly = s.MemoryOnly || asked.MemoryOnly
	s.savedBefore = s.BackupTo != noBackups
	before := *s
	switch _, _, err := backupcmd.ParseSchedule("--backup-", s.Every, s.MaxAge); {
	case err != nil:
		return nil, err
	case asked.BackupTo == "" && s.BackupTo == "" && (s.Safe && !s.joined || asked.Every != "" || asked.MaxAge != ""):
		return nil, cli.Usagef("name a folder on another disk, or s3://BUCKET/PREFIX/, with --backup-to; if something else takes the backups, write --backup-to none")
	case asked.BackupTo == "" || asked.BackupTo == noBackups:
		s.BackupTo = cmp.Or(asked.BackupTo, s.BackupTo)
	default:
		if err := s.setDestination(ctx, asked.BackupTo); err != nil {
			return nil, cli.Usagef("--backup-to: %v", err) // not wrapped: the hints for a failed request do not fit
		}
	}
	if before.savesBackups() && before.BackupTo != s.BackupTo && !sameFile(before.BackupTo, s.BackupTo) && !s.isCopy() {
		s.Left = append(s.Left, before.BackupTo)
	}
	return s, nil
}

// isCopy reports whether the folder was copied, and the original is still there.
func (s *safety) isCopy() bool {
	return s.Path != "" && exists(filepath.Join(s.Path, safetyFile)) && !sameFile(s.Path, s.folder.dir)
}

func (s *safety) setDestination(ctx context.Context, text string) error {
	to, err := backupstore.ParseFolder(text)
	if err != nil || to.String() == s.BackupTo {
		return err
	}
	s.BackupTo = to.String()
	if strings.HasPrefix(s.BackupTo, s.folder.dir+"/") {
		return errors.New("the backups would be lost with the node's folder: name one outside it")
	}
	if !strings.HasPrefix(text, "s3://") {
		if err = os.Mkdir(s.BackupTo, 0o700); err == nil {
			s.unused = []string{s.BackupTo}
			err = wholefile.Replace(s.BackupTo+".gitignore", 0o600, []byte("*\n")) // git would keep erased people for good
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	found, err := to.Identify(ctx, nil)
	if err != nil || !found.Empty && found.ID == backupstore.NoID { // the cluster may know the ID that it has lost
		return err
	}
	err = to.Mark(ctx, &found)
	if s.unused != nil {
		made, _ := os.ReadDir(s.BackupTo)
		for _, file := range made {
			s.unused = slices.Insert(s.unused, 0, s.BackupTo+file.Name())
		}
	}
	return err
}

// removeUnused removes the folder for backups if a refused run has created it.
func (s *safety) removeUnused() {
	for _, path := range s.unused {
		_ = os.Remove(path) // the refusal matters more
	}
}

// prepare limits the audit log if --safe is set, and saves the settings. Call it once the folder holds a node.
func (s *safety) prepare(env *cli.Env) error {
	if s.Safe && !s.AuditLimited {
		if err := limitAuditLog(env, s.folder); err != nil {
			return fmt.Errorf("--safe: limit the audit log: %w", err)
		}
		s.AuditLimited = true
	}
	if err := s.save(); err != nil || s.Path == s.folder.dir {
		return err
	}
	if s.savesBackups() && s.isCopy() {
		backupcmd.Warner(env)(fmt.Sprintf("this folder is a copy of %s, and saves its backups to the same place, %s. "+
			"If it is only a trial, stop it and add --backup-to none, or a restore cannot choose between the two. Otherwise delete the original", s.Path, s.BackupTo))
		return nil
	}
	s.Path = s.folder.dir
	_ = s.save() // a full disk must not stop the node
	return nil
}

func sameFile(a, b string) bool {
	first, _ := os.Stat(a)
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}

// save writes the settings only if they have changed, so that a node can start on a full disk.
func (s *safety) save() error {
	text, _ := json.MarshalIndent(s, "", "  ") // these types cannot fail
	if before, _ := os.ReadFile(s.folder.path(safetyFile)); slices.Equal(before, text) || !s.Safe && !s.MemoryOnly && s.BackupTo == "" {
		return nil
	}
	return wholefile.Replace(s.folder.path(safetyFile), 0o600, text)
}

// limitAuditLog gives the audit log a quarter of the free disk, unless the operator has set its size or moved it.
func limitAuditLog(env *cli.Env, f *upFolder) error {
	text, err := nodefile.ReadText(f.Config())
	if err != nil {
		return err
	}
	file, err := nodefile.Parse(f.Config(), text)
	if err != nil || file.Audit.MaxSize > 0 || !strings.HasPrefix(file.Audit.File, file.Node.Data+"/") {
		return err
	}
	free, err := disk.OS().Free(file.Node.Data)
	if err != nil {
		return err
	}
	keep := min(max(free>>20/4/auditFileMiB, 4), 4096)
	if text, err = editConfig(text, map[string]string{"audit.max_size": fmt.Sprint(auditFileMiB, "MiB"), "audit.keep": strconv.FormatUint(keep, 10)}); err != nil {
		return err
	}
	fmt.Fprintf(env.Err, "--safe: the audit log deletes its oldest files beyond %s. audit.keep in %s changes that.\n", cli.FormatBytes(int64(keep*auditFileMiB<<20)), configFile)
	return wholefile.Replace(f.Config(), 0o600, text)
}

// start applies the application's limits and starts the backups, once the node is ready. A failure is only
// a warning, because fixing it needs a running node.
func (s *safety) start(ctx context.Context, env *cli.Env, node *daemon.Running, children *sync.WaitGroup) {
	s.node = node.Node
	warn, dialer := backupcmd.Warner(env), connect.NewDialer(env)
	dialer.Addr, dialer.Fingerprint = connect.LocalAddress(node.File.Operator.Listen), node.Node.Fingerprint()
	dialer.TokenFile, dialer.Timeout = s.folder.Token("access"), time.Minute
	if level := node.Node.Level(); level < uint32(feature.Newest) && node.File.Cluster.Advertise == "" { // of several nodes, only `health` knows the versions
		warn(fmt.Sprintf("the upgrade is not finished: the cluster is at level %d, so it lacks the newer fixes and features. Once you will not go back to an older release, run `cloakroom settings set level %d --addr %s --token-file %s`",
			level, feature.Newest, quote(dialer.Addr), quote(s.folder.Token("operator"))))
	}
	switch works, _ := node.Node.AppToken(); {
	case s.AppLimited, !works && !s.Safe:
	case s.joined && (!s.Safe || node.File.Cluster.Advertise != ""): // app.token belongs to the cluster's first node
	case !s.Safe:
		flags := "--safe"
		if s.BackupTo == "" {
			flags += " --backup-to FOLDER"
		}
		warn("this node runs without --safe, so one mistake with app.token may overwrite or erase everybody for good: add " + flags)
	case !feature.Level(node.Node.Level()).WriteLimits():
		warn(fmt.Sprintf("--safe has not limited app.token, because that needs cluster level 4. After the raise, older releases cannot run this node, and it cannot be undone. "+
			"To go on, run `cloakroom settings set level 4 --addr %s --token-file %s`, and start the node again", quote(dialer.Addr), quote(s.folder.Token("operator"))))
	default:
		if err := dialer.WithOperator(ctx, func(c *client.Client) error { return s.limitApp(ctx, env, c) }); err != nil {
			warn("--safe has not limited app.token, and tries again at the next start: " + cli.ErrorText(err))
		}
	}
	if s.savesBackups() || len(s.Left) > 0 {
		s.startBackups(ctx, env, node, dialer, children)
	}
}

// LimitLikeSafe gives p the grant that --safe gives app.token. It keeps the budgets for reads, if p has any.
func LimitLikeSafe(p *node.Principal) error {
	var err error
	if len(p.Grant.Budgets) == 0 {
		err = p.SetBudgets([]string{AppBudget})
	}
	return errors.Join(err, p.LimitToSafeApp(strings.Fields(appEraseBudgets), strings.Fields(appChangeBudgets)))
}

// limitApp restricts the application's principals. Each restore adds one such principal. Their existing budgets are kept.
func (s *safety) limitApp(ctx context.Context, env *cli.Env, c *client.Client) error {
	all, err := c.Principals(ctx)
	if err != nil {
		return err
	}
	for _, p := range all {
		erase := slices.Index(p.Actions, "erase")
		if p.Name != "app" && !strings.HasPrefix(p.Name, "app-restored-") || p.State == "revoked" || erase < 0 && slices.Contains(p.Actions, "schedule-erase") {
			continue
		}
		change := client.GrantChange{Actions: slices.Clone(p.Actions)}
		if erase >= 0 {
			change.Actions[erase] = "schedule-erase"
			if len(p.EraseBudgets) == 0 {
				change.EraseBudgets = strings.Fields(appEraseBudgets)
			}
		}
		if len(p.ChangeBudgets) == 0 {
			change.ChangeBudgets = strings.Fields(appChangeBudgets)
		}
		if err := updateGrant(ctx, c, p, change); err != nil {
			return err
		}
		fmt.Fprintf(env.Err, "--safe: %s cannot erase at once, and has budgets for erasures and changes. `cloakroom principals list` shows them.\n"+
			"Unless you have set others, they are %q for erasures and %q for changes.\n", p.Name, appEraseBudgets, appChangeBudgets)
	}
	s.AppLimited = true
	return s.save()
}

// updateGrant returns as soon as this node has applied the change. After a restart in a cluster of several nodes,
// [client.Client.UpdateGrant] would wait half a minute for the lease of the node's previous run to expire.
func updateGrant(ctx context.Context, c *client.Client, was client.Principal, change client.GrantChange) error {
	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := c.UpdateGrant(short, was.Name, change)
	if err == nil || short.Err() == nil {
		return err
	}
	all, err := c.Principals(ctx)
	if !slices.ContainsFunc(all, func(p client.Principal) bool { return p.Name == was.Name && !reflect.DeepEqual(p.Grant, was.Grant) }) {
		_, err = c.UpdateGrant(ctx, was.Name, change)
	}
	return err
}
