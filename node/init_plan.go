package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/internal/actions"
	"cloakroom/internal/grants"
	"cloakroom/node/folder"
	"cloakroom/securemem"
	"cloakroom/securemem/recovery"
)

// InitConfig configures [Init].
type InitConfig struct {
	Folder string
	FS     disk.FS // default: the operating system's
	Name   string  // name of the founding node

	// Cluster-wide configuration.
	Settings directory.Settings // Replication and LeaseMillis: 0 is the default
	Shards   int                // 0: 16
	Schema   []directory.Field  // empty: a sample schema

	// Custodians are age recipients, each of whom gets one share. If there are none, Init returns
	// the shares for the caller to print.
	Custodians []string
	Shares     int // 0: one per custodian; 1 for a single person, otherwise 3
	Threshold  int // 0: a majority of the shares, and at least 2 unless SinglePerson
	// SinglePerson founds a cluster in which nothing needs a second person.
	SinglePerson bool
	// AppBudgets, such as 100/1m, add the principal "app" with the role app and these budgets.
	// It needs SinglePerson, because nobody approves it.
	AppBudgets []string
	// UnsafeApp lets that principal erase at once, and gives it no budgets for erasures and changes.
	UnsafeApp bool
	// Operator, Access and Auditor are the age recipients of those roles' bearer tokens. The token of
	// a role without a recipient goes to a custodian, who passes it on. Settings.DualControl refuses that.
	Operator, Auditor string
	Access            []string // two, or one for a single person

	// Deliver receives the encrypted files. It is called before the folder is created, so that no
	// cluster is founded whose shares were lost. It is required if there are custodians.
	Deliver func(cluster, fingerprint string, files []Delivery) error

	Memory securemem.Config
	// KeepDumpable skips the process-wide hardening. It is for tests, which share their process.
	KeepDumpable bool
}

// Delivery is an age file for one person.
type Delivery struct {
	Name string // file name
	For  string // the person who can decrypt it: "custodian-2", "operator"
	What string // a description of the content
	Data []byte
}

// initPlan is a parsed InitConfig with its defaults filled in.
type initPlan struct {
	cfg        InitConfig
	spec       foundingSpec
	shares     int
	threshold  int
	custodians []recovery.Holder
	holders    map[string]recovery.Holder // recipients of bearer tokens, by principal
	roles      []role
}

func newInitPlan(cfg InitConfig) *initPlan {
	return &initPlan{cfg: cfg, holders: map[string]recovery.Holder{}}
}

// role is one of the first principals.
type role struct {
	name  string
	grant directory.Grant
}

// plan fills in defaults and reports all faults.
func (cfg InitConfig) plan() (*initPlan, error) {
	if cfg.FS == nil {
		cfg.FS = disk.OS()
	}
	cfg.Settings = settingsWithDefaults(cfg.Settings, cfg.SinglePerson)
	if cfg.Shards == 0 {
		cfg.Shards = defaultShards
	}
	if len(cfg.Schema) == 0 {
		cfg.Schema = defaultSchema()
	}
	p := newInitPlan(cfg)
	faults := p.countShares()
	p.roles = rolesOf(cfg.SinglePerson, p.shares)
	faults = append(faults, p.addApp())
	faults = append(faults, p.parseRecipients()...)
	if cfg.Folder == "" {
		faults = append(faults, errors.New("node.data is missing: a node that founds a cluster needs a folder"))
	} else if err := checkVacant(cfg.FS, cfg.Folder); err != nil {
		faults = append(faults, err)
	}
	if mode := cfg.Settings.RecoveryMode; mode != "none" && mode != directory.Continuous {
		faults = append(faults, fmt.Errorf("recovery.mode %q is not in this version: want continuous or none", mode))
	}
	if !cloakroom.ValidName(cfg.Name) {
		faults = append(faults, fmt.Errorf(
			"node.name %q: want 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first", cfg.Name))
	}
	faults = append(faults, p.dryRun())
	return p, errors.Join(faults...)
}

// settingsWithDefaults returns the settings that a new cluster starts with.
func settingsWithDefaults(s directory.Settings, singlePerson bool) directory.Settings {
	if s.Replication == 0 {
		s.Replication = replication
	}
	if s.LeaseMillis == 0 {
		s.LeaseMillis = leaseMillis
	}
	if s.RecoveryMode == "" {
		s.RecoveryMode = directory.Continuous
	}
	s.SinglePerson, s.Level, s.Strict = singlePerson, directory.Level, true
	return s
}

