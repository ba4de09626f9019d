package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"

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

// firstSchemaDocument reads the --schema of `node init`. It reads YAML like `schema sync`, and any other
// file like `schema apply`.
func (a *app) firstSchemaDocument(path string) ([]byte, error) {
	if ext := strings.ToLower(filepath.Ext(path)); ext != ".yaml" && ext != ".yml" {
		return a.readSchema(path)
	}
	s, err := a.readStartSchema(path)
	if err != nil {
		return nil, err
	}
	plan, err := s.file.Merge(client.Schema{}, nil)
	return plan.Document, err
}

// sync applies the file to a running cluster, and reports each change. It retires nothing.
func (s *startSchema) sync(ctx context.Context, server *client.Client, report io.Writer) error {
	result, err := syncSchema(ctx, server, s.file, syncOptions{})
	if err != nil {
		return fmt.Errorf("%s: %w", s.path, err)
	}
	for _, change := range result.Changes {
		fmt.Fprintln(report, "schema:", change)
	}
	printPreview(report, result.Preview)
	return nil
}
