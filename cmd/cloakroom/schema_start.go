package main

import (
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/schemafile"
	"cloakroom/node"
)

// startSchema is the file that --schema of up or dev names.
type startSchema struct {
	path string
	file *schemafile.File
}

// readStartSchema returns nil for an empty path.
func (a *app) readStartSchema(path string) (*startSchema, error) {
	if path == "" {
		return nil, nil
	}
	text, err := a.input(path, "schema")
	if err != nil {
		return nil, err
	}
	file, err := schemafile.Parse(text)
	if err != nil {
		return nil, usagef("%s: %w", path, err)
	}
	return &startSchema{path, file}, nil
}

// declareIn sets cfg.Schema to the file's fields. A nil s changes nothing.
func (s *startSchema) declareIn(cfg *node.Config) error {
	if s == nil {
		return nil
	}
	plan, err := s.file.Merge(client.Schema{}, nil)
	if err == nil {
		cfg.Schema, err = node.ParseSchema(plan.Document)
	}
	if err != nil {
		return usagef("%s: %w", s.path, err)
	}
	return nil
}