// countShares sets the number of shares and the threshold.
func (p *initPlan) countShares() (faults []error) {
	cfg, n := &p.cfg, p.cfg.Shares
	least, usual := 2, 3
	if cfg.SinglePerson {
		least, usual = 1, 1
	}
	switch {
	case len(cfg.Custodians) > 0 && n == 0:
		n = len(cfg.Custodians)
	case len(cfg.Custodians) > 0 && n != len(cfg.Custodians):
		faults = append(faults, fmt.Errorf("%d shares for %d custodians: each custodian gets one share, leave the number out", n, len(cfg.Custodians)))
	case n == 0:
		n = usual
	}
	k := cfg.Threshold
	if k == 0 {
		k = max(n/2+1, least)
	}
	switch {
	case n < 1 || n > recovery.MaxShares:
		faults = append(faults, fmt.Errorf("%d shares: want 1 to %d", n, recovery.MaxShares))
	case k < least && k >= 1:
		faults = append(faults, errors.New("one share alone would open everything: want a threshold of 2 at least, or say --single-person"))
	case k < 1 || k > n:
		faults = append(faults, fmt.Errorf("a threshold of %d for %d shares: want %d to %d", k, n, min(least, n), n))
	}
	p.shares, p.threshold = max(n, 0), k
	return faults
}

// parseRecipients parses and checks the age recipients of shares and bearer tokens.
func (p *initPlan) parseRecipients() (faults []error) {
	cfg := &p.cfg
	read := func(who, text string) (h recovery.Holder) {
		h, err := recovery.ParseHolder(text)
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", who, err))
		}
		return h
	}
	for i, text := range cfg.Custodians {
		for j := range i {
			if cfg.Custodians[j] == text && !cfg.SinglePerson {
				faults = append(faults, fmt.Errorf("custodians %d and %d are one: one person would hold two shares", j+1, i+1))
			}
		}
		p.custodians = append(p.custodians, read(fmt.Sprintf("custodian %d", i+1), text))
	}
	access := roleNames(p.roles, "access")
	if n := len(cfg.Access); n != 0 && n != len(access) {
		faults = append(faults, fmt.Errorf("%d recipients for access tokens: want %d", n, len(access)))
	}
	for i, name := range access[:min(len(access), len(cfg.Access))] {
		p.holders[name] = read(name, cfg.Access[i])
	}
	for name, text := range map[string]string{"operator": cfg.Operator, "auditor": cfg.Auditor} {
		if text != "" {
			p.holders[name] = read(name, text)
		}
	}
	if !cfg.SinglePerson {
		faults = append(faults, cfg.conflictingRoles()...)
	}
	if cfg.Settings.DualControl {
		faults = append(faults, cfg.dualControlFaults()...)
	}
	if len(p.holders) > 0 && len(cfg.Custodians) == 0 {
		faults = append(faults, errors.New("recipients for tokens and none for shares: name the custodians"))
	}
	if len(cfg.Custodians) > 0 && cfg.Deliver == nil {
		faults = append(faults, errors.New("no place for the encrypted files: name a folder with --out"))
	}
	return faults
}

// conflictingRoles reports each person who holds two roles that should check each other. A person with
// both access tokens could approve their own requests. One with access and a share could lock out the other
// access holder and take their place. An operator with a share could give the keys to a node of their own.
func (cfg *InitConfig) conflictingRoles() (faults []error) {
	holds := map[string]string{} // recipient → role
	for i, text := range cfg.Custodians {
		holds[strings.TrimSpace(text)] = fmt.Sprintf("custodian %d", i+1)
	}
	if before := holds[strings.TrimSpace(cfg.Operator)]; before != "" {
		faults = append(faults, fmt.Errorf("operator and %s are one: one person could let a node of their own have the keys", before))
	}
	for i, text := range cfg.Access {
		text, name := strings.TrimSpace(text), fmt.Sprintf("access-%d", i+1)
		if before := holds[text]; before != "" {
			faults = append(faults, fmt.Errorf("%s and %s are one: one person could ask for rights and approve them", before, name))
		}
		holds[text] = name
	}
	return faults
}

// SharedRoles describes each role whose token goes to somebody who has another role too.
func (cfg *InitConfig) SharedRoles() (shared []string) {
	if cfg.SinglePerson || len(cfg.Custodians) == 0 {
		return nil
	}
	holds := map[string]string{} // recipient → role
	for i, text := range cfg.Custodians {
		holds[strings.TrimSpace(text)] = fmt.Sprintf("custodian-%d", i+1)
	}
	recipients := slices.Concat([]string{cfg.Operator, cfg.Auditor}, cfg.Access, []string{"", ""})
	for i, role := range []string{"operator", "auditor", "access-1", "access-2"} {
		switch text := strings.TrimSpace(recipients[i]); {
		case text == "":
			shared = append(shared, role+" goes to a custodian")
		case holds[text] != "":
			shared = append(shared, role+" goes to "+holds[text])
		default:
			holds[text] = role
		}
	}
	return shared
}

// dualControlFaults reports why the recipients cannot check each other.
func (cfg *InitConfig) dualControlFaults() []error {
	if cfg.SinglePerson {
		return []error{errors.New("--dual-control and --single-person: choose one")}
	}
	shared := cfg.SharedRoles()
	if len(shared) == 0 {
		return nil
	}
	if missing := cfg.missingRecipients(); len(missing) > 0 {
		return []error{fmt.Errorf("dual control needs a person for each role, besides the custodians: add %s, each with that person's age recipient. "+
			"If one person holds every role, say --single-person", strings.Join(missing, ", "))}
	}
	return []error{fmt.Errorf("%s: dual control needs a different recipient for each of --custodian, --operator, --access (twice) and --auditor", strings.Join(shared, "; "))}
}

