package audittrail

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// Canaries lists the canaries, without their pseudonyms.
func (t *Trail) Canaries() []sysapi.Canary {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	list := []sysapi.Canary{}
	for _, c := range t.cluster.Directory().Canaries {
		list = append(list, sysapi.Canary{Name: c.Name, Suspend: c.Suspend, Spare: c.Spare, State: t.stateOf(ctx, c)})
	}
	return list
}

// stateOf returns the [sysapi.Canary.State] of c.
func (t *Trail) stateOf(ctx context.Context, c *directory.Canary) string {
	token := cloakroom.RecordToken(c.Subject)
	var records command.Records
	id, err := t.records.IDOf(cloakroom.SubjectField, token)
	if err == nil {
		shard := t.cluster.Directory().ShardOf(t.records.Slot(id))
		err = t.cluster.Read(ctx, shard, cloakroom.Linearizable, cloakroom.Index{}, []cloakroom.RecordToken{token}, &records)
	}
	if err != nil {
		return "unknown"
	}
	switch subject, err := command.DecodeSubject(records.At(0)); {
	case err != nil:
		return "missing" // wiped after its expiry, or lost
	case subject.Erased:
		return "erased"
	case subject.Expiry != 0 && uint64(subject.Expiry) <= records.Time/1000:
		return "expired"
	}
	return ""
}

// AddCanary marks a stored person as a canary, under all present and future pseudonyms.
func (t *Trail) AddCanary(ctx context.Context, id cloakroom.Pseudonym, c sysapi.Canary) error {
	canary, err := t.canaryOf(ctx, id, c)
	if err != nil {
		return err
	}
	return t.changeCanaries(ctx, &directory.Command{PutCanary: canary})
}

func (t *Trail) canaryOf(ctx context.Context, id cloakroom.Pseudonym, c sysapi.Canary) (*directory.Canary, error) {
	p, err := t.personOf(ctx, id)
	if err == nil && p.first == (cloakroom.RecordToken{}) {
		err = cloakroom.Because(cloakroom.ErrConflict, "nobody has this id: deposit the invented person first")
	}
	return &directory.Canary{Name: c.Name, Subject: directory.ID(p.first), Suspend: c.Suspend, Spare: c.Spare}, err
}

// RemoveCanary makes a canary an ordinary person again.
func (t *Trail) RemoveCanary(ctx context.Context, name string) error {
	return t.changeCanaries(ctx, &directory.Command{DropCanary: &directory.DropCanary{Name: name}})
}

// changeCanaries commits cmd, and returns when the change is in effect on every node.
func (t *Trail) changeCanaries(ctx context.Context, cmd *directory.Command) error {
	if err := t.cluster.Order(ctx, cmd); err != nil {
		return err
	}
	return t.cluster.SettleView(ctx, t.cluster.Directory().Epoch)
}
