package nodecmd

import (
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/schemafile"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// Schema is the file that --schema of up or dev names.
type Schema struct {
	Path string
	File *schemafile.File
}

// ReadSchema returns nil for an empty path.
func ReadSchema(env *cli.Env, path string) (*Schema, error) {
	if path == "" {
		return nil, nil
	}
	text, err := env.ReadFile(path, "schema")
	if err != nil {
		return nil, err
	}
	file, err := schemafile.Parse(text)
	if err != nil {
		return nil, cli.Usagef("%s: %w", path, err)
	}
	schemafile.Warn(env.Err, file.Fields())
	return &Schema{path, file}, nil
}

// DeclareIn sets cfg.Schema to the file's fields. A nil s changes nothing.
func (s *Schema) DeclareIn(cfg *node.Config) error {
	if s == nil {
		return nil
	}
	plan, err := s.File.Merge(client.Schema{}, nil)
	if err == nil {
		cfg.Schema, err = node.ParseSchema(plan.Document)
	}
	if err != nil {
		return cli.Usagef("%s: %w", s.Path, err)
	}
	return nil
}
