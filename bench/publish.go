package bench

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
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
// <!-- bench:NAME --> and <!-- /bench -->. NAME is a scenario, "headline", "protections" or "origins".
// A section stays as it is if its part is missing. It also stays, and Publish returns an error, if its part
// has failed, has too few rounds, or was measured on a noisy machine.
func Publish(dir string, files ...string) error {
	all, faults := loadParts(dir)
	if len(all) == 0 {
		return errors.Join(faults, fmt.Errorf("nothing is saved in %s: first run a scenario without -quick", dir))
	}
	var trusted Report
	for _, p := range all {
		if err := p.check(); err != nil {
			faults = errors.Join(faults, fmt.Errorf("%[1]s is not published: %[2]w; run -only %[1]s again", p.Scenario, err))
			continue
		}
		trusted = append(trusted, p)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		faults = errors.Join(faults, writeFile(file, trusted.fill(text)))
	}
	return faults
}

// check returns an error if the part must not be published.
func (p *Part) check() error {
	if p.Failure != "" {
		return errors.New("it has failed")
	}
	if err := p.Setting.check(); err != nil {
		return err
	}
	return p.Noise.check()
}

// fill returns the page with the tables of these parts, and with the origins of all its tables.
func (r Report) fill(page []byte) []byte {
	page = replaceSections(page, func(name string) []byte {
		p, write := r.section(name)
		if p.Scenario == "" {
			return nil
		}
		var b bytes.Buffer
		write(p, &b)
		return b.Bytes()
	})
	return replaceSections(page, func(name string) []byte {
		if name != originsSection {
			return nil
		}
		return describeOrigins(page)
	})
}

var sectionPattern = regexp.MustCompile(`(?s)<!-- bench:(\w+) -->.*?<!-- /bench -->`)

// replaceSections gives each section the text that content returns for its name, unless that is nil.
func replaceSections(page []byte, content func(name string) []byte) []byte {
	return sectionPattern.ReplaceAllFunc(page, func(old []byte) []byte {
		name := string(sectionPattern.FindSubmatch(old)[1])
		text := content(name)
		if text == nil {
			return old
		}
		return fmt.Appendf(nil, "<!-- bench:%s -->\n%s\n<!-- /bench -->", name, text)
	})
}

// section returns the part that a section shows, and the function that writes it.
func (r Report) section(name string) (*Part, func(*Part, *bytes.Buffer)) {
	switch name {
	case "headline":
		return r.part("columns"), (*Part).headlineTable
	case "protections":
		return r.part("reads"), func(p *Part, b *bytes.Buffer) { Report{*p}.protections(b) }
	}
	return r.part(name), (*Part).write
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
