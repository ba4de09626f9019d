package admin

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/approval"
)

// clusterSetting describes one cluster-wide setting for operators.
type clusterSetting struct {
	name string
	text func(*directory.View) string
	// change parses value into s, or returns why it is invalid. It is nil for a fixed setting, and for
	// the cluster level, which ChangeSetting handles itself.
	change func(s *directory.Settings, value string) error
	fixed  string // why the setting can never change
	// final returns why the setting cannot change any further, or "" if it can.
	final func(*directory.View) string
}

// levelSetting is the name of the setting for the cluster level.
const levelSetting = "level"

// clusterSettings lists the settings in the order of a node's configuration file.
func clusterSettings() []clusterSetting {
	return []clusterSetting{
		{name: levelSetting, text: levelText, final: newestLevel},
		{name: "cluster.replication", text: func(v *directory.View) string { return strconv.Itoa(v.Settings.Replication) },
			fixed: "it is fixed when the cluster is founded"},
		{name: "cluster.shards", text: func(v *directory.View) string { return strconv.Itoa(len(v.Shards)) },
			fixed: "the data is cut by it, for the life of the cluster"},
		{name: "cluster.dead_after", text: func(v *directory.View) string { return v.Settings.DeadAfter().String() }, change: setDeadAfter},
		{name: "cluster.remove_dead", text: func(v *directory.View) string { return strconv.FormatBool(v.Settings.RemoveDead) }, change: setRemoveDead},
		{name: "cluster.read_replicas", text: readReplicas, change: setReadReplicas},
		{name: "cluster.handover_window", text: func(v *directory.View) string { return v.Settings.Handover().String() }, change: setHandover},
		{name: "recovery.mode", text: func(v *directory.View) string { return v.Settings.RecoveryMode }, change: setRecoveryMode, final: logsOnDisk},
		{name: "recovery.forget", text: func(v *directory.View) string { return v.Settings.Forget().String() }, change: setForget},
		{name: "keys.rotate_every", text: rotateEvery, change: setRotateEvery},
		{name: "access.strict", text: func(v *directory.View) string { return strconv.FormatBool(v.Settings.Strict) }, change: setStrict},
		{name: "access.dual_control", text: func(v *directory.View) string { return strconv.FormatBool(v.Settings.DualControl) }, change: setDualControl, final: onePerson},
	}
}

func levelText(v *directory.View) string { return strconv.Itoa(int(v.Settings.Level)) }

func newestLevel(v *directory.View) string {
	if v.Settings.Level < directory.Level {
		return ""
	}
	return "it is the newest that this program knows"
}

// logsOnDisk returns why recovery.mode cannot change once it is continuous, with the progress of moving
// the logs to disk. In any other mode it returns "".
func logsOnDisk(v *directory.View) string {
	if v.Settings.RecoveryMode != directory.Continuous {
		return ""
	}
	there, all := 0, 0
	for i := range v.Shards {
		for _, r := range v.Shards[i].Replicas {
			all++
			if r.Durable || r.Kept {
				there++
			}
		}
	}
	if there < all {
		return fmt.Sprintf("the logs are being brought onto the disks, %d of %d are there; until all are, a stop of all nodes loses everybody", there, all)
	}
	return "there is no way back from logs on disk"
}

// malformedf returns a [cloakroom.ErrMalformed] with a formatted detail.
func malformedf(format string, args ...any) error {
	return cloakroom.Because(cloakroom.ErrMalformed, fmt.Sprintf(format, args...))
}

// setDeadAfter accepts the same range as a node's configuration file.
func setDeadAfter(s *directory.Settings, value string) error {
	d, err := dates.ParseDuration(value)
	if err != nil || d < 5*time.Second || d > 24*time.Hour {
		return malformedf("want a time such as 90s or 10m, from 5s to 24h")
	}
	s.DeadAfterSec = uint32(d.Seconds())
	return nil
}

func setRemoveDead(s *directory.Settings, value string) error {
	if value != "true" && value != "false" {
		return malformedf("want true or false")
	}
	s.RemoveDead = value == "true"
	return nil
}

func readReplicas(v *directory.View) string { return strconv.FormatBool(v.Settings.ReadReplicas) }

func setReadReplicas(s *directory.Settings, value string) error {
	if value != "true" && value != "false" {
		return malformedf("want true or false")
	}
	s.ReadReplicas = value == "true"
	return nil
}

// setHandover sets cluster.handover_window, and refuses to lengthen it. Within that window a node gets the keys without a
// custodian's admission, so one operator alone must not be able to extend it.
func setHandover(s *directory.Settings, value string) error {
	d, err := dates.ParseDuration(value)
	if err != nil || d < time.Second || d > 24*time.Hour {
		return malformedf("want a time such as 90s or 10m, from 1s to 24h")
	}
	if d > s.Handover() {
		return cloakroom.Because(cloakroom.ErrState, fmt.Sprintf("it is %v and can only become shorter: within it a node is given the keys without a person", s.Handover()))
	}
	s.HandoverSec = uint32(d.Seconds())
	return nil
}

func setRecoveryMode(s *directory.Settings, value string) error {
	switch {
	case value == s.RecoveryMode:
		return nil
	case value != directory.Continuous && value != "none":
		return malformedf("want continuous or none")
	case value == "none":
		return cloakroom.Because(cloakroom.ErrState, "in this version there is no way back from logs on disk")
	}
	s.RecoveryMode = value
	return nil
}

func setForget(s *directory.Settings, value string) error {
	d, err := dates.ParseDuration(value)
	if err != nil || d < 10*time.Minute || d > 720*time.Hour {
		return malformedf("want a time such as 6h, from 10m to 720h")
	}
	s.ForgetSec = uint32(d.Seconds())
	return nil
}

