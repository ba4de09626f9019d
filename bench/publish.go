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
	return errors.Join(err, p.savePicture(dir), writeJSON(filepath.Join(dir, "bench.json"), all), writeFile(filepath.Join(dir, "bench.md"), all.Markdown()))
}

// picture returns the path of the curve's picture, from the page that shows it.
func (p *Part) picture() string { return "curves/" + p.Scenario + ".svg" }

func (p *Part) savePicture(dir string) error {
	if p.Curve == nil {
		return nil
	}
	return writeFile(filepath.Join(dir, p.picture()), p.Curve.svg())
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

// Publish writes the parts saved in dir into a Markdown file, and their pictures beside it.
// A place lies between <!-- bench:NAME --> and <!-- /bench -->. NAME is a scenario,
// "headline" or "protections". A place whose parts are missing or have failed stays as it
// is, and the error names it.
func Publish(dir, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	all, faults := loadParts(dir)
	all = slices.DeleteFunc(all, func(p Part) bool { return p.Failure != "" || p.Scenario == "against" })
	place := regexp.MustCompile(`(?s)<!-- bench:(\w+) -->.*?<!-- /bench -->`)
	text = place.ReplaceAllFunc(text, func(old []byte) []byte {
		name := string(place.FindSubmatch(old)[1])
		content, err := all.place(name)
		if err = errors.Join(err, all.part(name).savePicture(filepath.Dir(file))); err != nil {
			faults = errors.Join(faults, fmt.Errorf("the place %q stays as it was: %w", name, err))
			return old
		}
		return fmt.Appendf(nil, "<!-- bench:%s -->\n%s\n<!-- /bench -->", name, content)
	})
	return errors.Join(faults, writeFile(file, text))
}

func (r Report) place(name string) ([]byte, error) {
	var b bytes.Buffer
	needs := []string{name}
	switch name {
	case "headline":
		needs = []string{"http", "https", "memory", "import", "people"}
		r.headline(&b)
		r.settings(&b)
	case "protections":
		needs = []string{"http"}
		r.protections(&b)
	default:
		r.part(name).write(&b)
	}
	if needs = slices.DeleteFunc(needs, func(s string) bool { return r.part(s).Scenario != "" }); len(needs) > 0 {
		return nil, fmt.Errorf("run -only %s first", strings.Join(needs, ","))
	}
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
