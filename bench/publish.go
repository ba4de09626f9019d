package bench

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// save writes the part into the folder, and renews the report from all parts there.
func (p *Part) save(dir string) error {
	if err := writeJSON(filepath.Join(dir, "parts", p.Scenario+".json"), p); err != nil {
		return err
	}
	all, err := loadParts(dir)
	return errors.Join(err, writeJSON(filepath.Join(dir, "bench.json"), all), writeFile(filepath.Join(dir, "bench.md"), all.Markdown()))
}

// loadParts returns the saved parts that it can read.
func loadParts(dir string) (all Report, faults error) {
	for _, name := range Scenarios() {
		var p Part
		text, err := os.ReadFile(filepath.Join(dir, "parts", name+".json"))
		if err == nil {
			err = json.Unmarshal(text, &p)
		}
		if err == nil {
			all = append(all, p)
		} else if !errors.Is(err, os.ErrNotExist) {
			faults = errors.Join(faults, fmt.Errorf("read the part %s: %w", name, err))
		}
	}
	return all, faults
}

// Publish writes the parts saved in dir into sections of Markdown files. A section lies between
// <!-- bench:NAME --> and <!-- /bench -->. NAME is a scenario, "headline" or "protections".
// A section whose parts are missing or have failed stays as it is. The error
// names that section, unless a default run leaves its scenario out.
func Publish(dir string, files ...string) error {
	all, faults := loadParts(dir)
	all = slices.DeleteFunc(all, func(p Part) bool { return p.Failure != "" })
	section := regexp.MustCompile(`(?s)<!-- bench:(\w+) -->.*?<!-- /bench -->`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		text = section.ReplaceAllFunc(text, func(old []byte) []byte {
			name := string(section.FindSubmatch(old)[1])
			content, err := all.section(name)
			if err == nil {
				return fmt.Appendf(nil, "<!-- bench:%s -->\n%s\n<!-- /bench -->", name, content)
			}
			if !slices.Contains(optionalScenarios, name) {
				faults = errors.Join(faults, fmt.Errorf("the place %q stays as it was: %w", name, err))
			}
			return old
		})
		faults = errors.Join(faults, writeFile(file, text))
	}
	return faults
}

func (r Report) section(name string) ([]byte, error) {
	needs, write := []string{name}, func(parts Report, b *bytes.Buffer) { parts[0].write(b) }
	switch name {
	case "headline":
		needs, write = headlineScenarios, func(parts Report, b *bytes.Buffer) { parts.headline(b); parts.settings(b) }
	case "protections":
		needs, write = []string{"reads"}, Report.protections
	}
	if missing := slices.DeleteFunc(slices.Clone(needs), func(s string) bool { return r.part(s).Scenario != "" }); len(missing) > 0 {
		return nil, fmt.Errorf("run -only %s first", strings.Join(missing, ","))
	}
	var b bytes.Buffer
	write(slices.DeleteFunc(slices.Clone(r), func(p Part) bool { return !slices.Contains(needs, p.Scenario) }), &b)
	return b.Bytes(), nil
}

func writeJSON(path string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return writeFile(path, text)
}

// writeFile replaces a file whole or not at all. Reports hold nothing secret.
func writeFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path+".tmp", content, 0o644); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}