func rotateEvery(v *directory.View) string {
	if v.Settings.RotateSec == 0 {
		return "off"
	}
	return (time.Duration(v.Settings.RotateSec) * time.Second).String()
}

func setRotateEvery(s *directory.Settings, value string) error {
	const day = 24 * time.Hour
	d, err := dates.ParseDuration(value)
	switch {
	case value == "off":
		d = 0
	case err != nil || d < day || d > 3650*day:
		return malformedf("want off, or a time such as 90d, from 1d to 3650d")
	}
	s.RotateSec = uint32(d.Seconds())
	return nil
}

func setStrict(s *directory.Settings, value string) error {
	switch {
	case value != "true" && value != "false":
		return malformedf("want true or false")
	case value == "false" && s.DualControl:
		return cloakroom.Because(cloakroom.ErrState, "access.dual_control needs it: turn that off first")
	}
	s.Strict = value == "true"
	return nil
}

// onePerson returns why a single-person cluster cannot turn dual control on yet, or "".
func onePerson(v *directory.View) string {
	if v.Settings.SinglePerson {
		return v.StaysSinglePerson()
	}
	return ""
}

func setDualControl(s *directory.Settings, value string) error {
	switch {
	case value != "true" && value != "false":
		return malformedf("want true or false")
	case value == "true" && !s.Strict:
		return cloakroom.Because(cloakroom.ErrState, "turn access.strict on first")
	}
	s.DualControl = value == "true"
	s.SinglePerson = s.SinglePerson && !s.DualControl
	return nil
}

// approveSettings requires a second person's approval for a change that loosens the settings. It also
// refuses to turn on dual control with fewer than two approvers.
func (s *Service) approveSettings(ctx context.Context, caller string, view *directory.View, next *directory.Settings) error {
	action := approval.Action{By: caller, View: view}
	switch old := &view.Settings; {
	case old.Strict && !next.Strict:
		action.Kind, action.Description = directory.KindLenient,
			"Turn access.strict off. One person can then loosen the schema, and create principals that change or erase anybody."
	case old.DualControl && !next.DualControl:
		action.Kind, action.Description = directory.KindDualControlOff,
			"Turn access.dual_control off. A custodian can then stand in for an approver, and an auditor alone can add a canary that suspends."
	case next.DualControl && onePerson(view) != "":
		return cloakroom.Because(cloakroom.ErrState, onePerson(view))
	case !old.DualControl && next.DualControl && view.Officers(s.cluster.Now().Unix()) < 2:
		return cloakroom.Because(cloakroom.ErrState, "fewer than two principals have the action access, and no custodian could stand in: create another one first")
	default:
		return nil
	}
	return approval.Require(ctx, s.cluster, s.cluster.LatestNow(), action)
}

// Settings lists the cluster-wide settings.
func (s *Service) Settings(context.Context) ([]sysapi.Setting, error) {
	if s.cluster.Directory().Epoch == 0 {
		return nil, cloakroom.ErrStarting
	}
	view := s.cluster.Directory()
	var list []sysapi.Setting
	for _, setting := range clusterSettings() {
		fixed := setting.fixed
		if setting.final != nil {
			fixed = setting.final(view)
		}
		list = append(list, sysapi.Setting{Name: setting.name, Value: setting.text(view), Fixed: fixed})
	}
	return list, nil
}

// ChangeSetting changes one cluster-wide setting.
func (s *Service) ChangeSetting(ctx context.Context, caller, name, value string) error {
	if err := s.cfg.Stage.Get().Err(); err != nil {
		return err
	}
	for _, setting := range clusterSettings() {
		switch {
		case setting.name != name:
			continue
		case setting.fixed != "":
			return cloakroom.Because(cloakroom.ErrState, name+": "+setting.fixed)
		case name == levelSetting:
			level, err := strconv.ParseUint(value, 10, 32)
			if err != nil {
				return malformedf("want the number of a level")
			}
			return s.cluster.RaiseLevel(ctx, uint32(level))
		}
		view := s.cluster.Directory()
		settings := view.Settings
		if err := setting.change(&settings, value); err != nil {
			return err
		}
		if err := s.approveSettings(ctx, caller, view, &settings); err != nil {
			return err
		}
		if view.Settings.SinglePerson && !settings.SinglePerson {
			return s.endSinglePerson(ctx, caller, &settings)
		}
		if err := s.cluster.Order(ctx, &directory.Command{SetSettings: &settings}); err != nil {
			return fmt.Errorf("change %s: %w", name, err)
		}
		s.cfg.Logger.Warn("a setting of the cluster was changed", "setting", name, "value", value, "by", caller)
		return nil
	}
	return malformedf("there is no setting called %s; 'cloakroom settings show' lists them", name)
}

// settingAfter returns a setting that was successfully set to value. The level can be higher than that.
func (s *Service) settingAfter(name, value string) sysapi.Setting {
	if name == levelSetting {
		value = levelText(s.cluster.Directory())
	}
	return sysapi.Setting{Name: name, Value: value}
}

// endSinglePerson commits settings that end single-person mode. It waits until no node gives the operator a
// custodian's rights any more.
func (s *Service) endSinglePerson(ctx context.Context, caller string, next *directory.Settings) error {
	if err := s.cfg.RecordOwn("end-single-person", "by "+caller, "intent"); err != nil {
		return errors.Join(cloakroom.ErrAuditUnavailable, err)
	}
	err := s.propose(ctx, &directory.Command{SetSettings: next})
	_ = s.cfg.RecordOwn("end-single-person", "by "+caller, problem.Outcome(err)) // the audit log reports its own failures
	if err != nil {
		return err
	}
	s.cfg.Logger.Warn("dual control is on, and single-person mode has ended for good", "by", caller)
	return s.waitForViews(ctx)
}
