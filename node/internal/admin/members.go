package admin

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// auditCopyTime is how long one call copies the audit log of a drained node.
const auditCopyTime = 2 * time.Second

// Nodes lists the nodes of the cluster, including removed ones, as this node sees them. It also continues
// the hand-over of the audit logs of drained nodes.
func (s *Service) Nodes(ctx context.Context) ([]sysapi.Node, error) {
	view := s.cluster.Directory()
	states := s.cluster.States(ctx)
	conditions := s.monitor.conditions(states)
	leads := map[string]int{}
	for _, node := range s.cluster.Leaders() {
		leads[node]++
	}
	list := make([]sysapi.Node, 0, len(view.Nodes))
	for i := range view.Nodes {
		info := &view.Nodes[i]
		c := conditions[info.Name]
		node := sysapi.Node{
			Name:        info.Name,
			State:       info.State.String(),
			Address:     info.Address,
			API:         info.API,
			Zone:        info.Zone,
			Fingerprint: keyFingerprint(info.Key),
			Alive:       s.cluster.Alive(info.Name),
			Here:        info.Name == s.cfg.Name,
			Boot:        info.Started(),
			Replicas:    view.Holds(info.Name) - view.ReadReplicasOn(info.Name),
			Leads:       leads[info.Name],
			Waits:       s.cfg.Giver.Waits(info),
			Version:     c.Version,
			Level:       c.Level,
			DiskFree:    c.DiskFree,
			DiskLow:     c.DiskLow,
			MemoryFree:  c.MemoryFree,
			MemoryLow:   c.MemoryLow,
			Machine:     (*sysapi.Machine)(states[info.Name].Machine),

			MemoryRoom:         c.MemoryRoom,
			MemoryReclaimable:  c.MemoryReclaimable,
			AsksFrom:           s.cfg.Book.AsksFrom(info),
			MoveNeeds:          s.cfg.Book.MoveNeeds(info),
			ReadReplicas:       view.ReadReplicasOn(info.Name),
			ReadReplicasReady:  len(states[info.Name].ReadyReadReplicas),
			ReadReplicasReason: states[info.Name].ReadReplicasReason,
			RecentReads:        states[info.Name].RecentReads,
		}
		if info.State == directory.Draining {
			drain, err := s.continueDrain(ctx, info)
			if err != nil {
				return nil, err
			}
			node.Drain = drain
		}
		list = append(list, node)
	}
	return list, nil
}

// continueDrain returns the progress of a draining node. Once the node holds no replicas, each call copies a part of
// its audit log to another node, and the drain is not done while that copying goes on.
func (s *Service) continueDrain(ctx context.Context, info *directory.NodeInfo) (*sysapi.Drain, error) {
	status, err := s.cluster.DrainStatus(info.Name)
	if err != nil {
		return nil, err
	}
	drain := drainOf(&status)
	s.noteKeptLogs(ctx, info, drain)
	emptied := drain.Done && info.Emptying() && status.Replicas == 0
	if emptied {
		drain.Audit = s.trail.HandOver(ctx, info.Name, auditCopyTime)
	}
	if drain.Audit.State == sysapi.HandOverCopying {
		drain.Done = false
		drain.Detail = "its audit log is being copied to " + drain.Audit.To
	}
	return drain, nil
}

// keyFingerprint formats the digest of a node's TLS key as a fingerprint. It returns "" for a zero digest.
func keyFingerprint(key directory.Digest) string {
	if key == (directory.Digest{}) {
		return ""
	}
	return cert.Fingerprint(key)
}

// drainOf converts the progress of a drain to the document for operators.
func drainOf(s *cluster.DrainStatus) *sysapi.Drain {
	d := &sysapi.Drain{
		LeadersOnly: s.LeadersOnly,
		Done:        s.Done,
		Left:        s.Replicas,
		Nowhere:     len(s.Stuck) > 0,
		Shortage:    shortageOf(&s.Shortage, s.Remedy),
	}
	switch {
	case s.LeadersOnly:
		d.Left = s.Leads
	case d.Shortage != nil:
		d.Detail = d.Shortage.Text + ": " + d.Shortage.Action
	case d.Nowhere && s.Done && s.Leads == 0:
		d.Detail = fmt.Sprintf("%d replicas have no other node to go to: add a node; the leads are gone", len(s.Stuck))
	case d.Nowhere:
		d.Detail = fmt.Sprintf("%d replicas have no other node to go to: add a node", len(s.Stuck))
	case !s.Done:
		d.Detail = fmt.Sprintf("%d replicas and %d leads are left", s.Replicas, s.Leads)
	}
	return d
}

// Drain starts to move a node's replicas and leaderships to other nodes, or with leadersOnly only its
// leaderships. cancel stops a drain. Drain does not wait: [Service.Nodes] reports the progress.
func (s *Service) Drain(ctx context.Context, caller, name string, leadersOnly, cancel bool) error {
	return s.cluster.Drain(ctx, name, leadersOnly, cancel)
}

// Remove removes a drained node from the cluster, or with dead a node that will not come back.
func (s *Service) Remove(ctx context.Context, caller, name string, dead bool) error {
	if !dead {
		if err := s.cluster.CheckLoaderCanLeave(ctx, name); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	drained := !dead && s.cluster.Directory().Holds(name) == 0
	if drained {
		if err := s.cluster.CheckNoKeptLogs(ctx, name); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
		handOver := s.trail.HandOver(ctx, name, auditCopyTime)
		if handOver.State == sysapi.HandOverCopying {
			return cloakroom.Because(cloakroom.ErrUnavailable,
				"its audit log is still being copied: 'cloakroom nodes drain "+name+"' waits for that")
		}
		if err := s.cluster.Retire(ctx, name); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
		// Copy once more, in case the node could not send its last entries by itself.
		s.trail.HandOver(ctx, name, auditCopyTime)
	}
	return s.cluster.Remove(ctx, name, dead)
}
