package nodefile

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"cloakroom/internal/yamlfile"
)

// EnvTag marks a value in which ${NAME} stands for an environment variable. Without
// the tag a value is taken literally, because a path may contain such text.
const EnvTag = "!env"

var variable = regexp.MustCompile(`\$\{[A-Za-z_][A-Za-z0-9_]*\}`)

// valueText returns the text of a value. With the tag !env it replaces the variables. A variable's
// content is not parsed as YAML, and not searched for further variables.
func valueText(node *yaml.Node) (text string, err error) {
	isBlock := node.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 // its last line break would become part of a path
	if node.Kind != yaml.ScalarNode || yamlfile.IsNull(node) || isBlock {
		return "", errWant
	}
	text = node.Value
	if node.Tag != EnvTag {
		return text, nil
	}
	if n := len(variable.FindAllStringIndex(text, -1)); n == 0 || n != strings.Count(text, "$") {
		return "", errors.New("after !env, write each variable as ${NAME}")
	}
	size := 0
	text = variable.ReplaceAllStringFunc(text, func(found string) string {
		name := strings.Trim(found, "${}")
		value := os.Getenv(name)
		if size += len(value); size > MaxBytes {
			err = fmt.Errorf("its variables hold more than %d bytes", MaxBytes)
			return ""
		}
		if value == "" && err == nil {
			err = fmt.Errorf("the environment variable %s is empty or not set", name)
		}
		return value
	})
	return text, err
}
