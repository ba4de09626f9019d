package admin

import (
	"context"
	"fmt"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// Nodes lists the nodes of the cluster, including removed ones, as this node sees them.
func (s *Service) Nodes(ctx context.Context) ([]sysapi.Node, error) {
	view, leads, conditions := s.cluster.Directory(), map[string]int{}, s.monitor.conditions(ctx)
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
			Replicas:    view.Holds(info.Name),
			Leads:       leads[info.Name],
			Waits:       s.cfg.Giver.Waits(info),
			Version:     c.Version,
			Level:       c.Level,
			DiskFree:    c.DiskFree,
			DiskLow:     c.DiskLow,
			MemoryFree:  c.MemoryFree,
			MemoryLow:   c.MemoryLow,
		}
		node.AsksFrom, node.MoveNeeds = s.cfg.Book.AsksFrom(info), s.cfg.Book.MoveNeeds(info)
		if info.State == directory.Draining {
			status, err := s.cluster.DrainStatus(info.Name)
			if err != nil {
				return nil, err
			}
			node.Drain = drainOf(&status)
		}
		list = append(list, node)
	}
	return list, nil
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
	d := &sysapi.Drain{LeadersOnly: s.LeadersOnly, Done: s.Done, Left: s.Replicas, Nowhere: len(s.Stuck) > 0}
	switch {
	case s.LeadersOnly:
		d.Left = s.Leads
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
	return s.cluster.Remove(ctx, name, dead)
}
