package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/search"
)

// newIndex makes the search index of the service's node.
func (s *Service) newIndex(cfg *Config) (*search.Index, error) {
	return search.New(search.Config{
		Memory: cfg.Memory, Records: cfg.Records, Queues: &cfg.Feed.queues, HasRoom: s.cluster.HasFreeMemory,
		Logger: cfg.Logger, Uptime: cfg.Uptime,
		Fields: func() []search.Field { return s.currentRules().indexed },
		Replica: func(id cloakroom.ShardID) search.Replica {
			if replica, there := s.cluster.LocalReplica(id); there {
				return replica
			}
			return nil
		},
	})
}

// UpdateIndex keeps the search index up to date until ctx ends.
func (s *Service) UpdateIndex(ctx context.Context) { s.index.Run(ctx) }

// SearchStatus returns the size and build progress of this node's search index.
func (s *Service) SearchStatus() sysapi.SearchStatus {
	rules, status := s.currentRules(), sysapi.SearchStatus{SearchBytes: s.index.Bytes()}
	for _, f := range rules.indexed {
		p, state := s.index.Progress(f), "ready"
		if p.NoMemory {
			state = "no-memory"
		} else if p.Indexed < p.Shards {
			state = "building"
		}
		status.Search = append(status.Search, sysapi.FieldIndex{Field: rules.fields[f.Number].Name, Shards: p.Shards, Indexed: p.Indexed, State: state})
	}
	return status
}

// searched describes the field to package search, for words or for whole values.
func (f *field) searched(words bool) search.Field {
	return search.Field{Number: f.Number, Partial: words, Email: f.Type == directory.Email, MaxBytes: f.MaxBytes}
}