// missingRecipients returns the flags of the roles that have no recipient.
func (cfg *InitConfig) missingRecipients() (flags []string) {
	if cfg.Operator == "" {
		flags = append(flags, "--operator")
	}
	switch len(cfg.Access) {
	case 0:
		flags = append(flags, "--access (twice)")
	case 1:
		flags = append(flags, "a second --access")
	}
	if cfg.Auditor == "" {
		flags = append(flags, "--auditor")
	}
	return flags
}

// rolesOf returns the first principals. Custodians get principals of their own, except in a
// single-person cluster.
func rolesOf(singlePerson bool, custodians int) []role {
	grant := func(allowed ...actions.Action) directory.Grant {
		return directory.Grant{Actions: allowed, Form: directory.FormMasked}
	}
	auditor := grant(actions.Audit, actions.SchemaRead, actions.SchemaWrite, actions.Status)
	auditor.AllFields = true
	auditor.AllDomains = true
	roles := []role{{"operator", grant(actions.Operate, actions.Status, actions.Metrics)}}
	if singlePerson {
		return append(roles, role{"access", grant(actions.Access)}, role{"auditor", auditor})
	}
	roles = append(roles, role{"access-1", grant(actions.Access)}, role{"access-2", grant(actions.Access)}, role{"auditor", auditor})
	for i := range custodians {
		roles = append(roles, role{fmt.Sprintf("custodian-%d", i+1), grant(actions.Custody)})
	}
	return roles
}

// addApp adds the principal of an application, if the configuration asks for one.
func (p *initPlan) addApp() error {
	if len(p.cfg.AppBudgets) == 0 {
		return nil
	}
	if !p.cfg.SinglePerson {
		return errors.New("the principal app needs a second person's approval: create it when the cluster runs")
	}
	budgets, err := directory.ParseBudgets(p.cfg.AppBudgets)
	app := appRole(budgets)
	if g := &app.grant; p.cfg.UnsafeApp {
		g.Actions[slices.Index(g.Actions, actions.ScheduleErase)] = actions.Erase
		g.EraseBudgets = nil
		g.ChangeBudgets = nil
	}
	p.roles = append(p.roles, app)
	return err
}

// appRole returns the principal of an application, with those budgets for reads and the default ones for writes.
func appRole(budgets []directory.Budget) role {
	app, _ := actions.RoleNamed("app")
	erasures, _ := directory.ParseBudgets(grants.DefaultEraseBudgets()) // the defaults are well-formed
	changes, _ := directory.ParseBudgets(grants.DefaultChangeBudgets())
	return role{app.Name, directory.Grant{
		Actions: app.Actions, AllFields: app.AllFields, AllIssuers: app.AllIssuers,
		Form: directory.FormPlain, Domains: []cloakroom.Domain{cloakroom.DefaultDomain},
		Budgets: budgets, EraseBudgets: erasures, ChangeBudgets: changes,
	}}
}

// roleNames returns the names of the roles of one kind: "access" matches access, access-1 and access-2.
func roleNames(roles []role, kind string) (names []string) {
	for _, r := range roles {
		if r.name == kind || len(r.name) > len(kind) && r.name[:len(kind)+1] == kind+"-" {
			names = append(names, r.name)
		}
	}
	return names
}

// dryRun fills in p.spec, with placeholders for the token hashes, and checks that the directory
// would accept it.
func (p *initPlan) dryRun() error {
	_, _ = rand.Read(p.spec.Cluster[:]) // never fails
	f := &p.spec
	f.Format, f.Shards, f.Settings, f.Schema = foundingFormat, p.cfg.Shards, p.cfg.Settings, p.cfg.Schema
	for _, r := range p.roles {
		f.Principals = append(f.Principals, initialPrincipal{Name: r.name, Grant: r.grant, TokenHash: securemem.SHA256([]byte(r.name))})
	}
	return f.checkDirectory()
}

// checkVacant returns an error if dir holds a node, or parts of one.
func checkVacant(fsys disk.FS, dir string) error {
	f, err := folder.Open(fsys, dir)
	switch {
	case errors.Is(err, folder.ErrNone) && folder.HasLogs(fsys, dir):
		return fmt.Errorf("%s: %w: it has logs, which a new cluster would delete: move the folder away, or name another", dir, folder.ErrExists)
	case errors.Is(err, folder.ErrNone):
		return nil
	case err == nil:
		return errors.Join(fmt.Errorf("%s: %w: start it with `cloakroom node run`; another cluster is founded in a new folder", dir, folder.ErrExists), f.Close())
	}
	return err
}
